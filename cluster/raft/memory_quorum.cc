#include "cluster/raft/memory_quorum.h"

#include <algorithm>
#include <iterator>
#include <tuple>

#include "absl/time/time.h"
#include "cluster/raft/known_servers.h"

namespace pharos::cluster {

bool IsInMemory(const std::vector<AutopilotServer>& members) {
  bool has_voter_in_memory = false;
  for (const AutopilotServer& member : members) {
    if (member.server.storage() == peer::v1::Server::STORAGE_DISK) return false;
    has_voter_in_memory |= member.role == RaftRole::kVoter &&
                           member.server.storage() == peer::v1::Server::STORAGE_MEMORY;
  }
  return has_voter_in_memory;
}

void MemoryQuorum::OnAnswer(const peer::v1::IntroduceResponse& answer, MonotonicTime now) {
  Expire(now);
  if (answer.self().raft_id() == 0 || heard_.size() >= KnownServers::kServersMax) return;
  Heard& heard = heard_[answer.self().address()] = {answer, now};
  heard.answer.clear_servers();
}

void MemoryQuorum::Expire(MonotonicTime now) {
  // Servers are asked at least every two seconds while there is no leader.
  std::erase_if(heard_,
                [now](const auto& each) { return now - each.second.at > absl::Seconds(3); });
}

bool MemoryQuorum::Answers(uint64_t raft_id) const {
  return std::ranges::any_of(heard_, [raft_id](const auto& each) {
    return each.second.answer.self().raft_id() == raft_id;
  });
}

bool MemoryQuorum::IsGone(const peer::v1::Server& member) const {
  const auto has_its_place = [&member](const auto& each) {
    return each.first == member.address() || each.second.answer.self().name() == member.name();
  };
  return !Answers(member.raft_id()) &&
         (departed_.contains(member.node_id()) || std::ranges::any_of(heard_, has_its_place));
}

bool MemoryQuorum::ShouldRecover(const peer::v1::IntroduceResponse& own,
                                 const std::vector<AutopilotServer>& members, MonotonicTime now) {
  if (!IsInMemory(members)) return false;
  OnAnswer(own, now);
  const absl::Duration wait = WaitBeforeRecovery(own, members);
  if (wait == absl::InfiniteDuration()) return false;
  if (now - std::exchange(held_at_, now) > absl::Seconds(3)) holds_since_ = now;
  return now - holds_since_ >= wait;
}

absl::Duration MemoryQuorum::WaitBeforeRecovery(const peer::v1::IntroduceResponse& own,
                                                const std::vector<AutopilotServer>& members) const {
  std::set<uint64_t> voters, gone, silent;
  for (const AutopilotServer& member : members) {
    if (member.role == RaftRole::kVoter) voters.insert(member.id);
    if (!Answers(member.id)) (IsGone(member.server) ? gone : silent).insert(member.id);
  }
  const uint64_t own_id = own.self().raft_id();
  const auto is_gone = [&gone](uint64_t id) { return gone.contains(id); };
  if (!voters.contains(own_id) && !silent.empty()) return absl::InfiniteDuration();
  std::erase_if(silent, [&voters](uint64_t id) { return !voters.contains(id); });
  const size_t missing = silent.size() + std::ranges::count_if(voters, is_gone);
  if (2 * silent.size() >= voters.size() || 2 * missing < voters.size())
    return absl::InfiniteDuration();

  const auto rank = [&voters](const peer::v1::IntroduceResponse& answer) {
    const uint64_t id = answer.self().raft_id();
    return std::tuple(voters.contains(id), answer.last_index(), id);
  };
  const bool yields = std::ranges::any_of(heard_, [&](const auto& each) {
    const peer::v1::IntroduceResponse& answer = each.second.answer;
    const bool has_leader = answer.leader() != 0 && !is_gone(answer.leader());
    return answer.cluster_id() == own.cluster_id() && answer.has_state() &&
           (has_leader || rank(answer) > rank(own));
  });
  if (yields) return absl::InfiniteDuration();
  if (silent.empty()) return absl::ZeroDuration();
  // A silent voter may reach the restarted agents too. The higher ID goes first, and the other
  // server then learns from those agents that there is a leader.
  return absl::Seconds(10) * (1 + std::distance(silent.upper_bound(own_id), silent.end()));
}

}  // namespace pharos::cluster
