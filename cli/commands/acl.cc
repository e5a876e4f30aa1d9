// `pharos acl`: tokens, and the policies and roles that say what they allow.

#include <algorithm>
#include <nlohmann/json.hpp>
#include <ostream>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "cli/client/acl_update.h"
#include "cli/client/api_command.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kRulesOctetsMax = size_t{1} << 20;

// The objects there are: where the API has them, and what names one.
struct AclKind {
  const char* word;     // `token`
  const char* list;     // `acl/tokens`
  const char* id_name;  // Of the member that is its id.
};
constexpr AclKind kToken = {"token", "acl/tokens", "AccessorID"};
constexpr AclKind kPolicy = {"policy", "acl/policies", "ID"};
constexpr AclKind kRole = {"role", "acl/roles", "ID"};

std::string PathOf(const AclKind& kind, const std::string& id = "") {
  return absl::StrFormat("acl/%s%s%s", kind.word, id.empty() ? "" : "/", id);
}

// Empty if there is none. Names may differ only in case.
absl::StatusOr<std::string> FindIdInAnyCase(const json& all, const AclKind& kind,
                                            const std::string& name) {
  std::string found;
  for (const json& each : all) {
    if (!absl::EqualsIgnoreCase(each.value("Name", ""), name)) continue;
    if (!found.empty()) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "more than one %s is named \"%s\" in another letter case; expected the exact name",
          kind.word, name));
    }
    found = each.value(kind.id_name, "");
  }
  return found;
}

// The whole id that a beginning of it, or a name, stands for.
absl::StatusOr<std::string> FindId(const ApiClient& client, const AclKind& kind,
                                   const std::string& id, const std::string& name) {
  if (id.empty() && name.empty()) {
    return absl::InvalidArgumentError(absl::StrFormat("no %s specified; expected -id%s", kind.word,
                                                      &kind == &kToken ? "" : " or -name"));
  }
  if (&kind == &kToken && id == acl::kAnonymousSecret) return std::string(acl::kAnonymousTokenId);
  ASSIGN_OR_RETURN(const json all, client.GetJson(kind.list));
  std::string found;
  for (const json& each : all) {
    const std::string its = each.value(kind.id_name, "");
    const bool fits =
        each.value("Name", "") == (id.empty() ? name : id) || (!id.empty() && its.starts_with(id));
    if (!fits) continue;
    if (!found.empty()) {
      return absl::InvalidArgumentError(
          absl::StrFormat("more than one %s has an ID starting with \"%s\"", kind.word, id));
    }
    found = its;
  }
  if (found.empty() && id.empty()) {
    ASSIGN_OR_RETURN(found, FindIdInAnyCase(all, kind, name));
  }
  if (found.empty()) {
    return absl::NotFoundError(
        absl::StrFormat("%s \"%s\" not found", kind.word, id.empty() ? name : id));
  }
  return found;
}

absl::StatusOr<std::string> FindId(const ApiClient& client, const AclKind& kind,
                                   const ParsedFlags& parsed) {
  return FindId(client, kind, std::string(parsed.Last("accessor-id", parsed.Last("id"))),
                std::string(parsed.Last("name")));
}

// Text ----------------------------------------------------------------------------------------

void PrintLinks(const char* title, const json& object, const char* key, std::ostream& out) {
  const json links = object.value(key, json::array());
  if (links.empty()) return;
  out << title << ":\n";
  for (const json& link : links) {
    PrintLine(out, "   ", link.value("ID", ""), " - ", link.value("Name", ""));
  }
}

