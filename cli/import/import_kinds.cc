#include "cli/import/import_kinds.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "base/url.h"
#include "cli/client/key_client.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr char kAgentCheck[] = "serfHealth";
// Under its own ID, the leader would remove the node, as gossip does not know it.
constexpr char kCopiedAgentCheck[] = "imported-serfHealth";
constexpr absl::Duration kTokenLifeMin = absl::Seconds(70);  // The target requires a minute.
constexpr std::string_view kBuiltInIds = "00000000-0000-0000-0000-";

absl::StatusOr<json> ReadConsistent(const ApiClient& client, const std::string& path) {
  return client.GetJson(path, {{"consistent", ""}});
}

json FieldOf(const json& object, const char* name) {
  return object.contains(name) ? object[name] : json();
}

std::string TextField(const json& object, const char* name) {
  const json field = FieldOf(object, name);
  return field.is_string() ? field.get<std::string>() : "";
}

// Versions differ in which unset fields they write. Users' metadata stays as it is.
json WithoutUnset(const json& value) {
  if (!value.is_object()) return value;
  json rest = json::object();
  for (const auto& [name, given] : value.items()) {
    json field = name.ends_with("Meta") ? given : WithoutUnset(given);
    const bool is_unset = field.empty() ||
                          (field.is_string() && field.get<std::string>().empty()) ||
                          field == false || field == "0s" || (field == 0 && name != "Warning");
    if (!is_unset && name != "CreateIndex" && name != "ModifyIndex") rest[name] = std::move(field);
  }
  return rest;
}

json Pick(const json& object, std::initializer_list<const char*> names) {
  json picked;
  for (const char* name : names) picked[name] = FieldOf(object, name);
  return WithoutUnset(picked);
}

template <absl::Status (*Write)(const ApiClient&, const ImportChange&)>
void WriteEach(const ApiClient& client, std::span<const ImportChange> changes,
               const ImportReport& report) {
  for (const ImportChange& change : changes) {
    if (!report(change, Write(client, change))) return;
  }
}

// Keys. The content is the flags, a space and the value.

absl::StatusOr<ImportItems> ReadKeyItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(KeyList list,
                   ReadKeys(side.client, side.key_prefix, {{"recurse", ""}, {"consistent", ""}}));
  ImportItems items;
  for (KeyEntry& entry : list.entries) {
    items.emplace_hint(
        items.end(), std::move(entry.key),
        ImportItem{.content = absl::StrCat(entry.flags, " ", std::exchange(entry.value, {})),
                   .keep = entry.session.empty() ? "" : "a session holds it"});
  }
  return items;
}

void WriteKeyItems(const ApiClient& client, std::span<const ImportChange> changes,
                   const ImportReport& report) {
  std::vector<KeyEntry> entries;
  std::vector<const ImportChange*> origins;
  for (const ImportChange& change : changes) {
    if (change.wanted == nullptr) {
      if (!report(change, ChangeKey(client, "DELETE", *change.name, {}).status())) return;
      continue;
    }
    const std::string& content = change.wanted->content;
    entries.push_back({.key = *change.name,
                       .value = content.substr(content.find(' ') + 1),
                       .flags = std::stoull(content.substr(0, content.find(' ')))});
    origins.push_back(&change);
  }
  WriteKeys(client, entries, [&](const KeyEntry& entry, const absl::Status& status) {
    return report(*origins[static_cast<size_t>(&entry - entries.data())], status);
  });
}

// Prepared queries, policies, roles and tokens.

absl::Status WriteObject(const ApiClient& client, const ImportChange& change,
                         const std::string& path, std::string_view create) {
  if (change.existing == nullptr)
    return client.Send(create, path, {}, change.wanted->content).status();
  const std::string own = path + "/" + EncodePathPart(change.existing->id);
  if (change.wanted == nullptr) return client.Send("DELETE", own).status();
  return client.Put(own, {}, change.wanted->content);
}

