// When a server takes a snapshot, and how much of its log it keeps. On a small disk the log stays
// shorter, so that the next snapshot fits. It does no I/O and reads no clock.
#pragma once

#include <cstdint>
#include <utility>

#include "base/times.h"
#include "cluster/raft/engine/raft_log.h"

namespace pharos::cluster {

class SnapshotSchedule {
 public:
  struct Length {
    uint32_t entries;
    uint64_t bytes;
  };

  // `log` is borrowed. The lengths are those of RaftEngineOptions.
  SnapshotSchedule(const RaftLog& log, Length threshold, Length trailing)
      : log_(log), threshold_(threshold), trailing_(trailing) {}

  // An upper estimate of the next snapshot's size.
  void SetStateBytes(uint64_t bytes) { state_bytes_ = bytes; }
  // For one if anything was applied since the last. `is_urgent` ends the pause after a failure.
  void Request(bool is_urgent = true);
  bool is_requested() const { return is_requested_; }
  bool TakeRequest() { return std::exchange(is_requested_, false); }
  // Both make one due even if nothing was applied.
  void Repeat() { repeats_ = true; }
  void SetDamaged(bool is_damaged) { is_damaged_ = is_damaged; }
  bool is_damaged() const { return is_damaged_; }

  bool IsDue(uint64_t applied, bool is_requested, uint64_t free_bytes, MonotonicTime now) const;
  void OnTaken(bool has_succeeded, MonotonicTime now);
  // The last entry to drop from the log after that snapshot.
  uint64_t CompactThrough(const RaftSnapshot& snapshot, uint64_t free_bytes) const;

 private:
  uint64_t FitToDisk(uint64_t log_bytes, uint64_t free_bytes) const;

  const RaftLog& log_;
  const Length threshold_, trailing_;
  uint64_t state_bytes_ = 0;
  bool is_requested_ = false, repeats_ = false, is_damaged_ = false;
  MonotonicTime taken_at_, retry_at_;
};

}  // namespace pharos::cluster
