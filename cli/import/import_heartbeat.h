// Shows a cluster that an import keeps the copies of agents' nodes up to date.
#pragma once

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"

namespace pharos::agent {

// Whether an import of agents' nodes is following into this cluster, which may be Consul or Pharos.
// It needs a management token. After an import is killed or hangs, this stays true for up to 20 s.
absl::StatusOr<bool> IsFollowingAgents(const ApiClient& target);

}  // namespace pharos::agent
