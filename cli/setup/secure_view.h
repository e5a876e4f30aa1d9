// What `pharos setup secure` sees: the local agent, its directory, and the step of every node.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"
#include "cli/setup/secure_steps.h"

namespace pharos::agent {

// What the agent says of itself.
struct OwnAgent {
  std::string name = {}, datacenter = {}, primary_datacenter = {}, domain = {}, data_dir = {};
  bool acl = false, tls = false, gossip = false;  // On already.
  bool verifies_names = false;
  int step = 0;
  nlohmann::json self = nullptr;  // Its answer to /v1/agent/self.
};

struct SecureView {
  ApiOptions options;
  std::string folder;  // This node's directory.
  OwnAgent agent = {};
  std::optional<NodeSecrets> secrets = {};  // Of this node; none: its directory is not here yet.
  std::vector<std::string> other_datacenters = {};  // Those that `nodes` covers.
  std::vector<SecuredNode> nodes = {};              // By datacenter, servers first.
  bool others_know = false;                         // Whether the catalog has this node's step.

  // Asks with `token`; an empty one: as the command line and the environment say.
  ApiClient Client(const std::string& token = "") const;
  absl::StatusOr<nlohmann::json> GetAsAgent(const std::string& path,
                                            const QueryPairs& query = {}) const;
  const SecuredNode& self() const;  // After LookAt.

  absl::Status ReadOwnSecrets();
  absl::Status LookAtAgent();
  // At this datacenter and `others`.
  absl::Status LookAt(std::vector<std::string> others);
  // At all datacenters that take the steps together.
  absl::Status LookAtCluster();
};

}  // namespace pharos::agent
