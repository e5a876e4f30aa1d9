// Nodes with their services and checks, for `pharos import`.

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "base/text/url.h"
#include "cli/import/agent_copy.h"
#include "cli/import/import_json.h"
#include "cli/import/import_kind.h"
#include "cli/import/list_watch.h"
#include "http/json/catalog_write.h"
#include "registry/catalog.h"
#include "registry/snapshot/server_service.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

std::string NodeIdOf(const json& record) {
  return absl::AsciiStrToLower(TextField(record, "Node"));
}

json PickCheck(const json& check) {
  json picked = Pick(check, {"CheckID", "Name", "Status", "Notes", "ServiceID", "Definition"});
  // The other types are only shown, and versions differ in them.
  if (TextField(check, "Type") == "session") picked["Type"] = "session";
  return picked;
}

// What a cluster has of one node.
struct NodeParts {
  json listed, services, checks;  // The last two are objects, by ID.

  void AddService(const json& service) {
    services[TextField(service, "ID")] = WithoutUnset(service);
  }
  void AddCheck(const json& check) { checks[TextField(check, "CheckID")] = PickCheck(check); }

  // Removes the instances of `consul`, and that of a server which has given up that name.
  void RemoveServers(bool keeps_name) {
    std::vector<std::string> ids;
    for (const auto& [id, service] : services.items()) {
      const std::string name = TextField(service, "Service");
      if ((name == registry::kServerService && !keeps_name) ||
          (name == registry::kServerServiceAside && id == registry::kServerService)) {
        ids.push_back(id);
      }
    }
    for (const std::string& id : ids) {
      services.erase(id);
      for (auto check = checks.begin(); check != checks.end();) {
        check = TextField(*check, "ServiceID") == id ? checks.erase(check) : std::next(check);
      }
    }
    if (services.empty()) services = json();
    if (checks.empty()) checks = json();
  }

  // Its ID tells the target's servers to give up the name.
  void MarkServerAsCopy() {
    json server = FieldOf(services, registry::kServerService);
    if (TextField(server, "Service") != registry::kServerService) return;
    server["ID"] = registry::kCopiedServerId;
    services.erase(registry::kServerService);
    services[registry::kCopiedServerId] = std::move(server);
    for (json& check : checks) {
      if (TextField(check, "ServiceID") == registry::kServerService) {
        check["ServiceID"] = registry::kCopiedServerId;
      }
    }
  }
};

// The content has the node's fields, and its Services and Checks by ID. Nullopt for a node of the
// source that an import has made: imports may run both ways at once.
std::optional<ImportItem> MakeNodeItem(NodeParts parts, bool is_source,
                                       const ImportContext& context) {
  ImportItem item;
  json& checks = parts.checks;
  const bool is_copy = checks.contains(kCopiedAgentCheck);
  // A copy gets an ID when an agent takes it over.
  if (checks.contains(kAgentCheck) || (is_copy && !TextField(parts.listed, "ID").empty())) {
    if (!is_source || !context.takes_agent_nodes || !checks.contains(kAgentCheck)) {
      return ImportItem{.version = 1, .skip = "it runs an agent"};
    }
    checks[kCopiedAgentCheck] = json(checks[kAgentCheck]);
    checks[kCopiedAgentCheck]["CheckID"] = kCopiedAgentCheck;
    checks.erase(kAgentCheck);
    item.is_mirror = true;
  } else if (is_copy) {
    if (is_source) return std::nullopt;
    item.is_mirror = true;
    item.is_default = FieldOf(parts.listed, "Meta").contains(kHandedOverKey);
  } else if (!context.takes_external_nodes) {
    item.skip = "it is an external node";
  }
  parts.RemoveServers(item.is_mirror && context.copies_servers);
  parts.MarkServerAsCopy();
  // Without its ID, which would keep an agent from taking the name over.
  json node = Pick(parts.listed, {"Node", "Address", "TaggedAddresses"});
  if (!FieldOf(parts.listed, "Meta").empty()) node["NodeMeta"] = parts.listed["Meta"];
  node["Services"] = std::move(parts.services);
  node["Checks"] = std::move(checks);
  item.content = node.dump();
  item.digest = item.version = ImportDigest(item.content);
  return item;
}