void PrintGrants(const json& object, std::ostream& out) {
  PrintLinks("Policies", object, "Policies", out);
  PrintLinks("Roles", object, "Roles", out);
  const json services = object.value("ServiceIdentities", json::array());
  if (!services.empty()) out << "Service Identities:\n";
  for (const json& each : services) {
    const auto datacenters = each.value("Datacenters", std::vector<std::string>());
    PrintLine(out, "   ", each.value("ServiceName", ""),
              " (Datacenters: ", datacenters.empty() ? "all" : absl::StrJoin(datacenters, ", "),
              ")");
  }
  const json nodes = object.value("NodeIdentities", json::array());
  if (!nodes.empty()) out << "Node Identities:\n";
  for (const json& each : nodes) {
    PrintLine(out, "   ", each.value("NodeName", ""),
              " (Datacenter: ", each.value("Datacenter", ""), ")");
  }
  const json templated = object.value("TemplatedPolicies", json::array());
  if (!templated.empty()) out << "Templated Policies:\n";
  for (const json& each : templated) {
    const json variables = each.value("TemplateVariables", json::object());
    const std::string name = variables.value("name", "");
    PrintLine(out, "   ", each.value("TemplateName", ""), name.empty() ? "" : " for " + name);
  }
}

void PrintToken(const json& token, std::ostream& out) {
  out << "AccessorID:       " << token.value("AccessorID", "") << "\n";
  if (token.contains("SecretID"))
    out << "SecretID:         " << token.value("SecretID", "") << "\n";
  PrintLine(out, "Description:      ", token.value("Description", ""));
  out << "Local:            " << (token.value("Local", false) ? "true" : "false") << "\n"
      << "Create Time:      " << token.value("CreateTime", "") << "\n";
  if (token.contains("AuthMethod")) {
    PrintLine(out, "Auth Method:      ", token.value("AuthMethod", ""));
  }
  if (token.contains("ExpirationTime")) {
    out << "Expiration Time:  " << token.value("ExpirationTime", "") << "\n";
  }
  PrintGrants(token, out);
}

void PrintPolicy(const json& policy, std::ostream& out) {
  PrintLine(out, "ID:           ", policy.value("ID", ""));
  PrintLine(out, "Name:         ", policy.value("Name", ""));
  PrintLine(out, "Description:  ", policy.value("Description", ""));
  PrintLine(out, "Datacenters:  ",
            absl::StrJoin(policy.value("Datacenters", std::vector<std::string>()), ", "));
  if (policy.contains("Rules")) out << "Rules:\n" << policy.value("Rules", "") << "\n";
}

void PrintRole(const json& role, std::ostream& out) {
  PrintLine(out, "ID:           ", role.value("ID", ""));
  PrintLine(out, "Name:         ", role.value("Name", ""));
  PrintLine(out, "Description:  ", role.value("Description", ""));
  PrintGrants(role, out);
}

void Print(const AclKind& kind, const json& object, const ParsedFlags& parsed, std::ostream& out) {
  (&kind == &kToken ? PrintToken : &kind == &kPolicy ? PrintPolicy : PrintRole)(object, out);
  if (parsed.Has("meta")) {
    out << "Hash:         " << object.value("Hash", "") << "\n"
        << "Create Index: " << object.value("CreateIndex", uint64_t{0}) << "\n"
        << "Modify Index: " << object.value("ModifyIndex", uint64_t{0}) << "\n";
  }
  for (const json& role : object.value("ExpandedRoles", json::array()))
    PrintRole(role, out << "\nRole\n");
  for (const json& policy : object.value("ExpandedPolicies", json::array()))
    PrintPolicy(policy, out << "\nPolicy\n");
}

absl::StatusOr<int> Show(const AclKind& kind, const json& answer, const ParsedFlags& parsed,
                         std::ostream& out) {
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  if (as_json) {
    Verbatim(out) << answer.dump(4) << "\n";
  } else if (answer.is_array()) {
    const char* between = "";
    for (const json& each : answer) {
      out << std::exchange(between, "\n");
      Print(kind, each, parsed, out);
    }
  } else {
    Print(kind, answer, parsed, out);
  }
  return kExitOk;
}

// Options --------------------------------------------------------------------------------------

