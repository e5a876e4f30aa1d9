#include "cli/chart/tokens.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/url.h"

namespace pharos::agent::chart {
namespace {

using nlohmann::json;

// Null if there is no such object. The API answers 403 for that, so the caller must know that its
// own token is valid.
absl::StatusOr<json> FindAclObject(const ApiClient& client, const std::string& path) {
  absl::StatusOr<json> found = client.GetJson("acl/" + path, {{"consistent", ""}});
  if (absl::IsNotFound(found.status()) || absl::IsPermissionDenied(found.status())) return json();
  return found;
}

// Policies apply in all datacenters, where other releases may have the same name. Their rules must
// stay, so a release that needs different ones gets a policy of its own.
absl::StatusOr<std::string> ChoosePolicyName(const ApiClient& client, const std::string& name,
                                             const std::string& rules,
                                             const std::string& accessor) {
  std::string own = name + "-" + accessor;
  ASSIGN_OR_RETURN(json policy, FindAclObject(client, "policy/name/" + EncodePathPart(own)));
  if (!policy.is_null()) return own;
  ASSIGN_OR_RETURN(policy, FindAclObject(client, "policy/name/" + EncodePathPart(name)));
  if (policy.is_null() || policy["Rules"] == rules) return name;
  ASSIGN_OR_RETURN(const json tokens,
                   client.GetJson("acl/tokens", {{"policy", policy.value("ID", "")}}));
  const auto is_of_another_release = [&](const json& token) {
    return token.value("Description", "") == name && token.value("AccessorID", "") != accessor;
  };
  return std::any_of(tokens.begin(), tokens.end(), is_of_another_release) ? own : name;
}

// Returns its ID.
absl::StatusOr<std::string> EnsurePolicy(const ApiClient& client, const std::string& name,
                                         const std::string& rules) {
  ASSIGN_OR_RETURN(json policy, FindAclObject(client, "policy/name/" + EncodePathPart(name)));
  if (policy["Rules"] != rules) {
    const std::string id = policy.value("ID", "");
    policy.update({{"Name", name}, {"Rules", rules}});
    ASSIGN_OR_RETURN(
        policy, client.SendJson("PUT", id.empty() ? "acl/policy" : "acl/policy/" + id, policy));
    PHAROS_LOG(kInfo, "chart", "Stored the policy %s", name);
  }
  return policy.value("ID", "");
}

// A secondary datacenter does not have the secrets of replicated tokens, but can verify them.
absl::StatusOr<bool> HasSecret(const ApiClient& client, const json& token,
                               const std::string& secret) {
  if (!token.value("SecretID", "").empty()) return token["SecretID"] == secret;
  ApiOptions options = client.options();
  options.token = secret;
  ASSIGN_OR_RETURN(json self, FindAclObject(ApiClient(std::move(options)), "token/self"));
  return self["AccessorID"] == token.value("AccessorID", "");
}

absl::Status EnsureToken(const ApiClient& client, const std::string& name,
                         const std::string& policy, const std::string& accessor,
                         const std::string& secret) {
  const std::string path = "token/" + EncodePathPart(accessor);
  ASSIGN_OR_RETURN(json token, FindAclObject(client, path));
  const bool exists = !token.is_null();
  if (!exists) token = {{"AccessorID", accessor}, {"SecretID", secret}, {"Description", name}};
  ASSIGN_OR_RETURN(const bool has_secret, HasSecret(client, token, secret));
  if (!has_secret) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "the token %s has another secret; expected a new accessor with a new secret", accessor));
  }
  json links = json::array({{{"ID", policy}}});
  for (const json& link : token["Policies"]) {
    if (link.value("ID", "") == policy) return absl::OkStatus();
    if (link.value("Name", "") != name) links.push_back(link);
  }
  token["Policies"] = links;
  RETURN_IF_ERROR(client.SendJson("PUT", exists ? "acl/" + path : "acl/token", token).status());
  PHAROS_LOG(kInfo, "chart", "Stored the token %s", name);
  return absl::OkStatus();
}

// Volumes of an earlier installation have its keyring, which overrides the key in the Secret.
absl::Status UseGossipKey(const ApiClient& client, const std::string& key) {
  const QueryPairs local = {{"local-only", "true"}};
  ASSIGN_OR_RETURN(const json rings, client.GetJson("operator/keyring", local));
  const auto uses_only_key = [&](const json& ring) {
    const json primary = ring.value("PrimaryKeys", json::object());
    return primary.size() == 1 && primary.contains(key);
  };
  if (std::all_of(rings.begin(), rings.end(), uses_only_key)) return absl::OkStatus();
  for (const char* method : {"POST", "PUT"}) {
    RETURN_IF_ERROR(
        client.Send(method, "operator/keyring", local, json({{"Key", key}}).dump()).status());
  }
  PHAROS_LOG(kInfo, "chart", "The servers now use the gossip key of the Secret");
  return absl::OkStatus();
}

}  // namespace

absl::Status EnsureTokens(const ApiClient& client, const Release& release, const SecretData& root,
                          const std::map<std::string, std::string>& rules) {
  for (const auto& [component, unused] : rules) {
    if (root.contains(component + "-token") && root.contains(component + "-accessor")) continue;
    return absl::FailedPreconditionError(
        absl::StrFormat("the Secret %1$s lacks a key; expected %2$s-token and %2$s-accessor",
                        release.NameOf("root"), component));
  }
  RETURN_IF_ERROR(client.Get("acl/token/self").status());
  // Servers that know the tokens may have rotated the key, and must not get the old one back.
  if (root.contains("gossip-key") && root.contains("agent-accessor")) {
    ASSIGN_OR_RETURN(const json known,
                     FindAclObject(client, "token/" + EncodePathPart(root.at("agent-accessor"))));
    if (known.is_null()) RETURN_IF_ERROR(UseGossipKey(client, root.at("gossip-key")));
  }
  for (const auto& [component, text] : rules) {
    const std::string name = release.NameOf(component);
    const std::string& accessor = root.at(component + "-accessor");
    // Only the sync's rules depend on the values.
    ASSIGN_OR_RETURN(const std::string policy_name,
                     component == "sync" ? ChoosePolicyName(client, name, text, accessor) : name);
    ASSIGN_OR_RETURN(const std::string policy, EnsurePolicy(client, policy_name, text));
    RETURN_IF_ERROR(EnsureToken(client, name, policy, accessor, root.at(component + "-token")));
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent::chart
