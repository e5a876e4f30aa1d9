// Replaces a node's agent (decision 53). Every step can be repeated, so after an interruption the
// same function is called again with the stored journal.
#pragma once

#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// After an error, the caller goes back.
absl::Status MoveToPharos(const TakeoverContext& context, Journal& journal);

// From any point of MoveToPharos. Removes what that has written, and the journal. Returns whether
// Consul gives the same answers as before.
absl::StatusOr<bool> MoveToConsul(const TakeoverContext& context, Journal& journal);

// Makes Pharos the agent of a node that has moved, now and at boot. Consul's servers may be gone.
absl::Status RepairMove(const TakeoverContext& context, Journal& journal);

}  // namespace pharos::agent
