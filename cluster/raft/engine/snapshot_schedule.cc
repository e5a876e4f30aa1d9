#include "cluster/raft/engine/snapshot_schedule.h"

#include <algorithm>

namespace pharos::cluster {
namespace {

constexpr absl::Duration kSnapshotRetry = absl::Seconds(10);
constexpr uint64_t kTightSnapshotBytesMin = uint64_t{1} << 20;

}  // namespace

void SnapshotSchedule::Request(bool is_urgent) {
  is_requested_ = true;
  if (is_urgent) retry_at_ = {};
}

uint64_t SnapshotSchedule::FitToDisk(uint64_t log_bytes, uint64_t free_bytes) const {
  return std::min(log_bytes, (free_bytes - std::min(free_bytes, state_bytes_)) / 8);
}

bool SnapshotSchedule::IsDue(uint64_t applied, bool is_requested, uint64_t free_bytes,
                             MonotonicTime now) const {
  if (now < retry_at_) return false;
  if (repeats_ || is_damaged_) return true;
  const uint64_t entries = applied - log_.snapshot_index();
  const uint64_t image_bytes = log_.snapshot() == nullptr ? 0 : log_.snapshot()->image->size();
  // Only a new snapshot gives back the space of what was deleted.
  const bool frees_space =
      free_bytes < uint64_t{3} * kFreeKilobytesMin << 10 && state_bytes_ < free_bytes / 2 &&
      image_bytes + log_.Bytes(0, applied) > 2 * state_bytes_ + kTightSnapshotBytesMin &&
      now >= taken_at_ + kSnapshotRetry;
  const uint64_t bytes_max =
      std::max({FitToDisk(std::max(threshold_.bytes, image_bytes / 2), free_bytes), image_bytes / 8,
                std::min(threshold_.bytes, kTightSnapshotBytesMin)});
  return entries > 0 && (is_requested || frees_space || entries >= threshold_.entries ||
                         log_.Bytes(log_.snapshot_index(), applied) >= bytes_max);
}

void SnapshotSchedule::OnTaken(bool has_succeeded, MonotonicTime now) {
  taken_at_ = now;
  repeats_ = !has_succeeded;
  if (has_succeeded) {
    is_damaged_ = false;
  } else {
    retry_at_ = now + kSnapshotRetry;
  }
}

uint64_t SnapshotSchedule::CompactThrough(const RaftSnapshot& snapshot, uint64_t free_bytes) const {
  const uint64_t bytes =
      FitToDisk(std::max(trailing_.bytes, snapshot.image->size() / 2), free_bytes);
  uint64_t through = log_.first_index() - 1;
  // The core needs the last entry of the snapshot, and those that are not stored yet.
  while (through < std::min(snapshot.index - 1, log_.stored_index()) &&
         (snapshot.index - through > trailing_.entries ||
          log_.Bytes(through, snapshot.index) > bytes)) {
    ++through;
  }
  return through;
}

}  // namespace pharos::cluster
