// How far a server's state is behind its cluster, in time. Hearing a leader is not enough to be
// current: the server must also apply what that leader has committed, and the leader must be able
// to commit. It does no I/O and reads no clock.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/times.h"

namespace pharos::cluster {

class CatalogLag {
 public:
  explicit CatalogLag(MonotonicTime start) : heard_(start), current_at_(start) {}

  // The leader, which may be this server, has committed up to `index`.
  void OnCommit(uint64_t index, MonotonicTime now) {
    heard_ = now;
    if (!is_blocked_) (oldest_ ? newest_ : oldest_) = Mark{index, now};
  }
  // The leader says whether too few disks work for it to commit.
  void SetBlocked(bool is_blocked) { is_blocked_ = is_blocked; }
  void OnApplied(uint64_t index) {
    if (newest_ && newest_->index <= index) oldest_ = std::exchange(newest_, std::nullopt);
    if (!oldest_ || oldest_->index > index) return;
    current_at_ = oldest_->time;
    oldest_ = std::exchange(newest_, std::nullopt);
  }

  bool is_blocked() const { return is_blocked_; }
  // When a leader was last heard from. The start, if none was.
  MonotonicTime heard() const { return heard_; }
  // When the cluster had nothing that this server lacks now. At least the start.
  MonotonicTime current_at() const { return current_at_; }

 private:
  struct Mark {
    uint64_t index;
    MonotonicTime time;
  };

  // Two commit indexes that are not applied yet. The oldest is kept, so that a busy server reaches
  // it.
  std::optional<Mark> oldest_, newest_;
  MonotonicTime heard_, current_at_;
  bool is_blocked_ = false;
};

}  // namespace pharos::cluster
