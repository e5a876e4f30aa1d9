#include "cluster/catalog/server_status.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/log/fault.h"

namespace pharos::cluster {

ConsensusStatus MakeServerStatus(const RaftNode& node, const Membership& membership) {
  ConsensusStatus status;
  const RaftEngine& engine = node.engine();
  status.is_leader = engine.is_leader();
  status.is_voter = node.is_voter();
  status.is_stopping = node.is_stopping();
  if (node.announced_leader() != 0) {
    status.leader = node.servers().Find(engine.leader()).value_or(peer::v1::Server());
    status.leader.set_raft_id(engine.leader());
  }
  status.term = engine.term();
  status.commit_index = engine.commit_index();
  status.applied_index = engine.last_applied();
  status.last_index = engine.last_index();
  status.snapshot_index = engine.snapshot_index();
  status.state = engine.state();
  status.last_contact = engine.is_leader() && !node.lag().is_blocked()
                            ? absl::ZeroDuration()
                            : engine.Now() - node.lag().current_at();
  status.autopilot = node.servers().State();
  JudgePool(membership.pool_view(), status.autopilot);
  status.cluster_id = node.state_machine().cluster_id();
  status.why_no_election = membership.WhyNoElection();
  status.is_leader_elsewhere = membership.IsLeaderElsewhere();
  status.other_clusters = membership.DescribeOtherClusters();
  status.autopilot_options = node.servers().options();
  status.autopilot_create_index = node.state_machine().autopilot().create_index();
  status.autopilot_modify_index = node.state_machine().autopilot().modify_index();
  return status;
}

void UpdateCounters(RaftNode& node, ConsensusCounters& counters) {
  const RaftEngine& engine = node.engine();
  counters.term = engine.term();
  counters.commit_index = engine.commit_index();
  counters.applied_index = engine.last_applied();
  counters.last_index = engine.last_index();
  counters.snapshot_index = engine.snapshot_index();
  counters.voters = static_cast<uint64_t>(
      std::ranges::count(engine.configuration(), RaftRole::kVoter, &RaftServer::role));
  counters.verified_index = node.divergence().verified_at();
  counters.messages_invalid = engine.counters().messages_invalid;
  counters.forwarded = node.counters().forwarded;
  counters.unknown_outcomes = node.counters().unknown_outcomes;
  counters.expired_sessions = node.counters().expired_sessions;
  counters.confirm_rounds = node.counters().confirm_rounds;
  counters.snapshots_taken = engine.counters().snapshots_taken;
  counters.snapshots_installed = engine.counters().snapshots_installed;
  counters.snapshots_sent = engine.counters().snapshots_sent;
  counters.snapshots_failed = engine.counters().snapshots_failed;
  const StateLimit& limit = node.state_limit();
  counters.state_bytes = limit.bytes();
  counters.state_bytes_max = limit.bytes_max();
  counters.state_refused = limit.refused();
  counters.log_bytes = engine.log().Bytes(0, UINT64_MAX);
  counters.is_storing = engine.is_storing();
  counters.disk_full = engine.counters().disk_full;
}

void ReportClusterHealth(const AutopilotState& state, uint64_t self, ConsensusCounters& counters) {
  counters.healthy = state.healthy;
  counters.failure_tolerance = static_cast<uint64_t>(state.failure_tolerance);
  std::vector<std::string> faults = state.faults;
  for (const AutopilotServer& server : state.servers) {
    if (server.id != self && !server.disk_fault.empty() && !IsSilent(server)) {
      faults.push_back(absl::StrCat("server ", server.server.name(),
                                    " cannot store its log: ", server.disk_fault));
    }
  }
  ReportFault(FaultKind::kOtherServers, faults.empty()
                                            ? absl::OkStatus()
                                            : absl::UnavailableError(absl::StrJoin(faults, "; ")));
}

}  // namespace pharos::cluster
