// Whether the datacenters agree on which of them is the primary one for ACLs.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "cli/client/api_client.h"

namespace pharos::agent {

// Asks the other datacenters with ACLs that are alive in a server's WAN pool. `self` is the agent's
// answer to /v1/agent/self. Empty unless one of them names another primary.
std::string DescribeOtherPrimaries(const ApiClient& client, const nlohmann::json& self);

}  // namespace pharos::agent
