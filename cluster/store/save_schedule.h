// When an agent saves its replica or its cached catalog entries. After a crash, the agent answers
// and authorizes from that copy until it reaches a server. No I/O.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/times.h"
#include "registry/snapshot/changes.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

enum class SaveUrgency : uint8_t { kRoutine, kSoon, kNow };

// Whether a token may have lost a permission. Only a new token is harmless: a new policy may hold a
// denial for a token that was replicated first.
bool MayRevoke(const acl::State& before, const acl::State& after);

// kNow if `changes` may revoke a permission, kRoutine if they affect only check output.
SaveUrgency SaveUrgencyOf(const registry::Changes& changes, const registry::Snapshot& before,
                          const registry::Snapshot& after);

// A possible revocation is saved at once, so that a crash does not undo it. The exception is while
// images cannot be written, because each attempt encodes the whole copy.
class SaveSchedule {
 public:
  // After a crash, the copy must not count as much older than it is, compared with `max_stale`.
  explicit SaveSchedule(absl::Duration max_stale) : lag_max_(max_stale / 10) {}

  void NoteChange(SaveUrgency urgency) { unsaved_ = std::max(unsaved_, urgency); }
  // Whether a possible revocation waits for the next turn.
  bool has_revocation() const { return unsaved_ == SaveUrgency::kNow; }
  // Whether to write the changes, or only the date `current_at` if there are none. True counts as
  // that write. The higher of `urgency` and that of the noted changes applies.
  bool TakeTurn(bool has_changes, SaveUrgency urgency, MonotonicTime current_at, MonotonicTime now);
  // The result of writing an image or a log record. After a failure, the caller writes an image.
  void OnWritten(bool is_image, bool is_ok);

 private:
  const absl::Duration lag_max_;
  MonotonicTime saved_at_ = MonotonicTime::InfinitePast(), saved_date_;
  SaveUrgency unsaved_ = SaveUrgency::kRoutine;  // Of the most urgent unsaved change.
  bool is_image_failing_ = false;
};

}  // namespace pharos::cluster
