// Changes of the Raft configuration: those that MembershipPlanner decides on the leader, and those
// that operators request at any server.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>

#include "cluster/raft/node_context.h"
#include "cluster/raft/server_health.h"
#include "cluster/raft/servers/membership_planner.h"

namespace pharos::cluster {

class ServerChanges {
 public:
  // `announce` tells the followers the planner's peak size at once.
  ServerChanges(NodeContext& node, ServerHealth& health, std::function<void()> announce)
      : node_(node), health_(health), announce_(std::move(announce)) {
    planner_.SetPeakSize(node.options.peak_size);
  }

  MembershipPlanner& planner() { return planner_; }
  const MembershipPlanner& planner() const { return planner_; }
  // The node IDs of the servers that have left the gossip pool. The leader removes them.
  void SetDeparted(std::set<std::string> node_ids) { departed_ = std::move(node_ids); }
  void OnLeadershipChanged() { changed_at_ = node_.Now(); }
  // On each tick.
  void RunAutopilot();
  // After each event. Sets NodeContext::is_forming, and meanwhile makes each change as soon as the
  // previous one is committed.
  void FormCluster();
  // Adds the planner's view to the leader's state.
  void Describe(AutopilotState& state) const;

  // Carries it out, or sends it to the leader.
  void Request(peer::v1::MembershipRequest request, StatusDone done);
  void OnRequest(uint64_t from, const peer::v1::MembershipRequest& request);
  void OnResult(const peer::v1::MembershipResult& result);
  // Gives `error` to the requests that the leader has not answered by `now`.
  void Expire(MonotonicTime now, const absl::Status& error);

 private:
  absl::Status StartChange(const MembershipChange& change, const StatusDone& done);
  absl::Status Remove(uint64_t id, const StatusDone& done);
  void DoChange(const peer::v1::MembershipRequest& request, const StatusDone& done);

  NodeContext& node_;
  ServerHealth& health_;
  const std::function<void()> announce_;
  MembershipPlanner planner_;
  std::set<std::string> departed_;
  MonotonicTime next_run_ = MonotonicTime::InfinitePast();
  MonotonicTime changed_at_;                   // The last committed change, or else the election.
  DeadlineQueue<uint64_t, StatusDone> asked_;  // By request ID.
};

}  // namespace pharos::cluster