// A cluster's catalog. An update reads the lists that have changed, and the services that have.
class CatalogCopy {
 public:
  CatalogCopy(const ApiClient& client, bool follows)
      : client_(client),
        node_watch_(client, "catalog/nodes", follows),
        service_watch_(client, "catalog/services", follows),
        check_watch_(client, "health/state/any", follows) {}

  // Returns whether anything was read.
  absl::StatusOr<bool> Update() {
    stale_.nodes |= node_watch_.TakeChange();
    stale_.services |= service_watch_.TakeChange();
    stale_.checks |= check_watch_.TakeChange();
    if (!stale_.nodes && !stale_.services && !stale_.checks) return false;
    // Only its checks tell that a node runs an agent. So a node counts if it is listed both before
    // and after them.
    if (stale_.nodes || stale_.checks) {
      ASSIGN_OR_RETURN(const json before,
                       stale_.nodes ? ReadList(client_, "catalog/nodes") : nodes_);
      const size_t count = node_checks_.size();
      RETURN_IF_ERROR(ReadChecks());
      stale_.nodes |= node_checks_.size() != count;
      if (stale_.nodes) RETURN_IF_ERROR(ReadNodesAgain(before));
    }
    if (stale_.services) RETURN_IF_ERROR(ReadServices());
    stale_ = {};
    return true;
  }

  ImportItems MakeItems(bool is_source, const ImportContext& context) const {
    std::map<std::string, NodeParts> all;
    for (const json& check : node_checks_) all[NodeIdOf(check)].AddCheck(check);
    for (const auto& [name, service] : services_) {
      for (const json& instance : service.instances) {
        NodeParts& parts = all[TextField(instance, "Node")];
        parts.AddService(instance["Service"]);
        for (const json& check : instance["Checks"]) parts.AddCheck(check);
      }
    }
    ImportItems items;
    for (const json& listed : nodes_) {
      NodeParts& parts = all[NodeIdOf(listed)];
      parts.listed = listed;
      std::optional<ImportItem> item = MakeNodeItem(std::move(parts), is_source, context);
      if (item) items.emplace(NodeIdOf(listed), *std::move(item));
    }
    return items;
  }

 private:
  // An instance is read together with its checks, so that it never looks healthy by mistake.
  struct Service {
    uint64_t index = 0, checks_digest = 0;
    json instances = json::array();
  };

  static uint64_t DigestOfCheck(const json& check) {
    return ImportDigest(NodeIdOf(check) + PickCheck(check).dump());
  }

  // A node that was added meanwhile is left to the next update, which its watch causes.
  absl::Status ReadNodesAgain(const json& before) {
    ASSIGN_OR_RETURN(const json after, ReadList(client_, "catalog/nodes"));
    ImportIds ids;
    for (const json& node : before) ids.insert(NodeIdOf(node));
    nodes_ = json::array();
    for (const json& node : after) {
      if (ids.contains(NodeIdOf(node))) nodes_.push_back(node);
    }
    return absl::OkStatus();
  }

  absl::Status ReadChecks() {
    ASSIGN_OR_RETURN(const json checks, ReadList(client_, "health/state/any"));
    node_checks_ = json::array();
    std::map<std::string, uint64_t> digests;
    for (const json& check : checks) {
      if (TextField(check, "ServiceID").empty()) {
        node_checks_.push_back(check);
      } else {
        digests[absl::AsciiStrToLower(TextField(check, "ServiceName"))] += DigestOfCheck(check);
      }
    }
    for (auto& [name, service] : services_) {
      if (digests[name] != service.checks_digest) RETURN_IF_ERROR(ReadService(name, service));
    }
    return absl::OkStatus();
  }

  absl::Status ReadServices() {
    ASSIGN_OR_RETURN(const json listed,
                     ReadWhole(client_, "catalog/services", json::value_t::object));
    std::set<std::string> names;
    for (const auto& [name, tags] : listed.items()) names.insert(absl::AsciiStrToLower(name));
    std::erase_if(services_, [&names](const auto& each) { return !names.contains(each.first); });
    for (const std::string& name : names) {
      Service& service = services_[name];
      if (service.index != 0) {
        // The filter leaves only the index.
        ASSIGN_OR_RETURN(
            const ApiReply probe,
            client_.Get(PathOf(name), {{"filter", "Node.Node == \"\""}, {"consistent", ""}}));
        if (probe.index() == service.index) continue;
      }
      RETURN_IF_ERROR(ReadService(name, service));
    }
    return absl::OkStatus();
  }

