#include "agent/local/alias.h"

#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

bool HasServiceInAnyCase(const registry::NodeEntry& node, const std::string& id) {
  if (node.FindService(id) != nullptr) return true;
  for (const auto& service : node.services) {  // NOLINT(readability-use-anyofallof): not a range.
    if (absl::EqualsIgnoreCase(std::string(service->id), id)) return true;
  }
  return false;
}

}  // namespace

AliasResult JudgeAlias(const CheckDefinition& alias, const registry::NodeEntry* node,
                       bool has_acls) {
  using registry::Health;
  const std::string& service = alias.alias_service;
  if (!service.empty() && (node == nullptr || !HasServiceInAnyCase(*node, service))) {
    return {Health::kCritical, absl::StrFormat("Service %s could not be found", service)};
  }
  if (node == nullptr)
    return {Health::kCritical, absl::StrFormat("Node %s could not be found", alias.alias_node)};
  AliasResult result;
  for (const auto& check : node->checks) {
    const bool applies =
        check->service_id.empty() || absl::EqualsIgnoreCase(check->service_id.get(), service);
    if (!applies || check->id == alias.id) continue;
    if (check->status == Health::kPassing) {
      if (result.status == Health::kPassing) result.output = "All checks passing.";
    } else if (check->status > result.status || result.status == Health::kPassing) {
      result = {check->status, has_acls ? "Aliased check failing"
                                        : absl::StrFormat("Aliased check \"%s\" failing: %s",
                                                          check->name, check->output.get())};
    }
  }
  return result;
}

}  // namespace pharos::agent
