// Asks a Kubernetes API server whose service account token a bearer token is.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "acl/login/auth_config.h"
#include "net/discover/discover.h"

namespace pharos::acl {

// Blocks. InvalidArgument if the token is refused; Unavailable if the API server cannot tell.
absl::StatusOr<LoginIdentity> ReviewToken(const KubernetesConfig& config, const std::string& jwt,
                                          const net::StillWanted& wanted);

}  // namespace pharos::acl
