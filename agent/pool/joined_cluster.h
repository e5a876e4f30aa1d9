// How a `join` command on one member names a cluster for the whole pool (cluster::kJoinedTag).
#pragma once

#include <map>
#include <string>

#include "absl/status/status.h"
#include "cluster/gossip/pool.h"

namespace pharos::agent {

// The value of the tag after a command has joined those addresses. Empty if the pool has no choice
// of clusters, or the joined one has no running server.
std::string FindJoinedCluster(const std::map<std::string, gossip::Member>& members,
                              const gossip::JoinedAddresses& addresses);

// An error, for operators, if a member's tag names a running cluster other than `cluster_id`.
absl::Status CheckNoOtherClusterJoined(const std::map<std::string, gossip::Member>& members,
                                       const std::string& cluster_id);

}  // namespace pharos::agent
