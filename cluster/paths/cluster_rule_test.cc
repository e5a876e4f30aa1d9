#include "cluster/paths/cluster_rule.h"

#include <gtest/gtest.h>

#include <vector>

#include "absl/time/time.h"

namespace pharos::cluster {
namespace {

TEST(ClusterRule, JudgesAnotherClusterInEachSituation) {
  using enum ClusterFacts::Own;
  using enum ClusterFacts::Relation;
  using enum ClusterVerdict;
  constexpr absl::Duration kBrief = absl::Seconds(29), kLong = absl::Seconds(30);
  struct Row {
    const char* situation;
    ClusterFacts facts;
    ClusterVerdict verdict;
  };
  const std::vector<Row> rows = {
      {"It is named, and the agent's servers answer", {.is_named = true}, kStay},
      {"It was joined, and the agent's servers answer", {.is_joined = true}, kStay},
      {"It has no leader", {.own = kRemoved, .has_leader = false, .is_joined = true}, kStay},
      {"It was joined, and the servers stop", {.own = kSilent, .is_joined = true}, kMove},
      {"The servers were removed", {.own = kRemoved}, kMove},
      {"It is named, and the servers are away briefly",
       {.own = kSilent, .is_named = true, .reached_for = kBrief},
       kWait},
      {"It is named, and the servers stay away",
       {.own = kSilent, .is_named = true, .reached_for = kLong},
       kMoveProvisionally},
      {"It enters the pool in a brief outage",
       {.own = kSilent, .is_new_in_pool = true, .reached_for = kBrief},
       kWait},
      {"It enters the pool in a long outage",
       {.own = kSilent, .is_new_in_pool = true, .reached_for = kLong},
       kMoveProvisionally},
      {"It ran beside the servers, and is not named",
       {.own = kSilent, .reached_for = kLong},
       kRefuse},
      {"It is a named drill, and the servers are away briefly",
       {.own = kSilent, .relation = kRecovery, .is_named = true, .reached_for = kBrief},
       kWait},
      {"It is a named drill, during an election",
       {.own = kLeaderless, .relation = kRecovery, .is_named = true},
       kWait},
      {"It is the agent's former cluster, and is named",
       {.is_named = true, .left_ago = absl::Minutes(59)},
       kMove},
      {"It is the cluster that the agent left for a drill",
       {.relation = kLeftOut, .is_named = true, .left_ago = kLong},
       kMove},
      {"It is the former cluster, after an hour",
       {.is_named = true, .left_ago = absl::Minutes(61)},
       kStay},
      {"It is the former cluster, and is not named", {.left_ago = kLong}, kStay},
      {"It is the former cluster, and has no leader",
       {.has_leader = false, .is_named = true, .left_ago = kLong},
       kStay},
      {"The servers were lost and rebuilt", {.own = kSilent, .is_newer_than_loss = true}, kMove},
      {"They were rebuilt at their addresses",
       {.own = kSilent, .is_newer_than_loss = true, .reuses_address = true},
       kMove},
      {"They lost the quorum, and were recovered",
       {.own = kLeaderless, .relation = kRecovery, .is_newer_than_loss = true},
       kMove},
      {"They lost the quorum, and one was rebuilt",
       {.own = kLeaderless, .is_named = true, .is_newer_than_loss = true},
       kStay},
      {"A recovery left it out, and the servers stay away",
       {.own = kSilent, .relation = kLeftOut, .is_named = true, .reached_for = kLong},
       kRefuse},
      {"A recovery left it out, and was removed", {.own = kRemoved, .relation = kLeftOut}, kMove},
      {"It gets a server's address, and is not named",
       {.own = kSilent, .is_new_in_pool = true, .reuses_address = true, .reached_for = kLong},
       kRefuse},
      {"It gets a server's address, and is named",
       {.own = kSilent, .is_named = true, .reuses_address = true, .reached_for = kLong},
       kMoveProvisionally},
      {"Only it is named at a start", {.is_named = true, .is_only_named = true}, kMove},
      {"Only it is named at a start, but a recovery left it out",
       {.relation = kLeftOut, .is_named = true, .is_only_named = true},
       kStay},
      {"Only it is named at a restart in place",
       {.is_restart_in_place = true, .is_named = true, .is_only_named = true},
       kStay},
  };
  for (const Row& row : rows) EXPECT_EQ(JudgeCluster(row.facts), row.verdict) << row.situation;
}

}  // namespace
}  // namespace pharos::cluster
