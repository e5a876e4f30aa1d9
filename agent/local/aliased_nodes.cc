#include "agent/local/aliased_nodes.h"

#include <set>

#include "agent/local/alias.h"
#include "cluster/parts/part_cache.h"
#include "registry/records/records.h"

namespace pharos::agent {

AliasResult AliasedNodes::Judge(const CheckDefinition& alias, bool has_acls) {
  const std::string node = registry::LowerCase(alias.alias_node);
  const registry::Topic topic = registry::Topic::WholeNode(node);
  std::unique_ptr<cluster::PartWatcher>& watcher = watchers_[node];
  if (watcher == nullptr) watcher = cache_.Watch(datacenter_, topic, changed_);
  const Published<registry::RemoteCatalogs>::ReadGuard catalogs(cache_.published());
  const auto* const own = catalogs->Find(datacenter_);
  if (own == nullptr || own->snapshot == nullptr ||
      own->FreshnessOf(topic) == registry::Freshness::kAbsent) {
    return {registry::Health::kWarning, "No server has reported the aliased node yet"};
  }
  return JudgeAlias(alias, own->snapshot->FindNode(node), has_acls);
}

void AliasedNodes::DropUnused(const LocalState& state) {
  if (watchers_.empty()) return;
  std::set<std::string> used;
  for (const auto& [id, check] : state.checks)
    used.insert(registry::LowerCase(check.definition.alias_node));
  std::erase_if(watchers_, [&used](const auto& watcher) { return !used.contains(watcher.first); });
}

}  // namespace pharos::agent