constexpr Flag kId = {"id", "id", "ID, or a unique prefix of it."};
constexpr Flag kAccessorId = {"accessor-id", "id", "Alias for -id."};
constexpr Flag kAclMeta = {"meta", "", "Also show the hash and Raft indexes."};
constexpr Flag kNameFlag = {"name", "name", "Name of the policy or role."};
constexpr Flag kDescription = {"description", "text", "Free-form description."};
constexpr Flag kGrantFlags[] = {
    {"policy-id", "id", "ID of a policy to attach. Repeatable."},
    {"policy-name", "name", "Name of a policy to attach. Repeatable."},
    {"service-identity", "service[:dc1,dc2]",
     "Allow registering this service and discovering all others. Repeatable."},
    {"node-identity", "node:datacenter",
     "Grant the permissions that this node's agent needs. Repeatable."},
    {"templated-policy", "name",
     "Templated policy to attach, such as builtin/service or builtin/dns."},
    {"var", "name:value", "Variable for the templated policy, such as name:web."},
};
constexpr Flag kRoleFlags[] = {
    {"role-id", "id", "ID of a role to attach. Repeatable."},
    {"role-name", "name", "Name of a role to attach. Repeatable."},
};

std::vector<Flag> With(std::vector<Flag> flags, std::span<const Flag> more) {
  flags.insert(flags.end(), more.begin(), more.end());
  return flags;
}

std::vector<std::string> All(const ParsedFlags& parsed, std::string_view name) {
  std::vector<std::string> values;
  for (const auto& [flag, value] : parsed.values) {
    if (flag == name || flag == "append-" + std::string(name)) values.push_back(value);
  }
  return values;
}

absl::Status AddGrants(const ApiClient& client, const ParsedFlags& parsed, json& object) {
  for (const auto& [kind, list] : {std::pair(&kPolicy, "Policies"), std::pair(&kRole, "Roles")}) {
    for (const std::string& given : All(parsed, std::string(kind->word) + "-id")) {
      ASSIGN_OR_RETURN(const std::string id, FindId(client, *kind, given, ""));
      object[list].push_back({{"ID", id}});
    }
    for (const std::string& name : All(parsed, std::string(kind->word) + "-name")) {
      object[list].push_back({{"Name", name}});
    }
  }
  for (const std::string& name : All(parsed, "templated-policy")) {
    json policy = {{"TemplateName", name}};
    for (const std::string& value : All(parsed, "var")) {
      const std::pair<std::string, std::string> parts =
          absl::StrSplit(value, absl::MaxSplits(':', 1));
      policy["TemplateVariables"][parts.first] = parts.second;
    }
    object["TemplatedPolicies"].push_back(std::move(policy));
  }
  for (const std::string& value : All(parsed, "service-identity")) {
    const std::vector<std::string> parts = absl::StrSplit(value, absl::MaxSplits(':', 1));
    json identity = {{"ServiceName", parts[0]}};
    if (parts.size() > 1) {
      identity["Datacenters"] = std::vector<std::string>(absl::StrSplit(parts[1], ','));
    }
    object["ServiceIdentities"].push_back(std::move(identity));
  }
  for (const std::string& value : All(parsed, "node-identity")) {
    const std::vector<std::string> parts = absl::StrSplit(value, absl::MaxSplits(':', 1));
    if (parts.size() < 2) {
      return BadFlag("node-identity", value, "NODE:DATACENTER");
    }
    object["NodeIdentities"].push_back({{"NodeName", parts[0]}, {"Datacenter", parts[1]}});
  }
  return absl::OkStatus();
}

void AddText(const ParsedFlags& parsed, std::string_view flag, const char* member, json& object) {
  const std::vector<std::string> values = All(parsed, flag);
  if (!values.empty()) object[member] = values.back();
}

// `-` is standard input.
absl::StatusOr<std::string> ReadAclInput(const std::string& path) {
  return path == "-" ? ReadStandardInputText() : ReadTextFile(path, kRulesOctetsMax);
}

