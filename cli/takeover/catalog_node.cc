#include "cli/takeover/catalog_node.h"

#include <set>
#include <utility>

#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/import/agent_copy.h"
#include "cli/import/import_json.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

absl::Status RegisterAs(const ApiClient& cluster, const json& node, const std::string& id,
                        const json& more = json::object()) {
  json body = Pick(node, {"Node", "Address", "TaggedAddresses"});
  body["ID"] = id;
  body["NodeMeta"] = FieldOf(node, "Meta");
  body.update(more, /*merge_objects=*/true);
  return cluster.Put("catalog/register", {}, body.dump());
}

json PassingCheck(const char* id) {
  return {{"Check", {{"CheckID", id}, {"Name", "Serf Health Status"}, {"Status", "passing"}}}};
}

absl::Status RemoveNodeCheck(const ApiClient& cluster, const CatalogNode& entry, const char* id) {
  if (entry.StatusOf(id).empty()) return absl::OkStatus();
  const json body = {{"Node", TextField(entry.node, "Node")}, {"CheckID", id}};
  return cluster.Put("catalog/deregister", {}, body.dump());
}

std::string BlockingId(std::string id) {
  id[0] = id[0] == '0' ? '1' : '0';
  return id;
}

}  // namespace

std::string CatalogNode::id() const { return TextField(node, "ID"); }

json CatalogNode::Check(const std::string& check_id) const {
  for (const json& check : checks) {
    if (TextField(check, "CheckID") == check_id) return check;
  }
  return json::object();
}

std::string CatalogNode::StatusOf(const std::string& check_id) const {
  return TextField(Check(check_id), "Status");
}

bool CatalogNode::IsReportedBy(const std::string& node_id) const {
  return id() == node_id && StatusOf(kAgentCheck) == "passing" &&
         StatusOf(kCopiedAgentCheck).empty() && !FieldOf(node, "Meta").contains(kHandedOverKey);
}

bool CatalogNode::IsImported() const {
  return id().empty() && StatusOf(kAgentCheck).empty() &&
         StatusOf(kCopiedAgentCheck) == "passing" &&
         !FieldOf(node, "Meta").contains(kHandedOverKey);
}

NodeInstances CatalogNode::Instances() const {
  std::set<std::string> failing;  // The node's checks have an empty service ID.
  for (const json& check : checks) {
    if (TextField(check, "Status") == "critical") failing.insert(TextField(check, "ServiceID"));
  }
  NodeInstances instances;
  for (const auto& [id, service] : services.items()) {
    instances[id].set_description(Pick(service, {"Service", "Tags", "Address", "Port"}).dump());
    instances[id].set_is_healthy(!failing.contains(id) && !failing.contains(""));
  }
  return instances;
}

absl::StatusOr<CatalogNode> ReadCatalogNode(const ApiClient& cluster, const std::string& name) {
  const std::string part = EncodePathPart(name);
  ASSIGN_OR_RETURN(const json node,
                   ReadWhole(cluster, "catalog/node/" + part, json::value_t::object));
  ASSIGN_OR_RETURN(json checks, ReadList(cluster, "health/node/" + part));
  return CatalogNode{FieldOf(node, "Node"), FieldOf(node, "Services"), std::move(checks)};
}

absl::Status HandToImport(const ApiClient& cluster, const std::string& name) {
  ASSIGN_OR_RETURN(const CatalogNode entry, ReadCatalogNode(cluster, name));
  if (entry.id().empty() && entry.StatusOf(kAgentCheck).empty()) return absl::OkStatus();
  // An import leaves the node alone while it has an ID.
  RETURN_IF_ERROR(RegisterAs(cluster, entry.node, entry.id(), PassingCheck(kCopiedAgentCheck)));
  RETURN_IF_ERROR(RemoveNodeCheck(cluster, entry, kAgentCheck));
  return RegisterAs(cluster, entry.node, "", {{"NodeMeta", {{kHandedOverKey, "true"}}}});
}

absl::Status RestoreNodeId(const ApiClient& cluster, const CatalogNode& entry,
                           const std::string& id) {
  if (!entry.id().empty() || entry.StatusOf(kAgentCheck).empty()) return absl::OkStatus();
  return RegisterAs(cluster, entry.node, id);
}

absl::Status PruneCopy(const ApiClient& cluster, const std::string& name,
                       const CatalogNode& original) {
  if (original.node.is_null()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const CatalogNode copy, ReadCatalogNode(cluster, name));
  const auto remove = [&](const char* field, const std::string& id) {
    return cluster.Put("catalog/deregister", {}, json({{"Node", name}, {field, id}}).dump());
  };
  for (const auto& [id, service] : copy.services.items()) {
    if (!original.services.contains(id)) RETURN_IF_ERROR(remove("ServiceID", id));
  }
  for (const json& check : copy.checks) {
    const std::string id = TextField(check, "CheckID"), service = TextField(check, "ServiceID");
    const bool remains = service.empty() ? id != kAgentCheck : original.services.contains(service);
    if (remains && original.StatusOf(id).empty()) RETURN_IF_ERROR(remove("CheckID", id));
  }
  return absl::OkStatus();
}

absl::Status BlockReports(const ApiClient& consul, const std::string& name, const std::string& id) {
  ASSIGN_OR_RETURN(const CatalogNode entry, ReadCatalogNode(consul, name));
  if (entry.node.is_null()) return absl::OkStatus();
  // An ID can only replace none.
  if (entry.id() == id) RETURN_IF_ERROR(RegisterAs(consul, entry.node, ""));
  json more = PassingCheck(kAgentCheck);
  more["NodeMeta"] = {{kHandedOverKey, "true"}};  // Until the agent has reported.
  RETURN_IF_ERROR(RegisterAs(consul, entry.node, BlockingId(id), more));
  // Consul 1.7 would try that with a token that may not.
  return RemoveNodeCheck(consul, entry, kCopiedAgentCheck);
}

absl::Status AllowReports(const ApiClient& consul, const std::string& name, const std::string& id) {
  ASSIGN_OR_RETURN(const CatalogNode entry, ReadCatalogNode(consul, name));
  return entry.id() == BlockingId(id) ? RegisterAs(consul, entry.node, "") : absl::OkStatus();
}

}  // namespace pharos::agent
