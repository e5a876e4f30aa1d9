// The other servers as this one sees them: their addresses and versions, and their health by
// Autopilot's rules. Only the leader hears from all, so a follower can ask it for its view.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/raft/node_context.h"
#include "cluster/raft/servers/follower_progress.h"
#include "cluster/raft/servers/known_servers.h"

namespace pharos::cluster {

class ServerHealth {
 public:
  using Done = std::function<void(AutopilotState)>;

  // `complete` adds what other parts know to the state; it is called only on the leader.
  ServerHealth(NodeContext& node, std::function<void(AutopilotState&)> complete)
      : node_(node), complete_(std::move(complete)), known_(node.options.self) {}

  KnownServers& known() { return known_; }
  const KnownServers& known() const { return known_; }
  FollowerProgress& progress() { return progress_; }
  std::optional<peer::v1::Server> Find(uint64_t raft_id) const;
  // FailedPrecondition that names a member which cannot read that version of the log.
  absl::Status CheckReads(uint32_t log_version) const;

  // As the cluster has them, or else as this server was configured.
  AutopilotOptions options() const;
  AutopilotState State() const;
  // The leader's State, or this server's own if no answer comes within 2 s.
  void AskLeader(Done done);
  void OnRequest(uint64_t from, uint64_t id);
  void OnResult(const peer::v1::AutopilotResult& result);
  void Expire(MonotonicTime now);

  void OnLeadershipChanged();
  void OnAppendResult(uint64_t from, const peer::v1::Raft& message);
  void OnLeaderHeard() { leader_heard_ = node_.Now(); }
  // Or when this server started or stopped leading, if that was later.
  MonotonicTime leader_heard() const { return leader_heard_; }
  // Zero on the leader.
  absl::Duration last_contact() const {
    return node_.engine.is_leader() ? absl::ZeroDuration() : node_.Now() - leader_heard_;
  }

 private:
  NodeContext& node_;
  const std::function<void(AutopilotState&)> complete_;
  KnownServers known_;
  FollowerProgress progress_;
  MonotonicTime leader_heard_ = node_.Now();
  DeadlineQueue<uint64_t, Done> asked_;  // By request ID.
};

}  // namespace pharos::cluster
