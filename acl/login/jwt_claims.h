// The claims of a JSON Web Token whose signature is valid (RFC 7519).
#pragma once

#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "acl/login/auth_config.h"

namespace pharos::acl {

// Checks times, issuer and audience, and maps the claims. InvalidArgument says what is wrong.
absl::StatusOr<LoginIdentity> IdentityOfClaims(const JwtConfig& config, std::string_view payload,
                                               absl::Time now);

}  // namespace pharos::acl
