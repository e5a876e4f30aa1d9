// Keeps a client agent's copy of the catalog on disk, so that DNS answers right after a restart. It
// is called on the replica's thread, and writes through the DiskWriter.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/clock.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/replica_files.h"
#include "cluster/store/save_schedule.h"

namespace pharos::cluster {

class ReplicaSaver {
 public:
  ReplicaSaver(const std::string& data_dir, CatalogFollower& follower, const Clock& clock,
               ReplicaCounters& counters, absl::Duration max_stale);

  // Returns when the stored copy was current; nullopt if there is none that can be read.
  std::optional<MonotonicTime> Load();
  // CatalogFollower::Publish, which also notes how soon the changes must be saved.
  const registry::Changes& Publish();
  // Whether a possible revocation waits for Save, as it does while an earlier write is in flight.
  bool has_revocation() const { return schedule_.has_revocation(); }
  // Saves the changes, or else only `current_at`. It does nothing until that is due.
  // All that the follower has must be published.
  void Save(MonotonicTime current_at, SaveUrgency urgency);
  // The follower has taken a whole catalog, so the same index may stand for other data.
  void OnReplaced() { is_replaced_ = true; }
  // Waits a limited time for the last write, which then no longer uses the
  // counters. From another thread.
  void Stop();

 private:
  struct Shared;  // With the writes, which may outlive this.

  const std::shared_ptr<Shared> shared_;
  CatalogFollower& follower_;
  const Clock& clock_;
  ReplicaCounters& counters_;
  bool is_replaced_ = false, is_first_save_ = true;
  std::optional<bool> wrote_image_;  // Set until `schedule_` has the result of the last write.
  SaveSchedule schedule_;
};

}  // namespace pharos::cluster
