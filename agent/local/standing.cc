#include "agent/local/standing.h"

#include "absl/strings/str_format.h"
#include "cluster/members/node_claims.h"
#include "registry/records/records.h"

namespace pharos::agent {

bool IsNameTaken(const registry::Snapshot& catalog, const catalog::v1::Node& self) {
  const registry::NodeEntry* const entry = catalog.FindNode(registry::LowerCase(self.name()));
  return entry != nullptr && !self.id().empty() && !entry->node->id.empty() &&
         entry->node->id != self.id();
}

std::string WhyNotInStanding(const registry::Snapshot& catalog, const catalog::v1::Node& self) {
  const registry::NodeEntry* const entry = catalog.FindNode(registry::LowerCase(self.name()));
  if (entry == nullptr) return "";
  if (IsNameTaken(catalog, self)) {
    return absl::StrFormat(
        "the name %s is already used by node %s at %s; this node, %s at %s, needs a unique name "
        "(node_name)",
        self.name(), entry->node->id.str(), entry->node->address.str(), self.id(), self.address());
  }
  const registry::HealthCheck* const check = cluster::FindSerfHealth(*entry);
  if (check == nullptr || check->status == registry::Health::kPassing) return "";
  return absl::StrFormat("its check %s is critical: %s", cluster::kSerfHealth, check->output.get());
}

}  // namespace pharos::agent
