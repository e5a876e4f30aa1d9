// Keeps a client agent's copy of the catalog on disk, so that DNS answers right after a restart. It
// is called on the replica's thread, and writes on a thread of its own.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/loop.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/replica_files.h"

namespace pharos::cluster {

class ReplicaSaver {
 public:
  ReplicaSaver(const std::string& data_dir, CatalogFollower& follower, const Clock& clock,
               ReplicaCounters& counters)
      : files_(data_dir), follower_(follower), clock_(clock), counters_(counters) {}

  // Returns when the stored copy was current; nullopt if there is none that can be read.
  std::optional<MonotonicTime> Load();
  // Saves the changes, or else only `current_at`. Unless `is_last`, it does so at most every 10 s.
  // All that the follower has must be published.
  void Save(MonotonicTime current_at, bool is_last);
  // The follower has taken a whole catalog, so the same index may stand for other data.
  void OnReplaced() { is_replaced_ = true; }
  // Waits for the last write. From another thread.
  void Stop() { writer_.Stop(); }

 private:
  ReplicaFiles files_;  // The writer's while `is_writing_`.
  CatalogFollower& follower_;
  const Clock& clock_;
  ReplicaCounters& counters_;
  uint64_t saved_index_ = 0;  // The writer's while `is_writing_`.
  bool is_replaced_ = false, is_first_save_ = true;
  MonotonicTime saved_at_, stamped_at_;
  std::atomic<bool> is_writing_ = false;
  Loop writer_{"replica-keep"};
};

}  // namespace pharos::cluster
