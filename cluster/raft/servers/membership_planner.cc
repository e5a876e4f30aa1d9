#include "cluster/raft/servers/membership_planner.h"

#include <algorithm>
#include <functional>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"

namespace pharos::cluster {
namespace {

using ChangeKind = MembershipChange::Kind;

constexpr uint64_t kRetryChangeFirstMs = 500, kRetryChangeMaxMs = 10'000;
constexpr int kFailuresToReport = 3;
// Shorter than any replacement takes, so that a server and its replacement never both count.
constexpr absl::Duration kRunningWithin = absl::Milliseconds(500);

struct VoterCount {
  uint32_t voters = 0;
  uint32_t declared = 0;    // The highest bootstrap_expect among them.
  bool all_declare = true;  // Each has a bootstrap_expect above 1.
};

VoterCount CountVoters(const AutopilotState& state) {
  VoterCount count;
  for (const AutopilotServer& member : state.servers) {
    if (member.role != RaftRole::kVoter) continue;
    const auto expect = static_cast<uint32_t>(std::max(member.server.bootstrap_expect(), 0));
    ++count.voters;
    count.declared = std::max(count.declared, expect);
    count.all_declare = count.all_declare && expect > 1;
  }
  return count;
}

uint32_t CountOtherVoters(const AutopilotState& state, uint64_t id) {
  return std::ranges::count_if(state.servers, [id](const AutopilotServer& member) {
    return member.id != id && member.role == RaftRole::kVoter;
  });
}

// The voters other than `id` that can store, and have answered the leader within `timeout`.
uint32_t CountAnswering(const AutopilotState& state, uint64_t id, absl::Duration timeout) {
  return std::ranges::count_if(state.servers, [&](const AutopilotServer& member) {
    return member.id != id && member.role == RaftRole::kVoter && member.disk_fault.empty() &&
           (member.leader || (member.last_term != 0 && member.last_contact < timeout));
  });
}

AutopilotState WithVoter(AutopilotState state, uint64_t id) {
  for (AutopilotServer& member : state.servers) {
    if (member.id == id) member.role = RaftRole::kVoter;
  }
  return state;
}

bool IsRunning(const AutopilotServer& member) {
  return member.last_term != 0 && member.last_contact < kRunningWithin;
}

// A server in memory loses its vote when it restarts. That must end neither the quorum of servers
// with disks nor a quorum of two.
bool MayVote(const AutopilotState& state, const AutopilotServer& member) {
  const auto is_in_memory = [](const AutopilotServer& each) {
    return each.server.storage() == peer::v1::Server::STORAGE_MEMORY;
  };
  return !is_in_memory(member) ||
         (std::ranges::count_if(state.servers, std::not_fn(IsSilent)) > 2 &&
          std::ranges::all_of(state.servers, is_in_memory));
}

bool HasIdentityOf(const peer::v1::Server& a, const peer::v1::Server& b) {
  return absl::EqualsIgnoreCase(a.name(), b.name()) ||
         (!a.node_id().empty() && a.node_id() == b.node_id());
}

// A candidate that was last heard from before the member is the member's predecessor.
bool Supersedes(const Candidate& candidate, const AutopilotServer& member) {
  return HasIdentityOf(candidate.server, member.server) &&
         candidate.last_contact < member.last_contact;
}

bool IsSuperseded(const MembershipPlanner::Input& input, const AutopilotServer& member) {
  const auto by_candidate = [&](const Candidate& other) { return Supersedes(other, member); };
  // Two voters at different addresses may share a name by mistake.
  const auto by_member = [&](const AutopilotServer& other) {
    return !IsSilent(other) && other.last_term != 0 && HasIdentityOf(other.server, member.server) &&
           (other.role != RaftRole::kVoter || other.server.address() == member.server.address());
  };
  return std::ranges::any_of(input.candidates, by_candidate) ||
         std::ranges::any_of(input.state.servers, by_member);
}

// A member with its identity has not answered since, and may be about to be removed.
bool WaitsForRemoval(const MembershipPlanner::Input& input, const Candidate& candidate) {
  return std::ranges::any_of(input.state.servers, [&](const AutopilotServer& member) {
    return Supersedes(candidate, member);
  });
}

}  // namespace

const char* Describe(MembershipChange::Kind kind) {
  switch (kind) {
    case ChangeKind::kRemoveSuperseded:
      return "removing lost server that has been replaced";
    case ChangeKind::kRemoveDeparted:
      return "removing server that left";
    case ChangeKind::kAdd:
      return "adding server";
    case ChangeKind::kFollow:
      return "starting replication to server";
    case ChangeKind::kVote:
      return "promoting server to voter";
    case ChangeKind::kRemoveDead:
      break;
  }
  return "removing dead server";
}

bool HasQuorumWithout(const AutopilotState& state, uint64_t id, absl::Duration timeout) {
  return CountAnswering(state, id, timeout) > CountOtherVoters(state, id) / 2;
}

bool HasQuorumWhileDown(const AutopilotState& state, uint64_t id, absl::Duration timeout) {
  AutopilotState staying = state;
  std::erase_if(staying.servers, std::mem_fn(&AutopilotServer::is_stopping));
  return CountAnswering(staying, id, timeout) > CountVoters(state).voters / 2;
}

std::vector<std::string> DescribeSharedIdentities(const AutopilotState& state) {
  std::vector<std::string> texts;
  for (const AutopilotServer& a : state.servers) {
    for (const AutopilotServer& b : state.servers) {
      if (a.id >= b.id || !IsRunning(a) || !IsRunning(b) || !HasIdentityOf(a.server, b.server) ||
          a.server.address() == b.server.address())
        continue;
      texts.push_back(absl::StrFormat(
          "%s at %s and %s at %s have the same %s; stop one, and give it a name and an empty "
          "data_dir of its own",
          a.server.name(), a.server.address(), b.server.name(), b.server.address(),
          a.server.node_id() == b.server.node_id() ? "node ID" : "name"));
    }
  }
  return texts;
}

void MembershipPlanner::NoteVoters(const std::set<uint64_t>& voters, uint64_t now_ms) {
  if (!voters_.empty() && !std::ranges::includes(voters_, voters)) promoted_ms_ = now_ms;
  voters_ = voters;
}

bool MembershipPlanner::HasSurplus(const Input& input) const {
  return input.options.cleanup_dead_servers &&
         CountVoters(input.state).voters > ExpectedVoters(input);
}

bool MembershipPlanner::IsReplaced(const Input& input, const AutopilotServer& member,
                                   uint64_t now_ms) const {
  if (!promoted_ms_ || member.role != RaftRole::kVoter || !HasSurplus(input)) return false;
  // Otherwise the cluster may just have grown, before its size was noted.
  const VoterCount count = CountVoters(input.state);
  if (count.voters % 2 != 0 || count.voters <= std::max(count.declared, 2U)) return false;
  const absl::Duration since = absl::Milliseconds(now_ms - *promoted_ms_);
  // A new leader counts the silence from its election.
  return since < input.options.dead_after &&
         (member.last_contact >= since || member.last_term == 0);
}

// Members are listed in the order in which they were added.
uint64_t MembershipPlanner::UnfinishedReplacement(const Input& input, bool is_changing) const {
  uint64_t newest = 0;
  bool has_stopped_voter = false;
  for (const AutopilotServer& member : input.state.servers) {
    if (member.role != RaftRole::kVoter) continue;
    newest = member.id;
    has_stopped_voter = has_stopped_voter || !IsRunning(member);
  }
  return is_changing || (has_stopped_voter && HasSurplus(input)) ? newest : 0;
}

void MembershipPlanner::NoteSize(const AutopilotState& state) {
  const VoterCount count = CountVoters(state);
  const bool all_answer = std::ranges::all_of(state.servers, [](const AutopilotServer& member) {
    return member.role != RaftRole::kVoter || IsRunning(member);
  });
  if (all_answer) {
    // An extra voter that makes the number even adds no failure tolerance. It is usually the
    // replacement for a server that is about to be stopped.
    const bool has_extra = count.voters % 2 == 0 && count.voters > count.declared;
    peak_size_ = std::max(peak_size_, count.voters - (has_extra ? 1 : 0));
  } else if (peak_size_ == 0 && std::ranges::any_of(state.servers, IsSilent)) {
    peak_size_ = count.voters | 1;  // One may be missing, so round up.
  }
}

void MembershipPlanner::ScaleDown(const AutopilotState& state, uint64_t id) {
  peak_size_ = std::min(peak_size_, CountOtherVoters(state, id));
}

uint32_t MembershipPlanner::ExpectedVoters(const Input& input) const {
  const VoterCount count = CountVoters(input.state);
  return std::max(input.options.min_quorum,
                  count.all_declare ? std::min(count.declared, peak_size_) : peak_size_);
}

std::vector<MembershipChange> MembershipPlanner::WantedChanges(const Input& input,
                                                               uint64_t now_ms) const {
  const AutopilotOptions& options = input.options;
  const VoterCount count = CountVoters(input.state);
  const uint32_t expected = ExpectedVoters(input);
  std::vector<MembershipChange> changes;
  for (const Candidate& candidate : input.candidates) {
    if (!WaitsForRemoval(input, candidate)) changes.push_back({ChangeKind::kAdd, candidate.server});
  }
  for (const AutopilotServer& member : input.state.servers) {
    const auto want = [&](ChangeKind kind) { changes.push_back({kind, member.server}); };
    if (!IsSilent(member)) {
      const bool is_stable =
          member.healthy && member.stable_for >= options.server_stabilization_time;
      const bool is_needed = count.voters < std::max(expected, count.declared) &&
                             member.last_term != 0 && !member.trails;
      if (member.role == RaftRole::kSpare) want(ChangeKind::kFollow);
      if (member.role == RaftRole::kStandby && (is_stable || is_needed) &&
          MayVote(input.state, member) &&
          !WaitsForRemoval(input, {member.server, member.last_contact})) {
        want(ChangeKind::kVote);
      }
    } else if (!HasQuorumWithout(input.state, member.id, input.election_timeout)) {
      continue;
    } else if (IsSuperseded(input, member)) {
      want(ChangeKind::kRemoveSuperseded);
    } else if (input.departed.contains(member.server.node_id())) {
      want(ChangeKind::kRemoveDeparted);
    } else if (IsReplaced(input, member, now_ms) ||
               (options.cleanup_dead_servers && member.last_contact >= options.dead_after &&
                (member.role != RaftRole::kVoter || count.voters > expected))) {
      want(ChangeKind::kRemoveDead);
    }
  }
  std::ranges::stable_sort(changes, {}, &MembershipChange::kind);
  return changes;
}

std::optional<MembershipChange> MembershipPlanner::Next(const Input& input, uint64_t now_ms) {
  NoteSize(input.state);
  const std::vector<MembershipChange> wanted = WantedChanges(input, now_ms);
  std::erase_if(failures_, [&](const auto& failure) {
    return std::ranges::none_of(wanted, [&](const MembershipChange& change) {
      return change.server.raft_id() == failure.first;
    });
  });
  for (const MembershipChange& change : wanted) {
    const auto failure = failures_.find(change.server.raft_id());
    if (failure != failures_.end() && now_ms < failure->second.retry_ms) continue;
    if (change.kind == ChangeKind::kRemoveDeparted) ScaleDown(input.state, change.server.raft_id());
    if (change.kind == ChangeKind::kVote) NoteSize(WithVoter(input.state, change.server.raft_id()));
    return change;
  }
  return std::nullopt;
}

void MembershipPlanner::OnResult(const MembershipChange& change, const absl::Status& status,
                                 uint64_t now_ms) {
  if (status.ok()) {
    failures_.erase(change.server.raft_id());
    return;
  }
  Failure& failure = failures_[change.server.raft_id()];
  failure.count = std::min(failure.count + 1, 16);
  failure.retry_ms = now_ms + std::min(kRetryChangeFirstMs << failure.count, kRetryChangeMaxMs);
  failure.text =
      absl::StrFormat("%s (%s at %s) keeps failing: %s", Describe(change.kind),
                      change.server.name(), change.server.address(), std::string(status.message()));
}

std::vector<std::string> MembershipPlanner::DescribeFailures() const {
  std::vector<std::string> texts;
  for (const auto& [id, failure] : failures_) {
    if (failure.count >= kFailuresToReport) texts.push_back(failure.text);
  }
  return texts;
}

}  // namespace pharos::cluster
