#include "cluster/raft/server_changes.h"

#include <algorithm>
#include <iterator>
#include <optional>

#include "absl/strings/str_format.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/log/log.h"
#include "cluster/compat/old_agents.h"
#include "cluster/raft/peer_status.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kAutopilotInterval = absl::Milliseconds(500);
// A new cluster starts without a server that fails meanwhile. Less than the usual timeouts
// of clients, so that the first write succeeds then too.
constexpr absl::Duration kFormingStalledAfter = absl::Seconds(3);

// The first entry of a cluster sets its ID and its Autopilot options.
bool HasOnlyFirstEntry(const StateMachine& state) {
  return state.applied_index() <= std::max<uint64_t>(state.autopilot().create_index(), 1);
}

// Whether a change of the voters is not committed yet.
bool IsChangingVoters(const RaftEngine& engine) {
  const auto count = [](const std::vector<RaftServer>& servers) {
    return std::ranges::count(servers, RaftRole::kVoter, &RaftServer::role);
  };
  return engine.is_leader() && engine.change_pending() && engine.log_commit_index() > 0 &&
         count(engine.log().ConfigurationAt(engine.log_commit_index()).second) !=
             count(engine.configuration());
}

}  // namespace

void ServerChanges::RunAutopilot() {
  // On every server, as any may lead next.
  health_.known().SetMembers(node_.engine.configuration());
  const MonotonicTime now = node_.Now();
  planner_.NoteVoters(node_.Voters(), now.millis());
  if (!node_.is_ready_leader()) return;
  planner_.NoteSize(health_.State());
  if (now < next_run_) return;
  next_run_ = now + kAutopilotInterval;
  const MembershipPlanner::Input input = {.options = health_.options(),
                                          .state = health_.State(),
                                          .candidates = health_.known().Candidates(now.millis()),
                                          .departed = departed_,
                                          .election_timeout = node_.election_timeout()};
  for (const AutopilotServer& server : input.state.servers) {
    health_.progress().OnHealth(server.id, server.healthy, now);
  }
  if (node_.engine.change_pending() || node_.engine.transferring()) return;
  const std::optional<MembershipChange> change = planner_.Next(input, now.millis());
  if (!change) return;
  PHAROS_LOG(kInfo, "agent.server", "%s: server=%s address=%s", cluster::Describe(change->kind),
             change->server.name(), change->server.address());
  const auto done = [this, change = *change](const absl::Status& status) {
    planner_.OnResult(change, status, node_.Now().millis());
    if (status.ok()) {
      changed_at_ = node_.Now();
      return;
    }
    PHAROS_LOG(kWarn, "agent.server", "membership change failed: server=%s: %s",
               change.server.name(), std::string(status.message()));
  };
  if (const absl::Status started = StartChange(*change, done); !started.ok()) done(started);
}

void ServerChanges::FormCluster() {
  const int expected = node_.options.self.bootstrap_expect();
  const bool was_forming = std::exchange(node_.is_forming, false);
  if (expected < 2 || node_.led_term == 0 || !HasOnlyFirstEntry(node_.state)) return;
  if (std::cmp_greater_equal(node_.Voters().size(), expected) && !IsChangingVoters(node_.engine))
    return;
  node_.is_forming = node_.Now() - changed_at_ < kFormingStalledAfter * TimeoutFactor();
  if (was_forming && !node_.is_forming) {
    PHAROS_LOG(kWarn, "agent.server",
               "Accepting writes although some servers do not vote yet: voters=%d "
               "bootstrap_expect=%d",
               node_.Voters().size(), expected);
  }
  // Other servers refuse a connection that has no cluster ID.
  if (!node_.is_forming || node_.state.cluster_id().empty()) return;
  next_run_ = MonotonicTime::InfinitePast();
  RunAutopilot();
}

void ServerChanges::Describe(AutopilotState& state) const {
  state.replacement = planner_.UnfinishedReplacement({.options = health_.options(),
                                                      .state = state,
                                                      .candidates = {},
                                                      .departed = {},
                                                      .election_timeout = node_.election_timeout()},
                                                     IsChangingVoters(node_.engine));
  state.faults = planner_.DescribeFailures();
  std::ranges::move(DescribeSharedIdentities(state), std::back_inserter(state.faults));
  for (const Candidate& old : health_.known().TooOld(node_.Now().millis()))
    state.faults.push_back(DescribeOldServer(old.server.name(), old.server.version()));
}

