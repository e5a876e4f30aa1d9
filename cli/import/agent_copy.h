// How the catalog tells a node that runs an agent from its copy.
#pragma once

namespace pharos::agent {

inline constexpr char kAgentCheck[] = "serfHealth";
// Under its own ID, the leader would remove the node, as gossip does not know it.
inline constexpr char kCopiedAgentCheck[] = "imported-serfHealth";
// In the metadata of a node whose agent has moved to the other cluster, until an import replaces
// it.
inline constexpr char kHandedOverKey[] = "pharos-takeover";

}  // namespace pharos::agent
