// Whether an agent moves from its cluster to another one
// (docs/decisions/0058-which-cluster-an-agent-follows.md). ClusterChoice collects the facts for
// client agents, and RemoteCluster between datacenters.
#pragma once

#include <cstdint>
#include <string>

#include "absl/time/time.h"
#include "base/times.h"

namespace pharos::cluster {

// A shorter outage moves no agent to a cluster that is merely named.
inline constexpr absl::Duration kMoveAfter = absl::Seconds(30);
// For so long, a provisional move can be undone.
inline constexpr absl::Duration kReturnWithin = absl::Hours(1);

struct ClusterFacts {
  enum class Own : uint8_t {
    kMayHaveLeader,
    kLeaderless,  // All its servers were tried, and those that answer have no leader.
    kSilent,      // All were tried, and none answers.
    kRemoved,     // All have left, or are now members of the other cluster.
  };
  enum class Relation : uint8_t {
    kUnrelated,
    kRecovery,  // The other cluster was recovered from the agent's.
    kLeftOut,   // The agent's cluster was recovered from the other one.
  };

  Own own = Own::kMayHaveLeader;
  bool is_restart_in_place = false;  // The agent's last start was one, with the same retry_join.

  // The rest is about the other cluster.
  Relation relation = Relation::kUnrelated;
  bool has_leader = true;
  bool is_named = false;       // retry_join, as it resolves now, or a `join` leads there.
  bool is_only_named = false;  // Since the start, retry_join has never led to the agent's own.
  bool is_joined = false;      // By a `join` on this agent, or on any member since the loss.
  // It was bootstrapped, recovered, restored or told to join after the agent lost its servers.
  bool is_newer_than_loss = false;
  bool is_new_in_pool = false;  // It was not seen in the pool before the loss.
  bool reuses_address = false;  // One of its members has the address of a server of the agent's.
  absl::Duration reached_for = absl::ZeroDuration();   // While the agent's own did not answer.
  absl::Duration left_ago = absl::InfiniteDuration();  // If the agent left it provisionally.
};

enum class ClusterVerdict : uint8_t {
  kStay,
  kRefuse,  // The agent has lost its servers, and only the operator can move it.
  kWait,    // It moves if its servers stay away.
  kMoveProvisionally,
  kMove,
};

// A cluster that an agent has left provisionally.
struct FormerCluster {
  // As ClusterFacts::left_ago.
  absl::Duration LeftAgo(const std::string& cluster_id, MonotonicTime now) const {
    return !id.empty() && cluster_id == id ? now - left_at : absl::InfiniteDuration();
  }
  bool MayReturn(MonotonicTime now) const { return LeftAgo(id, now) <= kReturnWithin; }

  std::string id;  // Empty: there is none.
  MonotonicTime left_at;
};

ClusterFacts::Relation RelationOf(const std::string& other_id, const std::string& own_id);
ClusterVerdict JudgeCluster(const ClusterFacts& facts);

}  // namespace pharos::cluster
