#include "cluster/store/save_schedule.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "registry/catalog.h"

namespace pharos::cluster {
namespace {

constexpr int kSecondsPerDay = 86'400;

// The seconds of a day at which something is written, with a change every `period` seconds.
std::vector<int> WritesOfADay(int period, SaveUrgency urgency = SaveUrgency::kRoutine,
                              absl::Duration max_stale = absl::InfiniteDuration()) {
  SaveSchedule schedule(max_stale);
  std::vector<int> writes;
  for (int second = 0, saved = 0; second < kSecondsPerDay; ++second) {
    const MonotonicTime now = MonotonicTime() + absl::Seconds(second);
    const int index = 1 + second / period;
    if (!schedule.TakeTurn(index != saved, urgency, now, now)) continue;
    saved = index;
    writes.push_back(second);
  }
  return writes;
}

TEST(SaveSchedule, WritesOnceAnHourWithoutChanges) {
  EXPECT_EQ(WritesOfADay(kSecondsPerDay).size(), 24U);
}

TEST(SaveSchedule, SavesCheckOutputEveryTenMinutesAtAnyRateOfChanges) {
  for (const int period : {1, 5, 8, 30, 300}) {
    const std::vector<int> writes = WritesOfADay(period);
    EXPECT_LE(writes.size(), 144U) << period;
    for (size_t i = 1; i < writes.size(); ++i) EXPECT_LE(writes[i] - writes[i - 1], 600) << period;
  }
}

TEST(SaveSchedule, SavesAnswersEveryEightSecondsAllDay) {
  for (const int period : {1, 3, 5, 8}) {
    const std::vector<int> writes = WritesOfADay(period, SaveUrgency::kSoon);
    ASSERT_EQ(writes.size(), 10'800U) << period;
    for (size_t i = 1; i < writes.size(); ++i) ASSERT_EQ(writes[i] - writes[i - 1], 8) << period;
  }
}

TEST(SaveSchedule, ReplacesAnOldDateThatWasSavedWhileCatchingUp) {
  SaveSchedule schedule(absl::InfiniteDuration());
  const MonotonicTime now = MonotonicTime() + absl::Hours(5);
  EXPECT_TRUE(schedule.TakeTurn(true, SaveUrgency::kNow, now - absl::Hours(2), now));
  EXPECT_TRUE(schedule.TakeTurn(false, SaveUrgency::kRoutine, now, now));
  EXPECT_FALSE(schedule.TakeTurn(false, SaveUrgency::kRoutine, now, now));
}

TEST(SaveSchedule, KeepsUpWhenTheCopyOrItsDateMatters) {
  EXPECT_EQ(WritesOfADay(kSecondsPerDay, SaveUrgency::kSoon)[1], 10);
  EXPECT_EQ(WritesOfADay(1, SaveUrgency::kNow)[1], 1);
  EXPECT_EQ(WritesOfADay(kSecondsPerDay, SaveUrgency::kRoutine, absl::Minutes(5))[1], 30);
}

// The seconds until unsaved changes get their turn.
int SecondsUntilTurn(SaveSchedule& schedule, MonotonicTime& now) {
  int seconds = 0;
  for (; !schedule.TakeTurn(true, SaveUrgency::kRoutine, now, now); ++seconds)
    now += absl::Seconds(1);
  return seconds;
}

TEST(SaveSchedule, SavesARevocationAtOnceUnlessImagesFail) {
  const struct {
    std::string_view shows;
    bool is_image, is_ok;  // The previous write.
    SaveUrgency change;
    int seconds;
  } kRows[] = {
      {"a revocation", false, true, SaveUrgency::kNow, 0},
      {"another change", false, true, SaveUrgency::kSoon, 8},
      {"a failed append may have held a revocation", false, false, SaveUrgency::kRoutine, 0},
      {"a failed image is repeated", true, false, SaveUrgency::kRoutine, 8},
      {"a revocation does not add an attempt", true, false, SaveUrgency::kNow, 8},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    SaveSchedule schedule(absl::InfiniteDuration());
    MonotonicTime now;
    ASSERT_EQ(SecondsUntilTurn(schedule, now), 0);
    schedule.OnWritten(row.is_image, row.is_ok);
    schedule.NoteChange(row.change);
    EXPECT_EQ(SecondsUntilTurn(schedule, now), row.seconds);
    EXPECT_FALSE(schedule.has_revocation());
    schedule.OnWritten(/*is_image=*/true, /*is_ok=*/true);
    EXPECT_EQ(SecondsUntilTurn(schedule, now), 600);
  }
}

TEST(MayRevoke, HoldsOnlyForADeletedOrChangedToken) {
  const auto with_tokens = [](const std::vector<std::string>& secrets) {
    acl::State state;
    for (const std::string& secret : secrets) {
      acl::v1::ImageAcl record;
      record.mutable_token()->set_accessor_id(secret.substr(0, 1));
      record.mutable_token()->set_secret(secret);
      record.set_modify_index(secrets.size());
      EXPECT_TRUE(state.AddFromImage(record).ok());
    }
    return state;
  };
  const acl::State before = with_tokens({"a", "b"});
  EXPECT_FALSE(MayRevoke(before, with_tokens({"b", "a"})));
  EXPECT_FALSE(MayRevoke(before, with_tokens({"a", "b", "c"})));
  EXPECT_TRUE(MayRevoke(before, with_tokens({"a"})));
  EXPECT_TRUE(MayRevoke(before, with_tokens({"a", "c"})));
  EXPECT_TRUE(MayRevoke(before, with_tokens({"a", "b2"})));
}

class SaveUrgencyTest : public testing::Test {
 protected:
  SaveUrgency Apply(const std::string& text) {
    catalog::v1::Command command;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &command));
    const auto before = catalog_.MakeSnapshot();
    EXPECT_EQ(catalog_.Apply(++index_, command), absl::OkStatus());
    const auto after = catalog_.MakeSnapshot();
    return SaveUrgencyOf(catalog_.changes(), *before, *after);
  }
  SaveUrgency Register(const std::string& service, const std::string& check) {
    return Apply(
        "register { node { name: 'n' address: '192.0.2.1' } services { id: 's' name: 's' " +
        service + " } checks { id: 'c' service_id: 's' " + check + " } }");
  }

