#include "cli/setup/secure_tokens.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kNodeInPolicyNameMax = 100;
constexpr char kReadsCatalog[] =
    "node_prefix \"\" { policy = \"read\" }\n"
    "service_prefix \"\" { policy = \"read\" }\n"
    "query_prefix \"\" { policy = \"read\" }\n";

struct SetupPolicy {
  std::string name, rules;
  std::vector<std::string> datacenters = {};  // Empty: all.
};

// Returns its name, with a number if a policy that allows something else has the one that is
// wanted.
absl::StatusOr<std::string> FindOrCreatePolicy(const ApiClient& client, const SetupPolicy& wanted) {
  for (int number = 1;; ++number) {
    std::string name = number == 1 ? wanted.name : absl::StrCat(wanted.name, "-", number);
    const absl::StatusOr<json> found = client.GetJson("acl/policy/name/" + name);
    if (!found.ok() || !found->is_object()) {
      const json body = {
          {"Name", name}, {"Rules", wanted.rules}, {"Datacenters", wanted.datacenters}};
      RETURN_IF_ERROR(client.Put("acl/policy", {}, body.dump()));
      return name;
    }
    const json limits = found->value("Datacenters", json());
    const bool has_same_limits =
        limits.empty() ? wanted.datacenters.empty() : limits == json(wanted.datacenters);
    if (found->value("Rules", "") == wanted.rules && has_same_limits) return name;
  }
}

absl::Status CreateSetupToken(const ApiClient& client, const std::string& secret,
                              const std::string& description,
                              const std::vector<SetupPolicy>& policies) {
  if (TokenExists(client, secret)) return absl::OkStatus();
  json links = json::array();
  for (const SetupPolicy& policy : policies) {
    ASSIGN_OR_RETURN(const std::string name, FindOrCreatePolicy(client, policy));
    links.push_back({{"Name", name}});
  }
  const json body = {{"SecretID", secret}, {"Description", description}, {"Policies", links}};
  return client.Put("acl/token", {}, body.dump());
}

}  // namespace

bool TokenExists(const ApiClient& client, const std::string& secret) {
  ApiOptions options = client.options();
  options.token = secret;
  return ApiClient(std::move(options)).Get("acl/token/self").ok();
}

absl::Status CreateNodeTokens(const ApiClient& client, const NodeSecrets& secrets,
                              bool is_elsewhere) {
  const SetupPolicy reads = {"questions", kReadsCatalog};
  RETURN_IF_ERROR(
      CreateSetupToken(client, secrets.default_token, "questions of " + secrets.node, {reads}));
  if (!secrets.replication_token.empty()) {
    RETURN_IF_ERROR(CreateSetupToken(client, secrets.replication_token,
                                     "replication of " + secrets.node,
                                     {{"replication", "acl = \"read\"\n"}}));
  }
  // Its own entry, and the services that its files register now.
  SetupPolicy own = {"agent-" + secrets.node.substr(0, kNodeInPolicyNameMax),
                     absl::StrFormat("node %s { policy = \"write\" }\n%s",
                                     json(secrets.node).dump(), kReadsCatalog)};
  std::ranges::replace_if(
      own.name, [](char c) { return !absl::ascii_isalnum(c) && c != '_'; }, '-');
  QueryPairs where;
  if (is_elsewhere) where.emplace_back("dc", secrets.datacenter);
  ASSIGN_OR_RETURN(const json entry, client.GetJson("catalog/node/" + secrets.node, where));
  const json services =
      entry.is_object() ? entry.value("Services", json::object()) : json::object();
  for (const json& service : services) {
    const std::string name = service.value("Service", "");
    if (name.empty() || name == "consul") continue;
    absl::StrAppendFormat(&own.rules, "service %s { policy = \"write\" }\n", json(name).dump());
  }
  const std::string description = "agent of " + secrets.node;
  if (secrets.datacenters.empty() && !is_elsewhere)
    return CreateSetupToken(client, secrets.agent_token, description, {own});
  // Another datacenter may have a node of the same name.
  own.datacenters.push_back(secrets.datacenter);
  return CreateSetupToken(client, secrets.agent_token, description, {own, reads});
}

}  // namespace pharos::agent
