// Asks a Kubernetes API server whose service account token a bearer token is.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "agent/acl/auth_config.h"
#include "agent/discover/discover.h"

namespace pharos::agent {

// Blocks. InvalidArgument if the token is refused; Unavailable if the API server cannot tell.
absl::StatusOr<LoginIdentity> ReviewToken(const KubernetesConfig& config, const std::string& jwt,
                                          const StillWanted& wanted);

}  // namespace pharos::agent
