#include "cluster/paths/cluster_rule.h"

#include <string>

#include "cluster/raft/servers/cluster_id.h"

namespace pharos::cluster {

ClusterFacts::Relation RelationOf(const std::string& other_id, const std::string& own_id) {
  using enum ClusterFacts::Relation;
  if (IsLaterRecovery(other_id, own_id)) return kRecovery;
  return IsLaterRecovery(own_id, other_id) ? kLeftOut : kUnrelated;
}

ClusterVerdict JudgeCluster(const ClusterFacts& facts) {
  using enum ClusterFacts::Own;
  using enum ClusterFacts::Relation;
  using enum ClusterVerdict;
  if (!facts.has_leader) return kStay;
  if (facts.is_named && facts.left_ago <= kReturnWithin) return kMove;
  // retry_join still names the servers that a recovery has left out, and they may return at any
  // time.
  const bool is_left_out = facts.relation == kLeftOut;
  if (facts.is_only_named && !facts.is_restart_in_place && !is_left_out) return kMove;
  if (facts.own == kMayHaveLeader) return kStay;
  // A recovery leaves servers without a leader behind. A new cluster is no substitute for them.
  if (facts.own == kLeaderless && facts.relation != kRecovery) return kStay;
  if (facts.own == kRemoved || facts.is_joined || facts.is_newer_than_loss) return kMove;
  // A reused address merges two pools by accident. Otherwise somebody has joined them.
  const bool was_added = facts.is_new_in_pool && !facts.reuses_address;
  if (is_left_out || !(facts.is_named || was_added)) return kRefuse;
  return facts.reached_for >= kMoveAfter ? kMoveProvisionally : kWait;
}

}  // namespace pharos::cluster
