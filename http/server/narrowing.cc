#include "http/server/narrowing.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/log/log.h"

namespace pharos::http {
namespace {

constexpr std::string_view kNarrowing[] = {"authmethod", "filter",      "kind",   "name",   "node",
                                           "node-meta",  "passing",     "policy", "prefix", "role",
                                           "service",    "servicename", "tag",    "type"};

struct ListRoute {
  std::string_view prefix;
  const char* supported;  // Separated by ", ".
  bool refuses;
};
constexpr ListRoute kListRoutes[] = {
    {"/v1/acl/tokens", "authmethod, policy, role, servicename", true},
    {"/v1/acl/roles", "policy", true},
    {"/v1/acl/policies", "", true},
    {"/v1/acl/auth-methods", "", true},
    {"/v1/acl/binding-rules", "authmethod", true},
    {"/v1/config/", "", true},
    {"/v1/session/", "", true},
    {"/v1/kv/", "", false},
    {"/v1/query", "", false},
    {"/v1/event/list", "name", false},
    {"/v1/agent/services", "filter", false},
    {"/v1/agent/checks", "filter", false},
    {"/v1/agent/members", "filter", false},
    {"/v1/catalog/nodes", "filter, node-meta", false},
    {"/v1/catalog/node", "filter", false},
    {"/v1/catalog/services", "filter, node-meta", false},
    {"/v1/catalog/", "filter, node-meta, tag", false},
    {"/v1/health/node/", "filter", false},
    {"/v1/health/checks/", "filter, node-meta", false},
    {"/v1/health/state/", "filter, node-meta", false},
    {"/v1/health/", "filter, node-meta, passing, tag", false},
    {"/v1/internal/ui/services", "filter", false},
};

}  // namespace

absl::Status CheckNarrowing(const Request& request) {
  if (request.method != Method::kGet) return absl::OkStatus();
  for (const auto& [name, value] : request.query) {
    // Some clients send every parameter, and leave the unused ones empty.
    if (std::ranges::count(kNarrowing, name) == 0 || (value.empty() && name != "passing")) continue;
    const auto* const route = std::ranges::find_if(
        kListRoutes, [&](const ListRoute& each) { return request.path.starts_with(each.prefix); });
    if (route == std::end(kListRoutes)) break;
    bool is_supported = false;
    for (const absl::string_view each : absl::StrSplit(route->supported, ", ")) {
      is_supported = is_supported || each == name;
    }
    if (is_supported) continue;
    const std::string why =
        absl::StrFormat("\"%s\" does not narrow %s; expected %s", name, route->prefix,
                        *route->supported == '\0' ? "no such parameter" : route->supported);
    if (route->refuses) return absl::InvalidArgumentError("Invalid query parameter: " + why);
    PHAROS_LOG(kWarn, "agent.http", "Ignored a query parameter: %s", why);
  }
  return absl::OkStatus();
}

}  // namespace pharos::http
