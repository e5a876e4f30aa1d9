#include "agent/listen/unresolved_hosts.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "base/log/log.h"
#include "dns/wire/name.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {
namespace {

// Changes are collected for this long, so a busy catalog costs one pass a second.
constexpr absl::Duration kExamineDelay = absl::Seconds(1);
// When more services have changed, all are examined.
constexpr size_t kDueServicesMax = 10'000;

bool HasRecursors(const dns::AnswerConfig& config) {
  return config.recursion_available && !config.only_forward_zones;
}

// The instance's address if it is a host name that this agent cannot resolve; else empty.
std::string UnresolvedHostOf(const registry::Instance& instance, const dns::AnswerConfig& config) {
  if (instance.dns.for_a != registry::AddressKind::kName) return "";
  const std::string_view own = instance.service->address;
  const std::string_view host = own.empty() ? std::string_view(instance.node->address) : own;
  const std::optional<dns::Name> name = dns::Name::FromText(host);
  if (!name || config.CanForward(*name) || config.HasRecords(*name)) return "";
  const auto is_below = [&name](const dns::Zone& zone) { return name->IsAtOrBelow(zone.name); };
  return std::ranges::any_of(config.zones, is_below) ? "" : std::string(host);
}

}  // namespace

UnresolvedHosts::UnresolvedHosts(cluster::CatalogAccess& catalog,
                                 std::function<std::shared_ptr<const dns::AnswerConfig>()> config)
    : catalog_(catalog), config_(std::move(config)) {
  subscription_ =
      catalog_.Subscribe([this](const registry::Changes& changes) { OnChanges(changes); });
  ExamineAll();
}

void UnresolvedHosts::ExamineAll() {
  const MutexLock lock(mutex_);
  due_.all = true;
  Schedule();
}

std::optional<UnresolvedHost> UnresolvedHosts::Example() const {
  const MutexLock lock(mutex_);
  return example_;
}

void UnresolvedHosts::OnChanges(const registry::Changes& changes) {
  if ((changes.service_names.empty() && !changes.replaced) || HasRecursors(*config_())) return;
  const MutexLock lock(mutex_);
  due_.all |=
      changes.replaced || due_.services.size() + changes.service_names.size() > kDueServicesMax;
  if (!due_.all) due_.services.insert(changes.service_names.begin(), changes.service_names.end());
  Schedule();
}

void UnresolvedHosts::Schedule() {
  if (std::exchange(due_.scheduled, true)) return;
  work_.Post([this] { Examine(); }, kExamineDelay);
}

void UnresolvedHosts::Examine() {
  Due due;
  {
    const MutexLock lock(mutex_);
    due = std::exchange(due_, {});
  }
  const std::shared_ptr<const dns::AnswerConfig> config = config_();
  using Catalog = Published<registry::Snapshot>;
  const Catalog::Pin snapshot{Catalog::ReadGuard(catalog_.published())};
  std::map<std::string, std::string> before;
  std::vector<UnresolvedHost> added;
  const auto examine = [&](const registry::ServiceEntry& service) {
    const registry::Selection& named = service.all.names;
    for (size_t i = 0; i < named.size(); ++i) {
      const registry::Instance& instance = named.Nth(registry::InstanceList(service.instances), i);
      const std::string host = UnresolvedHostOf(instance, *config);
      if (host.empty()) continue;
      const auto [entry, is_first] = hosts_.try_emplace(service.name);
      if (is_first && !before.contains(service.name)) added.push_back({service.name, host});
      // The healthy ones come first.
      if (instance.health != registry::Health::kCritical) entry->second = host;
      return;
    }
  };
  if (due.all) {
    before.swap(hosts_);
    if (!HasRecursors(*config)) snapshot->ForEachService(examine);
  } else {
    for (const std::string& name : due.services) {
      before.insert(hosts_.extract(name));
      if (const registry::ServiceEntry* service = snapshot->FindService(name)) examine(*service);
    }
  }
  if (!added.empty()) {
    PHAROS_LOG(kWarn, "agent.dns",
               "A service address is a hostname, but this agent has no recursors to resolve it. "
               "Clients that do not follow CNAMEs (the C library, dnsmasq, CoreDNS) get no "
               "address; set recursors: service=%s host=%s more_services=%d",
               added.front().service, added.front().host, added.size() - 1);
  }
  const auto healthy =
      std::ranges::find_if(hosts_, [](const auto& entry) { return !entry.second.empty(); });
  const MutexLock lock(mutex_);
  example_.reset();
  if (healthy != hosts_.end()) example_ = UnresolvedHost{healthy->first, healthy->second};
}

}  // namespace pharos::agent
