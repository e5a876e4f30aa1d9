#include "dns/transfer/notify.h"

#include <gtest/gtest.h>

#include "base/testing/manual_clock.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

const ManualClock kNotifyClock;
const MonotonicTime kNow = kNotifyClock.Monotonic();

class NotifyTest : public testing::Test {
 protected:
  static NotifyTarget Target(const char* text) {
    return *NotifyTarget::Parse(text, {*TsigKey::Parse("xfr:c2VjcmV0")});
  }
  static std::vector<uint8_t> Answer(std::vector<uint8_t> message, uint8_t rcode = 0) {
    message[2] |= 0x80;
    message[3] = rcode;
    return message;
  }

  const SocketAddress one_ = Target("192.0.2.1").address, two_ = Target("192.0.2.2:5353").address;
  Notifier notifier_{
      *Name::FromText("consul."), {Target("192.0.2.1"), Target("192.0.2.2:5353")}, kNotifyClock, 1};
};

TEST_F(NotifyTest, ReadsTargets) {
  EXPECT_EQ(one_.port, 53);
  EXPECT_EQ(two_.port, 5353);
  EXPECT_TRUE(Target("[2001:db8::1]:53 xfr").key.has_value());
  for (const char* bad : {"", "nowhere", "192.0.2.1 other", "192.0.2.1 xfr more"}) {
    EXPECT_FALSE(NotifyTarget::Parse(bad, {}).ok()) << bad;
  }
}

TEST_F(NotifyTest, TellsUntilAnswered) {
  EXPECT_EQ(notifier_.next_due(), MonotonicTime::InfiniteFuture());
  notifier_.Announce("soa", kNow);
  std::vector<Notifier::Outgoing> sent = notifier_.TakeDue(kNow);
  ASSERT_EQ(sent.size(), 2U);
  EXPECT_EQ(sent[0].message[2], 0x24) << "opcode NOTIFY, AA";
  EXPECT_TRUE(notifier_.TakeDue(kNow).empty());
  notifier_.OnMessage(one_, Answer(sent[0].message), kNow);
  notifier_.OnMessage(one_, Answer(sent[1].message), kNow);  // Of somebody else.
  EXPECT_EQ(notifier_.next_due(), kNow + absl::Seconds(1));
  MonotonicTime now = kNow;
  for (int i = 0; i < 10; ++i) {
    now = notifier_.next_due();
    sent = notifier_.TakeDue(now);
    ASSERT_EQ(sent.size(), 1U);
    EXPECT_EQ(sent[0].to, two_);
  }
  EXPECT_EQ(notifier_.next_due(), now + kNotifyIntervalMax) << "it may come back at any time";
  notifier_.OnMessage(two_, Answer(sent[0].message), now);
  EXPECT_EQ(notifier_.next_due(), MonotonicTime::InfiniteFuture());
  EXPECT_EQ(notifier_.counts().answered, 2U);
}

TEST_F(NotifyTest, AfterFailedTransfersWhoHasAnsweredIsToldOnceMore) {
  notifier_.RepeatOnce();
  notifier_.Announce("soa", kNow);
  for (const MonotonicTime now : {kNow, kNow + absl::Seconds(1)}) {
    const std::vector<Notifier::Outgoing> sent = notifier_.TakeDue(now);
    ASSERT_EQ(sent.size(), 2U);
    for (const Notifier::Outgoing& each : sent)
      notifier_.OnMessage(each.to, Answer(each.message), now);
  }
  EXPECT_EQ(notifier_.next_due(), MonotonicTime::InfiniteFuture());
}

TEST_F(NotifyTest, WhoWasAwayIsToldOfTheNextChangeAtOnce) {
  notifier_.Announce("soa", kNow);
  MonotonicTime now = kNow;
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(notifier_.TakeDue(now).size(), 2U);
    now = notifier_.next_due();
  }
  now -= kNotifyIntervalMax / 2;
  EXPECT_TRUE(notifier_.TakeDue(now).empty());
  notifier_.Announce("newer", now);
  EXPECT_EQ(notifier_.TakeDue(now).size(), 2U);
  EXPECT_TRUE(notifier_.TakeDue(now).empty());
}

TEST_F(NotifyTest, ALateAnswerIsAboutTheOlderZone) {
  notifier_.Announce("soa", kNow);
  const std::vector<Notifier::Outgoing> older = notifier_.TakeDue(kNow);
  const MonotonicTime now = kNow + absl::Milliseconds(900);
  notifier_.Announce("newer", now);
  notifier_.OnMessage(one_, Answer(older[0].message), now);
  const std::vector<Notifier::Outgoing> newer = notifier_.TakeDue(now);
  ASSERT_EQ(newer.size(), 2U);
  notifier_.OnMessage(one_, Answer(older[0].message), now);
  notifier_.OnMessage(two_, Answer(newer[1].message), now);
  EXPECT_EQ(notifier_.counts().answered, 1U);
  EXPECT_LT(notifier_.next_due(), MonotonicTime::InfiniteFuture());
}

TEST_F(NotifyTest, ASignedMessageWantsASignedAnswer) {
  const TsigKey key = *TsigKey::Parse("xfr:c2VjcmV0");
  Notifier notifier(*Name::FromText("consul."), {Target("192.0.2.1 xfr")}, kNotifyClock, 1);
  notifier.Announce("soa", kNow);
  const std::vector<uint8_t> message = notifier.TakeDue(kNow)[0].message;
  const FoundTsig found = FindTsig(message);
  ASSERT_TRUE(found.record);
  TsigContext secondary(key);
  EXPECT_EQ(secondary.Check(message, *found.record, kNotifyClock.Now()), TsigError::kNone);
  std::vector<uint8_t> answer(message.begin(),
                              message.begin() + static_cast<ptrdiff_t>(found.record->offset));
  answer[11] = 0;
  answer = Answer(answer);
  notifier.OnMessage(one_, answer, kNow);
  EXPECT_EQ(notifier.counts().answered, 0U);
  EXPECT_EQ(notifier.StatusOf(0).refusal, "the response, NOERROR, is not signed");
  std::vector<uint8_t> rejection = Answer(answer, 9);
  AppendUnsignedTsig(*found.record, TsigError::kBadKey, rejection);
  notifier.OnMessage(one_, rejection, kNow);
  EXPECT_EQ(notifier.counts().refused, 2U);
  EXPECT_TRUE(notifier.StatusOf(0).refusal.starts_with("BADKEY"));
  secondary.Sign(answer, kNotifyClock.Now());
  notifier.OnMessage(one_, answer, kNow);
  EXPECT_EQ(notifier.counts().answered, 1U);
}

}  // namespace
}  // namespace pharos::dns
