// Passes the maintenance records of leased instances between this agent and their holders, which
// carry them from agent to agent. No I/O but Maintenance's.
#pragma once

#include <cstddef>
#include <string>

#include "agent/local/leases/holdings.h"
#include "agent/local/state/maintenance.h"

namespace pharos::agent {

// In a report.
inline constexpr size_t kCarriedReasonBytesMax = 256;

// Merges what a holder has brought for an instance that its lease now holds. Returns whether the
// instance's maintenance has changed.
bool TakeCarriedMaintenance(Lease& lease, const std::string& key, const rpc::InstanceFacts& facts,
                            const Holdings& holdings, Maintenance& maintenance);

// Sets Holding::node_maintenance in all leases of an instance. Returns whether that has changed
// any.
bool SetNodeMaintenance(const std::string& key, const std::string& reason,
                        const Holdings& holdings);

// What the lease's holder is to carry, by key.
discovery::v1::MaintenanceState MakeMaintenanceReport(const Lease& lease,
                                                      const Maintenance& maintenance);

}  // namespace pharos::agent
