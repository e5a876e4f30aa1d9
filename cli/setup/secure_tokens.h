// The tokens that `pharos setup secure` creates for a node, and their policies.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "cli/client/api_client.h"
#include "cli/setup/secure_steps.h"

namespace pharos::agent {

// Creates those of `secrets` that do not exist. `client` needs acl:write.
absl::Status CreateNodeTokens(const ApiClient& client, const NodeSecrets& secrets,
                              bool is_elsewhere);

bool TokenExists(const ApiClient& client, const std::string& secret);

}  // namespace pharos::agent