// Rules stand in the option itself, in a file (`@FILE`), or on standard input (`-`).
absl::Status AddRules(const ParsedFlags& parsed, json& policy) {
  const std::vector<std::string> values = All(parsed, "rules");
  if (values.empty()) return absl::OkStatus();
  std::string rules = values.back();
  if (rules == "-" || rules.starts_with('@')) {
    ASSIGN_OR_RETURN(rules, ReadAclInput(rules == "-" ? rules : rules.substr(1)));
  }
  policy["Rules"] = std::move(rules);
  return absl::OkStatus();
}

absl::Status AddMembers(const ApiClient& client, const AclKind& kind, const ParsedFlags& parsed,
                        json& object) {
  AddText(parsed, "name", "Name", object);
  AddText(parsed, "description", "Description", object);
  AddText(parsed, "accessor", "AccessorID", object);
  AddText(parsed, "secret", "SecretID", object);
  AddText(parsed, "expires-ttl", "ExpirationTTL", object);
  if (parsed.Has("local")) object["Local"] = true;
  if (&kind != &kPolicy) return AddGrants(client, parsed, object);
  const std::vector<std::string> datacenters = All(parsed, "valid-datacenter");
  if (!datacenters.empty()) object["Datacenters"] = datacenters;
  return AddRules(parsed, object);
}

// Commands -------------------------------------------------------------------------------------

Runner List(const AclKind& kind) {
  return ApiCommand(absl::StrFormat("Usage: pharos acl %s list [options]", kind.word),
                    {kFormatFlag, kAclMeta}, "Error listing",
                    [&kind](const ApiClient& client, const ParsedFlags& parsed,
                            std::ostream& out) -> absl::StatusOr<int> {
                      ASSIGN_OR_RETURN(const json all, client.GetJson(kind.list));
                      return Show(kind, all, parsed, out);
                    });
}

Runner Read(const AclKind& kind) {
  std::vector<Flag> flags = {kFormatFlag, kAclMeta, kId};
  flags.push_back(&kind == &kToken ? kAccessorId : kNameFlag);
  if (&kind == &kToken) {
    flags.push_back({"self", "", "Show the token used for this request."});
    flags.push_back({"expanded", "", "With -id, also show the token's roles and policy rules."});
  }
  return ApiCommand(absl::StrFormat("Usage: pharos acl %s read [options]", kind.word), flags,
                    "Error reading",
                    [&kind](const ApiClient& client, const ParsedFlags& parsed,
                            std::ostream& out) -> absl::StatusOr<int> {
                      std::string id = "self";
                      if (!parsed.Has("self")) {
                        ASSIGN_OR_RETURN(id, FindId(client, kind, parsed));
                      }
                      QueryPairs query;
                      if (parsed.Has("expanded")) query.emplace_back("expanded", "true");
                      ASSIGN_OR_RETURN(const json one, client.GetJson(PathOf(kind, id), query));
                      return Show(kind, one, parsed, out);
                    });
}

// With -replace, the ID of the object that `create` replaces. Empty if it creates a new one.
absl::StatusOr<std::string> IdToReplace(const ApiClient& client, const AclKind& kind,
                                        const ParsedFlags& parsed) {
  if (!parsed.Has("replace")) return std::string();
  const std::string accessor(parsed.Last("accessor"));
  const std::string name(parsed.Last("name"));
  if (accessor.empty() && name.empty()) {
    return absl::InvalidArgumentError(&kind == &kToken ? "-replace needs -accessor"
                                                       : "-replace needs -name");
  }
  absl::StatusOr<std::string> id = FindId(client, kind, accessor, name);
  if (absl::IsNotFound(id.status())) return std::string();
  return id;
}

