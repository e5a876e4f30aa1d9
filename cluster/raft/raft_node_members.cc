// The part of RaftNode that tracks the other servers, and carries out membership changes: those of
// MembershipPlanner, and those that operators request.

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log.h"
#include "cluster/raft/peer_status.h"
#include "cluster/raft/raft_node.h"

namespace pharos::cluster {
namespace {

using peer::v1::Message;

constexpr uint64_t kAutopilotMs = 500;
// No answer is overtaken by others for so long.
constexpr uint64_t kLostEntriesMs = 3'000;
constexpr uint64_t kCommitTimesMs = 60'000;
constexpr uint64_t kViewMs = 2'000;

}  // namespace

void RaftNode::RecordCommitTime() {
  if (led_term_ == 0) return committed_ms_.clear();
  committed_ms_.try_emplace(engine_.commit_index(), Now());
  // One old record stays, for a server that lacks even that entry.
  while (committed_ms_.size() > 1 &&
         Now() - std::next(committed_ms_.begin())->second > kCommitTimesMs) {
    committed_ms_.erase(committed_ms_.begin());
  }
}

absl::Duration RaftNode::BehindFor(uint64_t last_index) const {
  const auto lacked = committed_ms_.upper_bound(last_index);
  if (lacked == committed_ms_.end()) return absl::ZeroDuration();
  return absl::Milliseconds(static_cast<int64_t>(Now() - lacked->second));
}

// A leader never sends again what a server has acknowledged. The next leader knows nothing of that.
void RaftNode::NoticeLostEntries(uint64_t from, const peer::v1::AppendEntriesResult& result) {
  uint64_t& since_ms = contacts_[from].denies_since_ms;
  const uint64_t acknowledged = engine_.match_index(from);
  if (result.rejected() == 0 || result.last_log_index() >= acknowledged) {
    since_ms = 0;
    return;
  }
  if (since_ms == 0) since_ms = Now();
  if (Now() - since_ms < kLostEntriesMs) return;
  since_ms = Now();
  const std::vector<AutopilotServer> servers = autopilot_state().servers;
  const auto next = std::ranges::find_if(servers, [&](const AutopilotServer& server) {
    return server.role == RaftRole::kVoter && server.healthy && !server.leader &&
           contacts_[server.id].denies_since_ms == 0;
  });
  const bool handed =
      next != servers.end() && engine_.Transfer(next->id, [](const absl::Status&) {}).ok();
  PHAROS_LOG(kError, "agent.server",
             "A server has lost entries that it had acknowledged, possibly because its disk was "
             "rolled back: server=%s had=%d has=%d. %s",
             FindServer(from).value_or(peer::v1::Server()).name(), acknowledged,
             result.last_log_index(),
             handed ? "Transferring leadership so that the next leader resends them"
                    : "The leader may have the only copy: save a snapshot from it with -stale "
                      "before it restarts");
}

std::optional<peer::v1::Server> RaftNode::FindServer(uint64_t raft_id) const {
  if (const peer::v1::Server* known = known_.Find(raft_id)) return *known;
  for (const RaftServer& server : engine_.configuration()) {
    if (server.id == raft_id) return DecodeServerAddress(server.id, server.address);
  }
  return std::nullopt;
}

AutopilotOptions RaftNode::autopilot() const {
  const log::v1::Autopilot& ours = state_machine_.autopilot();
  if (ours.modify_index() == 0) return options_.autopilot;
  AutopilotOptions options = FromProto(ours);
  options.dead_after = options_.autopilot.dead_after;
  return options;
}

AutopilotState RaftNode::autopilot_state() const {
  AutopilotState state;
  state.known = led_term_ != 0;
  const uint64_t now = Now();
  for (const RaftServer& member : engine_.configuration()) {
    AutopilotServer server;
    server.id = member.id;
    server.role = member.role;
    server.leader = member.id == engine_.leader();
    server.server = FindServer(member.id).value_or(DecodeServerAddress(member.id, member.address));
    const auto contact = contacts_.find(member.id);
    if (member.id == engine_.id()) {
      server.last_index = engine_.last_index();
      server.last_term = engine_.term();
      server.last_contact = last_contact();
    } else if (contact != contacts_.end()) {
      server.last_index = std::max(contact->second.last_index, engine_.match_index(member.id));
      server.last_term = contact->second.term;
      server.behind_for = BehindFor(server.last_index);
      server.last_contact =
          absl::Milliseconds(static_cast<int64_t>(now - std::min(now, contact->second.heard_ms)));
    } else {
      server.last_contact = absl::InfiniteDuration();
    }
    const auto stable = stable_since_ms_.find(member.id);
    if (stable != stable_since_ms_.end()) {
      server.stable_for =
          absl::Milliseconds(static_cast<int64_t>(now - std::min(now, stable->second)));
    }
    state.servers.push_back(std::move(server));
  }
  if (state.known) {
    for (const Candidate& candidate : known_.Candidates(now)) {
      state.joining.push_back(candidate.server.name());
    }
    state.faults = planner_.DescribeFailures();
    if (divergence_.is_undecided()) {
      state.faults.emplace_back(
          "the servers hold different data, and no majority agrees: start the missing servers, or "
          "restore a snapshot (docs/guides/recovery.md)");
    }
  }
  JudgeHealth(autopilot(), state);
  return state;
}

void RaftNode::AskAutopilot(std::function<void(AutopilotState)> done) {
  const uint64_t leader = engine_.leader();
  if (closing_ || engine_.is_leader() || leader == 0 || views_.size() >= kReadsMax) {
    return done(autopilot_state());
  }
  const uint64_t id = next_request_++;
  views_.emplace(id, std::pair(std::move(done), Now() + kViewMs));
  Message message;
  message.mutable_autopilot()->set_id(id);
  host_.SendTo(leader, std::move(message));
}

void RaftNode::OnAutopilotResult(const peer::v1::AutopilotResult& result) {
  const auto found = views_.find(result.id());
  if (found == views_.end()) return;
  const auto done = std::move(found->second.first);
  views_.erase(found);
  AutopilotState state = FromProto(result);
  JudgeHealth(autopilot(), state);
  done(std::move(state));
}

void RaftNode::RunAutopilot() {
  // On every server, as any may lead next.
  known_.SetMembers(engine_.configuration());
  const uint64_t now = Now();
  if (!is_ready()) return;
  planner_.NoteSize(autopilot_state());
  if (now < autopilot_ms_ + kAutopilotMs) return;
  autopilot_ms_ = now;
  const MembershipPlanner::Input input = {
      .options = autopilot(),
      .state = autopilot_state(),
      .candidates = known_.Candidates(now),
      .departed = departed_,
      .election_timeout = absl::Milliseconds(options_.engine.election_timeout_ms)};
  for (const AutopilotServer& server : input.state.servers) {
    if (!server.healthy) {
      stable_since_ms_.erase(server.id);
    } else {
      stable_since_ms_.try_emplace(server.id, now);
    }
  }
  if (engine_.change_pending() || engine_.transferring()) return;
  const std::optional<MembershipChange> change = planner_.Next(input, now);
  if (!change) return;
  PHAROS_LOG(kInfo, "agent.server", "%s: server=%s address=%s", Describe(change->kind),
             change->server.name(), change->server.address());
  const auto done = [this, change = *change](const absl::Status& status) {
    planner_.OnResult(change, status, Now());
    if (status.ok()) return;
    PHAROS_LOG(kWarn, "agent.server", "membership change failed: server=%s: %s",
               change.server.name(), std::string(status.message()));
  };
  if (const absl::Status started = StartChange(*change, done); !started.ok()) done(started);
}

absl::Status RaftNode::StartChange(const MembershipChange& change, const ReadDone& done) {
  const uint64_t id = change.server.raft_id();
  switch (change.kind) {
    case MembershipChange::Kind::kAdd:
      // It may have been a member before.
      contacts_[id] = {.heard_ms = Now(), .last_index = 0, .term = 0};
      stable_since_ms_.erase(id);
      return engine_.Add(id, EncodeServerAddress(change.server), done);
    case MembershipChange::Kind::kFollow:
      return engine_.Assign(id, RaftRole::kStandby, done);
    case MembershipChange::Kind::kVote:
      return engine_.Assign(id, RaftRole::kVoter, done);
    case MembershipChange::Kind::kRemoveSuperseded:
    case MembershipChange::Kind::kRemoveDeparted:
    case MembershipChange::Kind::kRemoveDead:
      break;
  }
  absl::Status started = Remove(id, done);
  if (started.ok()) known_.Forget(id);
  return started;
}

// Followers hear of a smaller peak size first, as one that has the removal may lead next.
absl::Status RaftNode::Remove(uint64_t id, const ReadDone& done) {
  StartRound();
  return engine_.Remove(id, done);
}

void RaftNode::DoChange(const peer::v1::MembershipRequest& request, const ReadDone& done) {
  absl::Status started;
  switch (request.change_case()) {
    case peer::v1::MembershipRequest::kAdd:
      Learn(request.add(), true);
      return done(absl::OkStatus());  // Autopilot does the rest.
    case peer::v1::MembershipRequest::kRemove: {
      const auto configuration = engine_.configuration();
      const bool member =
          std::any_of(configuration.begin(), configuration.end(),
                      [&](const RaftServer& server) { return server.id == request.remove(); });
      if (!member) {
        return done(absl::NotFoundError(absl::StrFormat(
            "id \"%d\" was not found in the Raft configuration", request.remove())));
      }
      if (!HasQuorumWithout(autopilot_state(), request.remove(),
                            absl::Milliseconds(options_.engine.election_timeout_ms))) {
        return done(
            absl::FailedPreconditionError("removing that server would leave no quorum of reachable "
                                          "voters; remove the dead servers first"));
      }
      // It stays known: the answer may be for itself.
      known_.SetMembers(configuration);
      planner_.ScaleDown(autopilot_state(), request.remove());
      started = Remove(request.remove(), done);
      break;
    }
    case peer::v1::MembershipRequest::kTransferTo:
      started = engine_.Transfer(request.transfer_to(), done);
      break;
    case peer::v1::MembershipRequest::CHANGE_NOT_SET:
      started =
          absl::UnimplementedError("this version does not support the requested membership change");
      break;
  }
  if (!started.ok()) done(started);
}

void RaftNode::ChangeMembership(peer::v1::MembershipRequest request, ReadDone done) {
  if (closing_) return done(Stopping());
  if (engine_.is_leader()) return DoChange(request, done);
  const uint64_t leader = engine_.leader();
  if (leader == 0) return done(NoLeader());
  const uint64_t id = next_request_++;
  request.set_id(id);
  membership_.emplace(id, std::pair(std::move(done), HoldDeadline()));
  Message message;
  *message.mutable_membership() = std::move(request);
  host_.SendTo(leader, std::move(message));
}

void RaftNode::TransferLeadership(uint64_t to, ReadDone done) {
  peer::v1::MembershipRequest request;
  request.set_transfer_to(to);
  ChangeMembership(std::move(request), std::move(done));
}

void RaftNode::OnMembership(uint64_t from, const peer::v1::MembershipRequest& request) {
  const auto answer = [this, from, id = request.id()](const absl::Status& status) {
    Message message;
    message.mutable_membership_result()->set_id(id);
    *message.mutable_membership_result()->mutable_status() = ToProto(status);
    host_.SendTo(from, std::move(message));
  };
  if (!engine_.is_leader()) return answer(NoLeader());
  DoChange(request, answer);
}

void RaftNode::OnMembershipResult(const peer::v1::MembershipResult& result) {
  const auto found = membership_.find(result.id());
  if (found == membership_.end()) return;
  const ReadDone done = std::move(found->second.first);
  membership_.erase(found);
  done(FromProto(result.status()));
}

}  // namespace pharos::cluster
