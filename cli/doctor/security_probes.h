// Tries from outside whether a cluster is as closed as its configuration says, for `setup secure`
// and `doctor`. No probe changes the catalog. A probe that cannot tell gives a finding, too.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/sockets/ip_address.h"
#include "cli/client/api_client.h"
#include "cli/doctor/diagnosis.h"
#include "net/tls/tls_settings.h"

namespace pharos::agent {

struct ProbedServer {
  std::string name;
  SocketAddress address;
};
// The living servers in an answer of /v1/agent/members.
std::vector<ProbedServer> LivingServersOf(const nlohmann::json& members);

// Asks the agent of `options` without a token. `self` is its answer to /v1/agent/self.
std::vector<Finding> ProbeAnonymousWrite(ApiOptions options, const nlohmann::json& self);
// Stands in for that probe's result.
Finding WriteNotProbed(std::string_view why);
// Connects to each server without a certificate.
std::vector<Finding> ProbeWithoutCertificate(const std::vector<ProbedServer>& servers);

// All that speaks against calling the cluster secure: the first two probes, and what `self` and
// `members` say of verify_server_hostname and of the gossip.
std::vector<Finding> FindOpenings(const ApiOptions& options, const nlohmann::json& self,
                                  const nlohmann::json& members);

}  // namespace pharos::agent