Runner Create(const AclKind& kind, std::vector<Flag> flags) {
  flags.push_back({"replace", "", "Replace the one with this name or accessor ID, if it exists."});
  flags.push_back({"quiet", "", "Print nothing on success."});
  return ApiCommand(absl::StrFormat("Usage: pharos acl %s create [options]", kind.word),
                    std::move(flags), "Failed to create",
                    [&kind](const ApiClient& client, const ParsedFlags& parsed,
                            std::ostream& out) -> absl::StatusOr<int> {
                      json object = json::object();
                      RETURN_IF_ERROR(AddMembers(client, kind, parsed, object));
                      ASSIGN_OR_RETURN(const std::string id, IdToReplace(client, kind, parsed));
                      if (!id.empty()) object.emplace(kind.id_name, id);
                      ASSIGN_OR_RETURN(const json made,
                                       client.SendJson("PUT", PathOf(kind, id), object));
                      if (parsed.Has("quiet")) return kExitOk;
                      return Show(kind, made, parsed, out);
                    });
}

// As in Consul: links are added to those of a role, and replace those of a token unless an option
// says otherwise.
void KeepLinks(const AclKind& kind, const ParsedFlags& parsed, const json& before, json& given) {
  constexpr struct {
    const char *list, *merge, *append;
  } kLists[] = {{"Policies", "merge-policies", "append-policy"},
                {"Roles", "merge-roles", "append-role"},
                {"ServiceIdentities", "merge-service-identities", "append-service"},
                {"NodeIdentities", "merge-node-identities", "append-node"},
                {"TemplatedPolicies", "", "append-templated"}};
  for (const auto& each : kLists) {
    const bool keeps = &kind == &kRole || parsed.Has(each.merge) ||
                       std::ranges::any_of(parsed.values, [&each](const auto& flag) {
                         return flag.first.starts_with(each.append);
                       });
    if (!keeps || !given.contains(each.list)) continue;
    json& links = given[each.list];
    for (const json& link : before.value(each.list, json::array())) {
      if (std::find(links.begin(), links.end(), link) == links.end()) links.push_back(link);
    }
  }
}

// Members that no option names stay as they are, unless -no-merge discards them.
absl::StatusOr<json> SaveUpdate(const ApiClient& client, const AclKind& kind,
                                const ParsedFlags& parsed) {
  ASSIGN_OR_RETURN(const std::string id, FindId(client, kind, parsed));
  const std::string path = PathOf(kind, id);
  json given = json::object();
  RETURN_IF_ERROR(AddMembers(client, kind, parsed, given));
  if (parsed.Has("no-merge")) {
    ASSIGN_OR_RETURN(const json stored, client.GetJson(path));
    given.emplace("Name", stored.value("Name", ""));
    return client.SendJson("PUT", path, given);
  }
  return UpdateAclObject(client, path, [&](json& object) {
    json members = given;
    KeepLinks(kind, parsed, object, members);
    object.update(members);
    object.erase("ExpirationTime");  // Which cannot be changed.
  });
}

Runner Update(const AclKind& kind, std::vector<Flag> flags) {
  return ApiCommand(absl::StrFormat("Usage: pharos acl %s update -id ID [options]", kind.word),
                    std::move(flags), "Error updating",
                    [&kind](const ApiClient& client, const ParsedFlags& parsed,
                            std::ostream& out) -> absl::StatusOr<int> {
                      ASSIGN_OR_RETURN(const json made, SaveUpdate(client, kind, parsed));
                      return Show(kind, made, parsed, out);
                    });
}

Runner Delete(const AclKind& kind) {
  std::vector<Flag> flags = {kId};
  flags.push_back(&kind == &kToken ? kAccessorId : kNameFlag);
  return ApiCommand(absl::StrFormat("Usage: pharos acl %s delete [options]", kind.word), flags,
                    "Error deleting",
                    [&kind](const ApiClient& client, const ParsedFlags& parsed,
                            std::ostream& out) -> absl::StatusOr<int> {
                      ASSIGN_OR_RETURN(const std::string id, FindId(client, kind, parsed));
                      RETURN_IF_ERROR(client.Send("DELETE", PathOf(kind, id)).status());
                      out << absl::StrFormat("Deleted %s \"%s\"\n", kind.word, id);
                      return kExitOk;
                    });
}

