// One node in the catalog of Consul or of Pharos, and the writes that pass it between an agent and
// an import without removing it. Each write can be repeated.
#pragma once

#include <map>
#include <nlohmann/json.hpp>
#include <string>

#include "cli/client/api_client.h"
#include "proto/takeover.pb.h"

namespace pharos::agent {

using NodeInstances = std::map<std::string, takeover::v1::Instance>;

struct CatalogNode {
  nlohmann::json node;      // Null if the catalog does not have it.
  nlohmann::json services;  // By ID.
  nlohmann::json checks;    // A list.

  std::string id() const;
  // These are empty if there is no such check.
  nlohmann::json Check(const std::string& check_id) const;
  std::string StatusOf(const std::string& check_id) const;
  // Whether this agent is alive, and has registered the node.
  bool IsReportedBy(const std::string& node_id) const;
  // Whether it is the copy of a node that runs an agent, and an import has written it last.
  bool IsImported() const;
  NodeInstances Instances() const;
};

absl::StatusOr<CatalogNode> ReadCatalogNode(const ApiClient& cluster, const std::string& name);

// Turns the node of an agent that has gone into a copy, which the import then keeps up to date.
absl::Status HandToImport(const ApiClient& cluster, const std::string& name);

// Gives the ID back to the node of a live agent, if an import has removed it.
absl::Status RestoreNodeId(const ApiClient& cluster, const CatalogNode& entry,
                           const std::string& id);

// Removes the services and checks that `original` no longer has. An import may not have done so
// yet, and with ACLs, Consul's agent may lack the permission.
absl::Status PruneCopy(const ApiClient& cluster, const std::string& name,
                       const CatalogNode& original);

// Consul starts with all checks critical, and reports that at once. It cannot while a live node
// with another ID has the name, so these give the node such an ID, and take it away again.
absl::Status BlockReports(const ApiClient& consul, const std::string& name, const std::string& id);
absl::Status AllowReports(const ApiClient& consul, const std::string& name, const std::string& id);

}  // namespace pharos::agent
