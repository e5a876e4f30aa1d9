// What `pharos takeover` checks before it changes anything. Prints what a move would do.
#pragma once

#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// Returns the journal of a move that can begin.
absl::StatusOr<Journal> PlanTakeover(const TakeoverContext& context);

// Needs only Consul's cluster, as that of Pharos may be the reason for going back.
absl::Status CheckUndo(const TakeoverContext& context, const Journal& journal);

}  // namespace pharos::agent