absl::StatusOr<ImportItems> ReadQueryItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(const json list, ReadConsistent(side.client, "query"));
  ImportItems items;
  for (const json& query : list) {
    const json content = Pick(query, {"Name", "Token", "Template", "Service", "DNS"});
    ImportItem item{content.dump(), TextField(query, "ID")};
    std::string name = TextField(query, "Name");
    if (name.empty() && !content.contains("Template")) {
      name = item.id;
      item.keep = "it has no name, and its ID cannot be kept";
    }
    if (!TextField(query, "Session").empty()) item.keep = "it ends with a session";
    if (TextField(query, "Token") == "<hidden>") item.keep = "reading its token needs acl:write";
    items.emplace(std::move(name), std::move(item));
  }
  return items;
}

absl::Status WriteQueryItem(const ApiClient& client, const ImportChange& change) {
  return WriteObject(client, change, "query", "POST");
}

// Policies and roles get new IDs, so links go by name.
json PickWithLinks(const json& object, std::initializer_list<const char*> names) {
  json picked = Pick(object, names);
  for (const char* kind : {"Policies", "Roles"}) {
    for (const json& link : FieldOf(object, kind)) picked[kind].push_back(Pick(link, {"Name"}));
  }
  for (const char* kind : {"ServiceIdentities", "NodeIdentities", "TemplatedPolicies"}) {
    for (const json& identity : FieldOf(object, kind))
      picked[kind].push_back(WithoutUnset(identity));
  }
  return picked;
}

absl::StatusOr<ImportItems> ReadPolicyItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(const json list, ReadConsistent(side.client, "acl/policies"));
  ImportItems items;
  for (const json& listed : list) {
    const std::string id = TextField(listed, "ID");
    if (id.starts_with(kBuiltInIds)) continue;
    ASSIGN_OR_RETURN(const json policy,
                     ReadConsistent(side.client, "acl/policy/" + EncodePathPart(id)));
    items[TextField(policy, "Name")] = {
        Pick(policy, {"Name", "Description", "Rules", "Datacenters"}).dump(), id};
  }
  return items;
}

absl::Status WritePolicyItem(const ApiClient& client, const ImportChange& change) {
  return WriteObject(client, change, "acl/policy", "PUT");
}

absl::StatusOr<ImportItems> ReadRoleItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(const json list, ReadConsistent(side.client, "acl/roles"));
  ImportItems items;
  for (const json& role : list) {
    items[TextField(role, "Name")] = {PickWithLinks(role, {"Name", "Description"}).dump(),
                                      TextField(role, "ID")};
  }
  return items;
}

absl::Status WriteRoleItem(const ApiClient& client, const ImportChange& change) {
  return WriteObject(client, change, "acl/role", "PUT");
}

absl::StatusOr<ImportItems> ReadTokenItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(const json list, ReadConsistent(side.client, "acl/tokens"));
  ImportItems items;
  for (json token : list) {
    const std::string id = TextField(token, "AccessorID");
    std::string keep;
    if (FieldOf(token, "Legacy") == true) keep = "it is a legacy token; upgrade it first";
    if (!TextField(token, "AuthMethod").empty()) keep = "it comes from a login";
    // Older versions do not list secrets.
    if (keep.empty() && !token.contains("SecretID")) {
      ASSIGN_OR_RETURN(token, ReadConsistent(side.client, "acl/token/" + EncodePathPart(id)));
    }
    const std::string secret = TextField(token, "SecretID");
    if (secret == "<hidden>") keep = "reading its secret needs acl:write";
    json content = PickWithLinks(token, {"AccessorID", "SecretID", "Description", "Local"});
    absl::Time expires;
    if (absl::ParseTime(absl::RFC3339_full, TextField(token, "ExpirationTime"), &expires,
                        nullptr)) {
      content["ExpirationTime"] = absl::FormatTime(absl::RFC3339_sec, expires, absl::UTCTimeZone());
      if (expires < WallTime::Now().date() + kTokenLifeMin) keep = "it is about to expire";
    }
    items[id] = {content.dump(), id, keep};
  }
  return items;
}

absl::Status WriteTokenItem(const ApiClient& client, const ImportChange& change) {
  absl::Status written = WriteObject(client, change, "acl/token", "PUT");
  if (written.ok() || change.existing != nullptr) return written;
  // Both clusters may have been configured with one secret, such as the management token's.
  ApiOptions as_token = client.options();
  as_token.token = TextField(json::parse(change.wanted->content), "SecretID");
  const bool exists = ApiClient(as_token).Get("acl/token/self").ok();
  return exists ? absl::AlreadyExistsError("the target has a token with its secret") : written;
}