  absl::Status ReadService(const std::string& name, Service& service) const {
    Service read;
    ASSIGN_OR_RETURN(const json instances, ReadList(client_, PathOf(name), &read.index));
    for (const json& given : instances) {
      json checks = json::array();
      for (const json& check : FieldOf(given, "Checks")) {
        if (TextField(check, "ServiceID").empty()) continue;
        read.checks_digest += DigestOfCheck(check);
        checks.push_back(PickCheck(check));
      }
      read.instances.push_back({{"Node", NodeIdOf(FieldOf(given, "Node"))},
                                {"Service", WithoutUnset(FieldOf(given, "Service"))},
                                {"Checks", std::move(checks)}});
    }
    service = std::move(read);
    return absl::OkStatus();
  }

  static std::string PathOf(const std::string& service) {
    return "health/service/" + EncodePathPart(service);
  }

  const ApiClient& client_;
  ListWatch node_watch_, service_watch_, check_watch_;
  struct {
    bool nodes = false, services = false, checks = false;
  } stale_;
  json nodes_, node_checks_;
  std::map<std::string, Service> services_;  // By name in lower case.
};

// The bodies for catalog/register that turn `before` into `node`.
std::vector<json> Registrations(json node, const json& before) {
  const json services = FieldOf(node, "Services"), checks = FieldOf(node, "Checks");
  node.erase("Services");
  node.erase("Checks");
  const auto is_unchanged = [&](const std::string& id) {
    return FieldOf(services, id) == FieldOf(FieldOf(before, "Services"), id);
  };
  std::map<std::string, json> changed_checks;  // By the ID of their service.
  for (const auto& [id, check] : checks.items()) {
    const std::string service = TextField(check, "ServiceID");
    // A check keeps its service's name and tags from when it was written.
    if (check != FieldOf(FieldOf(before, "Checks"), id) || !is_unchanged(service)) {
      changed_checks[service].push_back(check);
    }
  }
  // Writing the node's own record would remove an ID that an agent or a takeover has just set.
  std::vector<json> bodies(1, node);
  bodies[0]["SkipNodeUpdate"] =
      std::ranges::all_of(std::array{"Node", "Address", "TaggedAddresses", "NodeMeta"},
                          [&](auto name) { return FieldOf(node, name) == FieldOf(before, name); });
  node["SkipNodeUpdate"] = true;
  bodies[0]["Checks"] = changed_checks[""];
  for (const auto& [id, service] : services.items()) {
    if (is_unchanged(id) && !changed_checks.contains(id)) continue;
    // A service arrives with its checks, so that it never looks healthy by mistake.
    json& body = bodies.emplace_back(node);
    body["Service"] = service;
    body["Checks"] = changed_checks[id];
  }
  return bodies;
}

// Whether each service and check of `node` is also in `a` or `b`.
bool HasNothingElse(const json& node, const json& a, const json& b) {
  for (const char* list : {"Services", "Checks"}) {
    for (const auto& [id, record] : FieldOf(node, list).items()) {
      if (!FieldOf(a, list).contains(id) && !FieldOf(b, list).contains(id)) return false;
    }
  }
  return true;
}

class NodeKind : public ImportKind {
 public:
  explicit NodeKind(const ImportContext& context)
      : ImportKind({.noun = "node", .plural = "nodes"}),
        context_(context),
        catalog_(context.source, context.follows),
        target_watch_(context.target, "catalog/nodes",
                      context.follows && context.takes_agent_nodes) {}

  const ImportItems& source() const override { return items_; }

  absl::Status ReadSource(ImportIds& changed) override {
    ASSIGN_OR_RETURN(const bool has_read, catalog_.Update());
    if (has_read) {
      ImportItems items = catalog_.MakeItems(true, context_);
      AddDifferences(items_, items, changed);
      items_ = std::move(items);
    }
    // A leader removes a copy while it still remembers that the node's agent has left.
    is_target_stale_ |= target_watch_.TakeChange() && context_.takes_agent_nodes;
    if (!is_target_stale_) return absl::OkStatus();
    const absl::StatusOr<json> nodes = ReadList(context_.target, "catalog/nodes");
    if (!nodes.ok()) return absl::OkStatus();  // Again in the next round.
    ImportIds present;
    for (const json& node : *nodes) {
      if (!FieldOf(node, "Meta").contains(kHandedOverKey)) present.insert(NodeIdOf(node));
    }
    for (const auto& [id, item] : items_) {
      if (item.is_mirror && !present.contains(id)) changed.insert(id);
    }
    is_target_stale_ = false;
    return absl::OkStatus();
  }