  registry::Catalog catalog_{"dc1"};
  uint64_t index_ = 1;
};

TEST_F(SaveUrgencyTest, OnlyCheckOutputMayWait) {
  EXPECT_EQ(Register("port: 1", "output: 'a'"), SaveUrgency::kSoon);
  EXPECT_EQ(Register("port: 1", "output: 'b'"), SaveUrgency::kRoutine);
  EXPECT_EQ(Register("port: 2", "output: 'c'"), SaveUrgency::kSoon);
  EXPECT_EQ(Register("port: 2", "status: HEALTH_STATUS_PASSING"), SaveUrgency::kSoon);
  EXPECT_EQ(Apply("deregister { node: 'n' check_id: 'c' }"), SaveUrgency::kSoon);
  EXPECT_EQ(Apply("deregister { node: 'n' }"), SaveUrgency::kSoon);
}

TEST_F(SaveUrgencyTest, EveryAclChangeButANewTokenMayRevoke) {
  const std::string id = "id: '5ec5ec5e-0000-4000-8000-000000000001'";
  const auto change = [this](const std::string& text) { return Apply("acl { " + text + " }"); };
  EXPECT_EQ(change("set_policy { create: true policy { name: 'p' " + id + " } }"),
            SaveUrgency::kNow);
  EXPECT_EQ(change("set_role { create: true role { name: 'r' " + id + " } }"), SaveUrgency::kNow);
  const std::string token = "token { secret: '5ec5ec5e-0000-4000-8000-000000000002' accessor_" + id;
  EXPECT_EQ(change("set_token { create: true " + token + " } }"), SaveUrgency::kSoon);
  EXPECT_EQ(change("set_token { " + token + " description: 'new' } }"), SaveUrgency::kNow);
  EXPECT_EQ(change("delete_token { " + id + " }"), SaveUrgency::kNow);
  EXPECT_EQ(change("delete_role { " + id + " }"), SaveUrgency::kNow);
  EXPECT_EQ(change("delete_policy { " + id + " }"), SaveUrgency::kNow);
}

}  // namespace
}  // namespace pharos::cluster
