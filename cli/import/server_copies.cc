#include "cli/import/server_copies.h"

#include <algorithm>
#include <string>
#include <vector>

#include "cli/import/import_json.h"
#include "registry/snapshot/server_service.h"

namespace pharos::agent {
namespace {

// The metadata of each instance of `consul` that has this ID, as far as the token may read them.
absl::StatusOr<std::vector<nlohmann::json>> ReadServerMeta(const ApiClient& cluster,
                                                           std::string_view id) {
  ASSIGN_OR_RETURN(const nlohmann::json instances,
                   cluster.GetJson("catalog/service/consul", {{"consistent", ""}}));
  std::vector<nlohmann::json> found;
  for (const nlohmann::json& instance : instances) {
    if (TextField(instance, "ServiceID") == id) found.push_back(FieldOf(instance, "ServiceMeta"));
  }
  return found;
}

}  // namespace

absl::StatusOr<bool> HasServerCopies(const ApiClient& cluster) {
  ASSIGN_OR_RETURN(const auto copies, ReadServerMeta(cluster, registry::kCopiedServerId));
  return !copies.empty();
}

absl::Status PlanServerCopies(bool may_begin, ImportContext& context, std::ostream& out) {
  ASSIGN_OR_RETURN(bool has_copies, HasServerCopies(context.target));
  const char* why_not = "";
  if (!has_copies && may_begin) {
    ASSIGN_OR_RETURN(const auto own, ReadServerMeta(context.target, registry::kServerService));
    ASSIGN_OR_RETURN(const auto others, ReadServerMeta(context.source, registry::kServerService));
    // The servers of a target that is Consul would share the name with the copies.
    const bool all_yield = std::ranges::all_of(
        own, [](const nlohmann::json& meta) { return meta.contains(registry::kYieldsNameMeta); });
    has_copies = !own.empty() && all_yield && !others.empty();
    if (own.empty()) why_not = ", as its token may not read that service";
  }
  context.copies_servers = has_copies && context.takes_agent_nodes;
  out << "With this import, consul.service.consul in the target leads to "
      << (has_copies ? "the source's servers, until their nodes are removed from the target"
                     : "the target's own servers")
      << why_not << ".\n";
  return absl::OkStatus();
}

}  // namespace pharos::agent
