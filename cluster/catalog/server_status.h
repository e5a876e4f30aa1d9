// What a server reports about itself and its cluster: status, metrics and faults. On the raft
// thread.
#pragma once

#include "cluster/catalog/catalog_access.h"
#include "cluster/members/membership.h"
#include "cluster/raft/raft_node.h"

namespace pharos::cluster {

ConsensusStatus MakeServerStatus(const RaftNode& node, const Membership& membership);

// Copies the node's figures to where any thread can read them.
void UpdateCounters(RaftNode& node, ConsensusCounters& counters);

// Sets the cluster's health in `counters`, and reports its faults (base/log/fault.h).
void ReportClusterHealth(const AutopilotState& state, uint64_t self, ConsensusCounters& counters);

}  // namespace pharos::cluster
