// Keeps the unit, user and configuration of Consul's package for a moved node, when that package is
// upgraded or removed. debian/service-hook does the work.
#pragma once

#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// False after an installation from the tarball.
bool IsPharosPackaged();

// Says what to change if a removal of Consul's package would end the agent.
void WarnOfConsulPackage(const TakeoverContext& context, const Journal& journal);

// Releases the files if the node goes back.
absl::Status KeepConsulPackage(const TakeoverContext& context, const Journal& journal);

}  // namespace pharos::agent