absl::StatusOr<ImportItems> ReadAuthMethodItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(const json list, ReadConsistent(side.client, "acl/auth-methods"));
  ImportItems items;
  for (const json& listed : list) {
    const std::string name = TextField(listed, "Name"), type = TextField(listed, "Type");
    ASSIGN_OR_RETURN(const json method,
                     ReadConsistent(side.client, "acl/auth-method/" + EncodePathPart(name)));
    json content = Pick(
        method, {"Name", "Type", "DisplayName", "Description", "MaxTokenTTL", "TokenLocality"});
    content["Config"] = FieldOf(method, "Config");
    const bool is_supported = type == "jwt" || type == "kubernetes";
    items[name] = {content.dump(), name, is_supported ? "" : "its type is not supported"};
  }
  return items;
}

absl::Status WriteAuthMethodItem(const ApiClient& client, const ImportChange& change) {
  return WriteObject(client, change, "acl/auth-method", "PUT");
}

// Rules get new IDs and have no names, so they are known by what they do.
absl::StatusOr<ImportItems> ReadBindingRuleItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(const json list, ReadConsistent(side.client, "acl/binding-rules"));
  ImportItems items;
  for (const json& rule : list) {
    json content = Pick(rule, {"AuthMethod", "Selector", "BindType", "BindName", "BindVars"});
    const std::string name = content.dump();
    content.update(Pick(rule, {"Description"}));
    items[name] = {content.dump(), TextField(rule, "ID")};
  }
  return items;
}

absl::Status WriteBindingRuleItem(const ApiClient& client, const ImportChange& change) {
  return WriteObject(client, change, "acl/binding-rule", "PUT");
}

// Nodes. The content has the node's fields, and its Services and Checks by ID.

absl::Status AddServices(const ApiClient& client, const std::string& name, json& node) {
  ASSIGN_OR_RETURN(const json full, ReadConsistent(client, "catalog/node/" + EncodePathPart(name)));
  for (const json& service : FieldOf(full, "Services")) {
    // The other cluster's servers are not this one's.
    if (TextField(service, "Service") == "consul") continue;
    node["Services"][TextField(service, "ID")] = WithoutUnset(service);
  }
  return absl::OkStatus();
}

absl::StatusOr<ImportItems> ReadNodeItems(const ImportSide& side) {
  ASSIGN_OR_RETURN(const json nodes, ReadConsistent(side.client, "catalog/nodes"));
  ASSIGN_OR_RETURN(const json checks, ReadConsistent(side.client, "health/state/any"));
  std::map<std::string, json> checks_of;
  for (const json& check : checks) {
    checks_of[TextField(check, "Node")][TextField(check, "CheckID")] =
        Pick(check, {"CheckID", "Name", "Status", "Notes", "ServiceID", "Definition"});
  }
  ImportItems items;
  for (const json& listed : nodes) {
    const std::string name = TextField(listed, "Node");
    json& own_checks = checks_of[name];
    // Without its ID, which would keep an agent from taking the name over.
    json node = Pick(listed, {"Node", "Address", "TaggedAddresses"});
    if (!FieldOf(listed, "Meta").empty()) node["NodeMeta"] = listed["Meta"];
    ImportItem& item = items[name];
    item.is_mirrored = own_checks.contains(kAgentCheck);
    if (item.is_mirrored) {
      if (!side.takes_agent_nodes) item.keep = "it runs an agent";
    } else if (own_checks.contains(kCopiedAgentCheck)) {
      if (side.is_source) item.keep = "it is itself a copy";  // Imports may run both ways at once.
    } else if (!side.takes_external_nodes) {
      item.keep = "it is an external node";
    }
    if (!item.keep.empty()) continue;
    if (item.is_mirrored) {
      own_checks[kCopiedAgentCheck] = own_checks[kAgentCheck];
      own_checks[kCopiedAgentCheck]["CheckID"] = kCopiedAgentCheck;
      own_checks.erase(kAgentCheck);
    }
    node["Checks"] = own_checks;
    RETURN_IF_ERROR(AddServices(side.client, name, node));
    item.content = node.dump();
  }
  return items;
}

