// The tags by which agents know one another in a pool.
#pragma once

namespace pharos::cluster {

// Not Consul's `consul` or `node`: its servers would take us for one of theirs and send us calls.
inline constexpr const char* kRoleTag = "role";
inline constexpr const char* kRole = "pharos";
// Consul's agents refuse a member of another network segment. The value also says that
// the agent reads envelopes (cluster/gossip/swim_envelopes.cc).
inline constexpr const char* kSegmentTag = "segment";
inline constexpr const char* kSegment = "pharos";
// `1` on servers; what else they have is as Consul's servers have it (`port`, `bootstrap`, `expect`
// ...).
inline constexpr const char* kServerTag = "server";
// The cluster that the agent belongs to.
inline constexpr const char* kClusterIdTag = "cluster_id";
// `FROM TO NUMBER`: the IDs of the agent's cluster at its last `join` command, and of the one that
// this has led to. Only if the pool has another cluster of that datacenter.
inline constexpr const char* kJoinedTag = "joined";
// In the WAN pool: ServerCatalog::confirmed_at, in Unix milliseconds.
inline constexpr const char* kConfirmedTag = "confirmed";
// `1` on agents with verify_server_hostname.
inline constexpr const char* kVerifiesNamesTag = "tls_names";

}  // namespace pharos::cluster
