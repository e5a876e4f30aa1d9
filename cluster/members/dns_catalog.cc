#include "cluster/members/dns_catalog.h"

#include <algorithm>
#include <utility>

#include "cluster/members/node_claims.h"
#include "registry/catalog.h"

namespace pharos::cluster {

DnsCatalog::DnsCatalog(const std::string& node_name, std::string address, MonotonicTime now)
    : lower_name_(registry::LowerCase(node_name)), address_(std::move(address)), started_(now) {}

void DnsCatalog::OnMember(const gossip::MemberEvent& event, MonotonicTime now) {
  using Kind = gossip::MemberEvent::Kind;
  const std::string name = registry::LowerCase(event.member.name);
  const MutexLock lock(mutex_);
  neighbors_.erase(name);
  if (event.kind == Kind::kLeave || event.kind == Kind::kReap || name == lower_name_) return;
  neighbors_[name] = {event.member.address.ip.ToString(),
                      event.member.status == gossip::MemberStatus::kFailed
                          ? now + kRefutationTime
                          : MonotonicTime::InfiniteFuture()};
}

void DnsCatalog::OnCurrentAt(MonotonicTime current_at, MonotonicTime now) {
  const MutexLock lock(mutex_);
  if (now - std::max(current_at, started_) > kOutageMin) outage_at_ = now;
}

std::vector<std::string> DnsCatalog::FindMisjudged(const registry::Snapshot& catalog,
                                                   MonotonicTime now) const {
  std::vector<std::string> names;
  const auto add_if_failed = [&](const std::string& name, const std::string& address) {
    const registry::NodeEntry* const entry = catalog.FindNode(name);
    const registry::HealthCheck* const check = entry == nullptr ? nullptr : FindSerfHealth(*entry);
    if (check != nullptr && check->status == registry::Health::kCritical &&
        entry->node->address == address && check->output.get() != kUnreachableOutput)
      names.push_back(entry->node->name);
  };
  add_if_failed(lower_name_, address_);
  const MutexLock lock(mutex_);
  if (now - outage_at_ > kReconnectTime) return names;
  const auto* const neighbors = &neighbors_;
  catalog.ForEachFailingNode([&](const registry::NodeEntry& entry) {
    const auto found = neighbors->find(registry::LowerCase(entry.node->name));
    if (found != neighbors->end() && now < found->second.alive_until)
      add_if_failed(found->first, found->second.address);
  });
  return names;
}

void DnsCatalog::Set(const registry::Snapshot& catalog, MonotonicTime now) {
  misjudged_ = FindMisjudged(catalog, now);
  revived_ = nullptr;
  if (!misjudged_.empty()) {
    registry::Catalog copy(catalog);
    // It cannot fail, since the node exists.
    for (const std::string& name : misjudged_)
      copy.Apply(catalog.index(), SerfHealthCommand(name, true)).IgnoreError();
    revived_ = copy.MakeSnapshot();
  }
  published_.Publish(
      std::make_unique<const registry::Snapshot>(revived_ != nullptr ? *revived_ : catalog));
}

Subscription DnsCatalog::Follow(const Published<registry::Snapshot>& catalog) {
  return catalog.BeforeReplacing(
      [this](const auto&, const registry::Snapshot& next) { Set(next, MonotonicTime::Now()); });
}

bool DnsCatalog::Refresh(const Published<registry::Snapshot>& catalog, MonotonicTime now) {
  using Catalog = Published<registry::Snapshot>;
  constexpr absl::Duration kInterval = absl::Milliseconds(250);
  if (now < refresh_at_) return false;
  refresh_at_ = now + kInterval;
  published_.Reclaim();
  const Catalog::Pin current{Catalog::ReadGuard(catalog)};
  if (FindMisjudged(*current, now) == misjudged_) return false;
  Set(*current, now);
  return true;
}

}  // namespace pharos::cluster
