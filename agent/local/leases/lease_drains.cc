#include "agent/local/leases/lease_drains.h"

#include <algorithm>
#include <utility>

#include "base/text/utf8.h"

namespace pharos::agent {

bool TakeCarriedMaintenance(Lease& lease, const std::string& key, const rpc::InstanceFacts& facts,
                            const Holdings& holdings, Maintenance& maintenance) {
  constexpr uint64_t kTimeMax = uint64_t{1} << 52;  // Leaves room for later requests.
  const Holding& holding = lease.instances.at(key);
  std::string node_reason;
  bool has_changed = false;
  if (facts.maintenance) {
    Maintenance::Record record = {ToUtf8(facts.maintenance->reason(), kCarriedReasonBytesMax),
                                  std::min(facts.maintenance->time_ms(), kTimeMax),
                                  holding.instance.service(), holding.aliases};
    // With the prefix, a time is that of the instance's own last request, which was an end.
    const bool is_of_node = record.reason.starts_with(kNodeMaintenancePrefix);
    if (is_of_node) node_reason = std::exchange(record.reason, "");
    if (!is_of_node || record.time_ms != 0)
      has_changed = maintenance.Merge(holding.id(), std::move(record));
  }
  if (!lease.holder.place.is_fallback) node_reason.clear();
  // A worker that has started since its first agent failed knows nothing of it.
  for (const Lease* other : holdings.OwnersOf(key)) {
    if (node_reason.empty() && other != &lease && other->is_connected())
      node_reason = other->instances.at(key).node_maintenance;
  }
  return SetNodeMaintenance(key, node_reason, holdings) || has_changed;
}

bool SetNodeMaintenance(const std::string& key, const std::string& reason,
                        const Holdings& holdings) {
  bool has_changed = false;
  for (Lease* lease : holdings.OwnersOf(key))
    has_changed |= std::exchange(lease->instances.at(key).node_maintenance, reason) != reason;
  return has_changed;
}

discovery::v1::MaintenanceState MakeMaintenanceReport(const Lease& lease,
                                                      const Maintenance& maintenance) {
  // A fallback agent's node is not the instance's.
  const auto* const node = lease.holder.place.is_fallback ? nullptr : maintenance.Find("");
  discovery::v1::MaintenanceState state;
  state.set_lease_id(lease.id);
  for (const auto& [key, holding] : lease.instances) {
    const Maintenance::Record* const record = maintenance.Find(holding.id());
    std::string reason = holding.node_maintenance;
    if (node != nullptr) reason = std::string(kNodeMaintenancePrefix) + node->reason;
    if (record != nullptr && !record->reason.empty()) reason = record->reason;
    if (record == nullptr && reason.empty()) continue;
    discovery::v1::InstanceMaintenance& instance = *state.add_instances();
    instance.set_id(key);
    instance.set_reason(ToUtf8(reason, kCarriedReasonBytesMax));
    if (record != nullptr) instance.set_time_ms(record->time_ms);
  }
  return state;
}

}  // namespace pharos::agent
