// What `pharos takeover` checks before it changes anything. Prints what a move would do.
#pragma once

#include <string_view>

#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// What -accept takes.
inline constexpr std::string_view kLossKinds[] = {"datacenters", "dns",     "https",        "locks",
                                                  "mesh",        "metrics", "registrations"};

// Returns the journal of a move that can begin.
absl::StatusOr<Journal> PlanTakeover(const TakeoverContext& context);

// Needs only Consul's cluster, as that of Pharos may be the reason for going back.
absl::Status CheckUndo(const TakeoverContext& context, const Journal& journal);

// For a node that has moved. Brings the journal up to date, and clears `has_consul` if Consul's
// servers are gone.
absl::Status PlanRepair(TakeoverContext& context, Journal& journal);

}  // namespace pharos::agent