absl::Status WriteNodeItem(const ApiClient& client, const ImportChange& change) {
  const auto deregister = [&](json what) {
    what["Node"] = *change.name;
    return client.Put("catalog/deregister", {}, what.dump());
  };
  if (change.wanted == nullptr) return deregister(json::object());
  json node = json::parse(change.wanted->content);
  const json before = change.existing == nullptr ? json() : json::parse(change.existing->content);
  const json services = FieldOf(node, "Services"), checks = FieldOf(node, "Checks");
  node.erase("Services");
  // A service arrives with its checks, so that it never looks healthy by mistake.
  const auto register_with_checks = [&](const std::string& service_id) {
    node["Checks"] = json::array();
    for (const json& check : checks) {
      if (TextField(check, "ServiceID") == service_id) node["Checks"].push_back(check);
    }
    return client.Put("catalog/register", {}, node.dump());
  };
  RETURN_IF_ERROR(register_with_checks(""));
  for (const auto& [id, service] : services.items()) {
    node["Service"] = service;
    RETURN_IF_ERROR(register_with_checks(id));
  }
  for (const json& service : FieldOf(before, "Services")) {
    const std::string id = TextField(service, "ID");
    if (!services.contains(id)) RETURN_IF_ERROR(deregister({{"ServiceID", id}}));
  }
  for (const json& check : FieldOf(before, "Checks")) {
    const std::string id = TextField(check, "CheckID");
    if (!checks.contains(id)) RETURN_IF_ERROR(deregister({{"CheckID", id}}));
  }
  return absl::OkStatus();
}

}  // namespace

std::vector<ImportKind> ImportKinds() {
  return {
      {"acl", "policy", "policies", {"acl/policies"}, ReadPolicyItems, WriteEach<WritePolicyItem>},
      {"acl", "role", "roles", {"acl/roles"}, ReadRoleItems, WriteEach<WriteRoleItem>},
      {"acl", "token", "tokens", {"acl/tokens"}, ReadTokenItems, WriteEach<WriteTokenItem>},
      {"acl",
       "auth method",
       "auth methods",
       {"acl/auth-methods"},
       ReadAuthMethodItems,
       WriteEach<WriteAuthMethodItem>},
      {"acl",
       "binding rule",
       "binding rules",
       {"acl/binding-rules"},
       ReadBindingRuleItems,
       WriteEach<WriteBindingRuleItem>},
      {"services",
       "node",
       "nodes",
       {"catalog/nodes", "catalog/services", "health/state/any"},
       ReadNodeItems,
       WriteEach<WriteNodeItem>},
      {"queries", "query", "queries", {"query"}, ReadQueryItems, WriteEach<WriteQueryItem>},
      // A missing key has the index of the last change to any.
      {"keys", "key", "keys", {"kv/_pharos-import/missing"}, ReadKeyItems, WriteKeyItems}};
}

std::vector<std::string> ListNotImported(const ApiClient& source) {
  std::vector<std::pair<std::string, std::string>> lists = {
      {"session/list", "sessions"}, {"connect/intentions", "intentions"}, {"peerings", "peerings"}};
  for (const std::string kind :
       {"ingress-gateway", "proxy-defaults", "service-defaults", "service-resolver",
        "service-router", "service-splitter", "terminating-gateway"}) {
    lists.emplace_back("config/" + kind, kind + " configuration entries");
  }
  std::vector<std::string> lines;
  for (const auto& [path, what] : lists) {
    const absl::StatusOr<ApiReply> reply = source.Ask("GET", path);
    if (!reply.ok() || reply->status == 403) {
      lines.push_back(what + ": unknown, as they cannot be read");
    } else if (reply->status == 200) {  // Otherwise that cluster lacks the feature.
      const json list = json::parse(reply->body, nullptr, false);
      if (list.is_array() && !list.empty()) lines.push_back(absl::StrCat(what, ": ", list.size()));
    }
  }
  return lines;
}

}  // namespace pharos::agent