absl::Status ServerChanges::StartChange(const MembershipChange& change, const StatusDone& done) {
  const uint64_t id = change.server.raft_id();
  switch (change.kind) {
    case MembershipChange::Kind::kAdd:
      // It may have been a member before.
      health_.progress().Reset(id, node_.Now());
      return node_.engine.Add(id, EncodeServerAddress(change.server), done);
    case MembershipChange::Kind::kFollow:
      return node_.engine.Assign(id, RaftRole::kStandby, done);
    case MembershipChange::Kind::kVote:
      // A next leader that knew only the smaller size would take a dead voter for a surplus one.
      announce_();
      return node_.engine.Assign(id, RaftRole::kVoter, done);
    case MembershipChange::Kind::kRemoveSuperseded:
    case MembershipChange::Kind::kRemoveDeparted:
    case MembershipChange::Kind::kRemoveDead:
      break;
  }
  absl::Status started = Remove(id, done);
  if (started.ok()) health_.known().Forget(id);
  return started;
}

// Followers hear of a smaller peak size first, as one that has the removal may lead next.
absl::Status ServerChanges::Remove(uint64_t id, const StatusDone& done) {
  announce_();
  return node_.engine.Remove(id, done);
}

void ServerChanges::DoChange(const peer::v1::MembershipRequest& request, const StatusDone& done) {
  absl::Status started;
  switch (request.change_case()) {
    case peer::v1::MembershipRequest::kAdd:
      health_.known().Learn(request.add(), true, node_.Now().millis());
      return done(absl::OkStatus());  // Autopilot does the rest.
    case peer::v1::MembershipRequest::kRemove: {
      const auto configuration = node_.engine.configuration();
      const bool member =
          std::any_of(configuration.begin(), configuration.end(),
                      [&](const RaftServer& server) { return server.id == request.remove(); });
      if (!member) {
        return done(absl::NotFoundError(absl::StrFormat(
            "id \"%d\" was not found in the Raft configuration", request.remove())));
      }
      if (!HasQuorumWithout(health_.State(), request.remove(), node_.election_timeout())) {
        return done(
            absl::FailedPreconditionError("removing that server would leave no quorum of reachable "
                                          "voters; remove the dead servers first"));
      }
      // It stays known: the answer may be for itself.
      health_.known().SetMembers(configuration);
      planner_.ScaleDown(health_.State(), request.remove());
      started = Remove(request.remove(), done);
      break;
    }
    case peer::v1::MembershipRequest::kTransferTo:
      started = node_.engine.Transfer(request.transfer_to(), done);
      break;
    case peer::v1::MembershipRequest::CHANGE_NOT_SET:
      started =
          absl::UnimplementedError("this version does not support the requested membership change");
      break;
  }
  if (!started.ok()) done(started);
}

void ServerChanges::Request(peer::v1::MembershipRequest request, StatusDone done) {
  if (node_.engine.is_leader()) return DoChange(request, done);
  const uint64_t leader = node_.engine.leader();
  if (leader == 0) return done(NoLeader());
  const uint64_t id = node_.next_request_id++;
  request.set_id(id);
  asked_.Set(id, node_.HoldDeadline(), std::move(done));
  peer::v1::Message message;
  *message.mutable_membership() = std::move(request);
  node_.host.SendTo(leader, std::move(message));
}

void ServerChanges::OnRequest(uint64_t from, const peer::v1::MembershipRequest& request) {
  const auto answer = [this, from, id = request.id()](const absl::Status& status) {
    peer::v1::Message message;
    message.mutable_membership_result()->set_id(id);
    *message.mutable_membership_result()->mutable_status() = ToProto(status);
    node_.host.SendTo(from, std::move(message));
  };
  if (!node_.engine.is_leader()) return answer(NoLeader());
  DoChange(request, answer);
}

void ServerChanges::OnResult(const peer::v1::MembershipResult& result) {
  if (const auto done = asked_.Take(result.id())) (*done)(FromProto(result.status()));
}

void ServerChanges::Expire(MonotonicTime now, const absl::Status& error) {
  for (const auto& [id, done] : asked_.TakeDue(now)) done(error);
}

}  // namespace pharos::cluster
