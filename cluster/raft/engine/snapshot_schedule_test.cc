#include "cluster/raft/engine/snapshot_schedule.h"

#include <gmock/gmock.h>

namespace pharos::cluster {
namespace {

TEST(SnapshotSchedule, TheLogLeavesRoomForTheNextSnapshot) {
  constexpr uint64_t kMiB = uint64_t{1} << 20;
  RaftLog log;
  for (uint64_t index = 1; index <= 4; ++index)
    log.Append(LogEntry::Make(index, 1, EntryType::kCommand, std::string(kMiB, 'x')));
  SnapshotSchedule schedule(log, {1000, 64 * kMiB}, {1000, 32 * kMiB});
  const MonotonicTime now = MonotonicTime::FromMillis(1000);
  EXPECT_FALSE(schedule.IsDue(4, false, 300 * kMiB, now));
  schedule.SetStateBytes(280 * kMiB);
  EXPECT_TRUE(schedule.IsDue(4, false, 300 * kMiB, now));
  schedule.OnTaken(false, now);
  EXPECT_FALSE(schedule.IsDue(4, true, UINT64_MAX, now));
  EXPECT_TRUE(schedule.IsDue(4, false, UINT64_MAX, now + absl::Seconds(10)));
}

}  // namespace
}  // namespace pharos::cluster
