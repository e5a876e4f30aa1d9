#include "agent/dnssec/rollover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace pharos::agent {
namespace {

class Rollover : public testing::Test {
 protected:
  // Runs the leader once a second, each time from what was stored. Returns after how many seconds
  // the generation changed; -1 if it did not.
  int SecondsUntilNextStep(const Distribution& distribution, int seconds_max = 2000) {
    const uint64_t generation = keys_.generation();
    for (int seconds = 1; seconds <= seconds_max; ++seconds) {
      now_ += absl::Seconds(1);
      dnssec::v1::Keys next = keys_;
      if (AdvanceRollover(distribution, now_, next)) keys_ = next;
      if (keys_.generation() != generation) return seconds;
    }
    return -1;
  }
  absl::Status Rotate(const Rotation& rotation) { return RotateKeys(rotation, now_, keys_); }

  static constexpr Distribution kEverywhere = {.is_complete = true}, kDelayed = {};
  absl::Time now_ = absl::FromUnixSeconds(1'800'000'000);
  dnssec::v1::Keys keys_ = NewDnssecKeys().value();
};

TEST_F(Rollover, NothingChangesUnlessAnOperatorAsks) {
  EXPECT_FALSE(IsRollingOver(keys_));
  EXPECT_FALSE(AdvanceRollover(kEverywhere, now_ + absl::Hours(100'000), keys_));
}

TEST_F(Rollover, PublishesThenSwitchesThenWithdrawsAZoneKey) {
  const std::string old_key = keys_.zone_key();
  ASSERT_TRUE(Rotate({}).ok());
  const std::string new_key = keys_.next_zone_key();
  EXPECT_EQ(keys_.zone_key(), old_key);
  EXPECT_TRUE(absl::IsAborted(Rotate({})));

  EXPECT_EQ(SecondsUntilNextStep(kDelayed), -1);
  EXPECT_EQ(SecondsUntilNextStep({true, 900}), 302);
  EXPECT_EQ(keys_.zone_key(), new_key);
  EXPECT_EQ(keys_.previous_zone_key(), old_key);
  EXPECT_TRUE(absl::IsAborted(Rotate({})));

  EXPECT_EQ(SecondsUntilNextStep(kDelayed), -1);
  EXPECT_EQ(SecondsUntilNextStep({true, 900}), 902);
  EXPECT_EQ(keys_.zone_key(), new_key);
  EXPECT_FALSE(IsRollingOver(keys_));
}

TEST_F(Rollover, WaitsAgainAfterASignerReturnsWithOldKeys) {
  ASSERT_TRUE(Rotate({}).ok());
  EXPECT_EQ(SecondsUntilNextStep(kEverywhere, 290), -1);
  EXPECT_EQ(SecondsUntilNextStep(kDelayed, 1), -1);
  EXPECT_EQ(SecondsUntilNextStep(kEverywhere), 302);
}

TEST_F(Rollover, AClockThatIsSetBackDoesNotStallIt) {
  ASSERT_TRUE(Rotate({}).ok());
  EXPECT_EQ(SecondsUntilNextStep(kEverywhere, 10), -1);
  now_ -= absl::Hours(1000);
  EXPECT_EQ(SecondsUntilNextStep(kEverywhere), 302);
}

TEST_F(Rollover, WaitsNoLongerThanSignaturesLast) {
  ASSERT_TRUE(Rotate({}).ok());
  ASSERT_GT(SecondsUntilNextStep(kEverywhere), 0);
  EXPECT_EQ(SecondsUntilNextStep({true, UINT32_MAX}, 1), -1);
  EXPECT_EQ(NextZoneKeyStep(keys_, UINT32_MAX), now_ + absl::Seconds(1) + absl::Hours(24));
}

TEST_F(Rollover, AtOnceLeavesNoEarlierZoneKey) {
  ASSERT_TRUE(Rotate({}).ok());
  const dnssec::v1::Keys before = keys_;
  ASSERT_TRUE(Rotate({.at_once = true}).ok());
  EXPECT_THAT(keys_.zone_key(),
              testing::Not(testing::AnyOf("", before.zone_key(), before.next_zone_key())));
  EXPECT_NE(keys_.generation(), before.generation());
  EXPECT_FALSE(IsRollingOver(keys_));
}

TEST_F(Rollover, OnlyAnOperatorWithdrawsAKeySigningKey) {
  const Rotation add = {.key_signing_key = true}, finish = {true, true};
  EXPECT_TRUE(absl::IsAborted(Rotate(finish)));
  ASSERT_TRUE(Rotate(add).ok());
  const std::string new_key = keys_.key_signing_keys(1);
  EXPECT_TRUE(absl::IsAborted(Rotate(add)));
  EXPECT_THAT(std::string(Rotate(finish).message()), testing::HasSubstr("not all signing agents"));
  EXPECT_EQ(SecondsUntilNextStep(kEverywhere, 102), -1);
  EXPECT_THAT(std::string(Rotate(finish).message()), testing::HasSubstr("try again in 3m20s"));
  EXPECT_EQ(SecondsUntilNextStep(kEverywhere), -1);
  ASSERT_TRUE(Rotate(finish).ok());
  EXPECT_THAT(keys_.key_signing_keys(), testing::ElementsAre(new_key));
}

}  // namespace
}  // namespace pharos::agent