  absl::StatusOr<ImportItems> ReadTarget(const ImportIds* ids) override {
    if (ids != nullptr) return ReadEach(*ids);
    CatalogCopy all(context_.target, false);
    RETURN_IF_ERROR(all.Update().status());
    return all.MakeItems(false, context_);
  }

  absl::StatusOr<std::optional<ImportItem>> ReadOne(const std::string& id) override {
    const std::string name = EncodePathPart(id);
    ASSIGN_OR_RETURN(const json node,
                     ReadWhole(context_.target, "catalog/node/" + name, json::value_t::object));
    if (!FieldOf(node, "Node").is_object()) return std::nullopt;
    ASSIGN_OR_RETURN(const json checks, ReadList(context_.target, "health/node/" + name));
    NodeParts parts;
    parts.listed = node["Node"];
    for (const json& service : FieldOf(node, "Services")) parts.AddService(service);
    for (const json& check : checks) parts.AddCheck(check);
    return MakeNodeItem(std::move(parts), false, context_);
  }

  bool MayBeHalfWritten(const ImportPair& pair) const override {
    if (pair.wanted == nullptr || pair.existing == nullptr || pair.wanted->skip != nullptr ||
        pair.existing->skip != nullptr)
      return false;
    return HasNothingElse(json::parse(pair.existing->content), json::parse(pair.wanted->content),
                          json());
  }

  absl::Status Check(const ImportPair& pair) const override {
    if (!context_.is_target_pharos) return absl::OkStatus();
    for (const json& body : Registrations(json::parse(pair.wanted->content), json())) {
      ASSIGN_OR_RETURN(const catalog::v1::Command command,
                       http::ParseCatalogRegister(body.dump(), "dc"));
      RETURN_IF_ERROR(registry::Catalog("dc").Apply(2, command));
    }
    return absl::OkStatus();
  }

  absl::Status Write(const ImportPair& pair, ImportRecord& record) override {
    const json before = pair.existing == nullptr ? json() : json::parse(pair.existing->content);
    if (pair.wanted == nullptr) return Deregister(before, json::object());
    const json wanted = json::parse(pair.wanted->content);
    absl::Status written = Register(wanted, before);
    ASSIGN_OR_RETURN(const std::optional<ImportItem> now, ReadOne(pair.id));
    record.version = now ? now->version : 0;
    // What a program has registered meanwhile is not ours.
    if (now && (now->skip != nullptr || !HasNothingElse(json::parse(now->content), wanted, before)))
      record.version = 1;
    record.pending_digest = 0;
    return written;
  }

 private:
  absl::Status Deregister(const json& node, json what) const {
    what["Node"] = TextField(node, "Node");
    return context_.target.Put("catalog/deregister", {}, what.dump());
  }

  absl::Status Register(const json& node, const json& before) const {
    absl::Status status;
    // One service that is refused does not keep the others from being copied.
    for (const json& body : Registrations(node, before)) {
      status.Update(context_.target.Put("catalog/register", {}, body.dump()));
      if (absl::IsUnavailable(status) || (!status.ok() && !body.contains("Service"))) return status;
    }
    for (const auto& [list, field] :
         {std::pair("Services", "ServiceID"), std::pair("Checks", "CheckID")}) {
      for (const auto& [id, record] : FieldOf(before, list).items()) {
        if (!FieldOf(node, list).contains(id)) RETURN_IF_ERROR(Deregister(node, {{field, id}}));
      }
    }
    return status;
  }

  const ImportContext& context_;
  CatalogCopy catalog_;
  ImportItems items_;
  ListWatch target_watch_;
  bool is_target_stale_ = false;
};

}  // namespace

void AddNodeKind(const ImportContext& context, ImportKinds& kinds) {
  kinds.push_back(std::make_unique<NodeKind>(context));
}

}  // namespace pharos::agent
