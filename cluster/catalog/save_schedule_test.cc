#include "cluster/catalog/save_schedule.h"

#include <gtest/gtest.h>

#include <vector>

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
    schedule.OnIndex(index, now);
    if (!schedule.TakeTurn(index != saved, urgency, now)) continue;
    saved = index;
    writes.push_back(second);
  }
  return writes;
}

TEST(SaveSchedule, WritesOnceAnHourWithoutChanges) {
  EXPECT_EQ(WritesOfADay(kSecondsPerDay).size(), 24U);
}

TEST(SaveSchedule, SavesEveryTenMinutesAtAnyRateOfChanges) {
  for (const int period : {1, 5, 8, 30, 300}) {
    const std::vector<int> writes = WritesOfADay(period);
    EXPECT_LE(writes.size(), 155U) << period;
    for (size_t i = 1; i < writes.size(); ++i) EXPECT_LE(writes[i] - writes[i - 1], 600) << period;
  }
}

TEST(SaveSchedule, SavesOccasionalChangesWithinSeconds) {
  std::vector<int> writes = WritesOfADay(60);
  writes.resize(3);
  EXPECT_EQ(writes, (std::vector<int>{0, 67, 127}));
}

TEST(SaveSchedule, KeepsUpWhenTheCopyOrItsDateMatters) {
  EXPECT_EQ(WritesOfADay(1, SaveUrgency::kSoon)[1], 10);
  EXPECT_EQ(WritesOfADay(1, SaveUrgency::kNow)[1], 1);
  EXPECT_EQ(WritesOfADay(kSecondsPerDay, SaveUrgency::kRoutine, absl::Minutes(5))[1], 30);
}

}  // namespace
}  // namespace pharos::cluster
