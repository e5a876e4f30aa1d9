// How a `join` command on one member names a cluster for the whole pool (cluster::kJoinedTag).
#pragma once

#include <map>
#include <string>

#include "absl/status/status.h"
#include "cluster/gossip/pool.h"
#include "cluster/paths/named_servers.h"

namespace pharos::agent {

// What the tag of the event's member says.
cluster::MemberJoin JoinOf(const gossip::MemberEvent& event);

// The cluster of the addresses that a command has joined. Empty if the pool has no choice
// of clusters, or the joined one has no running server.
std::string FindJoinedCluster(const std::map<std::string, gossip::Member>& members,
                              const gossip::JoinedAddresses& addresses);

// The next tag of `self`, which is in the cluster `from` and has joined `to`.
std::string MakeJoinedTag(const gossip::Member& self, const std::string& from,
                          const std::string& to);

// An error, for operators, if a member of `cluster_id` has joined another running cluster.
absl::Status CheckNoOtherClusterJoined(const std::map<std::string, gossip::Member>& members,
                                       const std::string& cluster_id);

}  // namespace pharos::agent
