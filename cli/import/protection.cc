#include "cli/import/protection.h"

#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "base/status_macros.h"
#include "cli/import/import_json.h"
#include "cli/import/importer.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {
namespace {

// Whether the servers refuse the anonymous token one of two reads that `allow` would permit.
absl::StatusOr<bool> RefusesAnonymous(const ApiClient& cluster) {
  ApiOptions options = cluster.options();
  options.token = acl::kAnonymousSecret;
  const ApiClient anonymous(std::move(options));
  for (const char* path : {"kv/pharos-import-probe", "operator/autopilot/configuration"}) {
    ASSIGN_OR_RETURN(const ApiReply reply, anonymous.Ask("GET", path));
    if (reply.status == 403) return true;
  }
  return false;
}

// "deny", "allow", or empty if that is unknown. For Consul and every version of Pharos.
absl::StatusOr<std::string> FindDefaultPolicy(const ApiClient& cluster) {
  // A client agent's own setting may differ from that of its servers.
  ASSIGN_OR_RETURN(const bool refuses, RefusesAnonymous(cluster));
  if (refuses) return "deny";
  ASSIGN_OR_RETURN(const AclAccess access, FindAclAccess(cluster));
  if (access == AclAccess::kDisabled) return "allow";
  ASSIGN_OR_RETURN(const ApiReply self, cluster.Ask("GET", "agent/self"));
  const auto header = self.headers.find("x-consul-default-acl-policy");  // Since Consul 1.9.
  if (header != self.headers.end()) return header->second;
  const nlohmann::json body = nlohmann::json::parse(self.body, nullptr, false);
  return TextField(FieldOf(body, "DebugConfig"), "ACLDefaultPolicy");
}

absl::StatusOr<bool> DeniesOrStatesPolicy(const ApiClient& cluster) {
  const absl::StatusOr<nlohmann::json> told = cluster.GetJson("operator/default-policy");
  if (told.ok()) return TextField(*told, "Policy") == "deny" || FieldOf(*told, "Stated") == true;
  if (!absl::IsNotFound(told.status())) return told.status();
  // Consul and Pharos 0.6.0 do not tell whether `allow` is stated.
  ASSIGN_OR_RETURN(const std::string policy, FindDefaultPolicy(cluster));
  return policy == "deny";
}

}  // namespace

absl::Status CheckProtectionIsKept(const ApiClient& source, const ApiClient& target) {
  ASSIGN_OR_RETURN(const std::string policy, FindDefaultPolicy(source));
  if (policy == "allow") return absl::OkStatus();
  ASSIGN_OR_RETURN(const bool is_chosen, DeniesOrStatesPolicy(target));
  if (is_chosen) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "the source denies by default, and the target would serve its data to anyone. Add acl { "
      "enabled = true, default_policy = \"deny\" } to the configuration of the target's servers "
      "and restart them. To copy the data to Pharos without its protection, add acl { "
      "default_policy = \"allow\" } instead");
}

}  // namespace pharos::agent