std::vector<Flag> TokenFlags(std::vector<Flag> own) {
  return With(With(With({kFormatFlag, kAclMeta, kDescription}, kGrantFlags), kRoleFlags), own);
}

constexpr Flag kPolicyFlags[] = {
    kNameFlag,
    kDescription,
    {"rules", "text|@file|-", "Policy rules, in HCL or JSON."},
    {"valid-datacenter", "name",
     "Datacenter in which the policy applies. Repeatable. Default: all."},
};

constexpr Flag kMergeFlags[] = {
    {"merge-policies", "", "Add to the existing policies instead of replacing them."},
    {"merge-service-identities", "",
     "Add to the existing service identities instead of replacing them."},
    {"merge-node-identities", "", "Add to the existing node identities instead of replacing them."},
    {"merge-roles", "", "Add to the existing roles instead of replacing them."},
    {"append-policy-id", "id", "ID of a policy to add to the existing ones. Repeatable."},
    {"append-policy-name", "name", "Name of a policy to add to the existing ones. Repeatable."},
    {"append-role-id", "id", "ID of a role to add to the existing ones. Repeatable."},
    {"append-role-name", "name", "Name of a role to add to the existing ones. Repeatable."},
    {"append-service-identity", "service[:dc1,dc2]",
     "Service identity to add to the existing ones. Repeatable."},
    {"append-node-identity", "node:datacenter",
     "Node identity to add to the existing ones. Repeatable."},
    {"append-templated-policy", "name",
     "Templated policy to add to the existing ones. Repeatable."},
};
constexpr Flag kNoMerge = {"no-merge", "", "Discard all existing settings except the name."};

Runner CloneTokenCommand() {
  return ApiCommand("Usage: pharos acl token clone -id ID [options]",
                    {kFormatFlag, kAclMeta, kId, kAccessorId, kDescription}, "Error cloning token",
                    [](const ApiClient& client, const ParsedFlags& parsed,
                       std::ostream& out) -> absl::StatusOr<int> {
                      ASSIGN_OR_RETURN(const std::string id, FindId(client, kToken, parsed));
                      json body = json::object();
                      AddText(parsed, "description", "Description", body);
                      ASSIGN_OR_RETURN(const json made,
                                       client.SendJson("PUT", PathOf(kToken, id) + "/clone", body));
                      return Show(kToken, made, parsed, out);
                    });
}

Runner TokenCommands() {
  return Subcommands(
      "acl token",
      {{"clone", "Creates a token with the same permissions as another", CloneTokenCommand()},
       {"create", "Creates a token",
        Create(kToken,
               TokenFlags({{"accessor", "uuid", "Accessor ID of the token. Default: generated."},
                           {"secret", "uuid", "Secret ID of the token. Default: generated."},
                           {"expires-ttl", "duration", "Token lifetime, at least 1m."},
                           {"local", "", "Mark the token as local to this datacenter."}}))},
       {"delete", "Deletes a token", Delete(kToken)},
       {"list", "Lists tokens", List(kToken)},
       {"read", "Shows a token", Read(kToken)},
       {"update", "Updates a token",
        Update(kToken, With(TokenFlags({kId, kAccessorId}), kMergeFlags))}});
}

Runner PolicyCommands() {
  return Subcommands(
      "acl policy",
      {{"create", "Creates a policy", Create(kPolicy, With({kFormatFlag, kAclMeta}, kPolicyFlags))},
       {"delete", "Deletes a policy", Delete(kPolicy)},
       {"list", "Lists policies", List(kPolicy)},
       {"read", "Shows a policy", Read(kPolicy)},
       {"update", "Updates a policy",
        Update(kPolicy, With({kFormatFlag, kAclMeta, kId, kNoMerge}, kPolicyFlags))}});
}

