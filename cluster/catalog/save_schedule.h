// When a client agent saves its replica. After a crash, the agent answers and authorizes from that
// copy until it reaches a server. No I/O.
#pragma once

#include <cstdint>

#include "base/times.h"
#include "registry/changes.h"
#include "registry/snapshot.h"

namespace pharos::cluster {

enum class SaveUrgency : uint8_t { kRoutine, kSoon, kNow };

// kNow if `changes` may revoke a permission, kRoutine if they affect only check output.
SaveUrgency SaveUrgencyOf(const registry::Changes& changes, const registry::Snapshot& before,
                          const registry::Snapshot& after);

class SaveSchedule {
 public:
  // After a crash, the copy must not count as much older than it is, compared with `max_stale`.
  explicit SaveSchedule(absl::Duration max_stale) : lag_max_(max_stale / 10) {}

  // Whether to write the changes, or only the date `current_at` if there are none. True counts as
  // that write.
  bool TakeTurn(bool has_changes, SaveUrgency urgency, MonotonicTime current_at, MonotonicTime now);

 private:
  const absl::Duration lag_max_;
  MonotonicTime saved_at_ = MonotonicTime::InfinitePast(), saved_date_ = saved_at_;
};

}  // namespace pharos::cluster