Runner RoleCommands() {
  return Subcommands(
      "acl role",
      {{"create", "Creates a role",
        Create(kRole, With({kFormatFlag, kAclMeta, kNameFlag, kDescription}, kGrantFlags))},
       {"delete", "Deletes a role", Delete(kRole)},
       {"list", "Lists roles", List(kRole)},
       {"read", "Shows a role", Read(kRole)},
       {"update", "Updates a role",
        Update(kRole, With({kFormatFlag, kAclMeta, kId, kNameFlag, kDescription, kNoMerge},
                           kGrantFlags))}});
}

Runner BootstrapCommand() {
  return ApiCommand(
      "Usage: pharos acl bootstrap [options] [FILE]\n\n"
      "  Creates the initial management token. The secret is read from FILE (- for\n"
      "  standard input), or generated if FILE is omitted.",
      {kFormatFlag, kAclMeta}, "Failed ACL bootstrapping",
      [](const ApiClient& client, const ParsedFlags& parsed,
         std::ostream& out) -> absl::StatusOr<int> {
        json body;
        if (!parsed.arguments.empty()) {
          ASSIGN_OR_RETURN(const std::string secret, ReadAclInput(parsed.arguments[0]));
          body["BootstrapSecret"] = std::string(absl::StripAsciiWhitespace(secret));
        }
        ASSIGN_OR_RETURN(const json made, client.SendJson("PUT", "acl/bootstrap", body));
        return Show(kToken, made, parsed, out);
      },
      Operands::kAnywhere);
}

Runner ConfirmCommand() {
  return ApiCommand(
      "Usage: pharos acl confirm [options]\n\n"
      "  Run it in a primary datacenter that was rebuilt or rolled back. Other datacenters\n"
      "  then replace the tokens, policies and roles that they have kept with its own.",
      {}, "Failed to confirm the ACLs",
      [](const ApiClient& client, const ParsedFlags&, std::ostream& out) -> absl::StatusOr<int> {
        RETURN_IF_ERROR(client.Put("acl/replication/confirm"));
        out << "Other datacenters will accept the ACLs of the primary datacenter\n";
        return kExitOk;
      });
}

Runner SetAgentTokenCommand() {
  return ApiCommand(
      "Usage: pharos acl set-agent-token [options] TYPE TOKEN", {}, "Failed to set the token",
      [](const ApiClient& client, const ParsedFlags& parsed,
         std::ostream& out) -> absl::StatusOr<int> {
        if (parsed.arguments.size() != 2) {
          return absl::InvalidArgumentError(
              "expected a type (default, agent, dns, recovery, replication or "
              "config_file_service_registration) and a token");
        }
        std::string kind = parsed.arguments[0];
        if (kind == "recovery") kind = "agent_recovery";
        if (kind == "master") kind = "agent_master";
        RETURN_IF_ERROR(
            client.Put("agent/token/" + kind, {}, json({{"Token", parsed.arguments[1]}}).dump()));
        out << absl::StrFormat("ACL token \"%s\" set successfully\n", parsed.arguments[0]);
        return kExitOk;
      },
      Operands::kAnywhere);
}

}  // namespace

int RunAcl(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "acl",
      {{"auth-method", "Manages auth methods, with which workloads log in", RunAuthMethods},
       {"binding-rule", "Manages the rules that say what a login gets", RunBindingRules},
       {"bootstrap", "Creates the initial management token", BootstrapCommand()},
       {"confirm", "Makes other datacenters accept a rebuilt primary's ACLs", ConfirmCommand()},
       {"policy", "Manages ACL policies", PolicyCommands()},
       {"role", "Manages ACL roles (named sets of policies)", RoleCommands()},
       {"set-agent-token", "Sets a token that the agent uses for its own requests",
        SetAgentTokenCommand()},
       {"templated-policy", "Shows the built-in policy templates", RunAclTemplates},
       {"token", "Manages ACL tokens", TokenCommands()}})(arguments, streams);
}

}  // namespace pharos::agent
