#include "cluster/raft/servers/memory_quorum.h"

#include <algorithm>
#include <tuple>

#include "absl/time/time.h"
#include "cluster/raft/servers/known_servers.h"

namespace pharos::cluster {
namespace {

bool HasPlaceOf(const peer::v1::Server& server, const peer::v1::Server& member) {
  return server.address() == member.address() || server.name() == member.name();
}

}  // namespace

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

bool MemoryQuorum::HasNewcomer(const std::vector<AutopilotServer>& members) const {
  return std::ranges::any_of(heard_, [&members](const auto& each) {
    return std::ranges::none_of(members, [&each](const AutopilotServer& member) {
      return HasPlaceOf(each.second.answer.self(), member.server);
    });
  });
}

bool MemoryQuorum::IsGone(const peer::v1::Server& member) const {
  const auto has_its_place = [&member](const auto& each) {
    return HasPlaceOf(each.second.answer.self(), member);
  };
  return !Answers(member.raft_id()) &&
         (departed_.contains(member.node_id()) || std::ranges::any_of(heard_, has_its_place));
}

bool MemoryQuorum::ShouldRecover(const peer::v1::IntroduceResponse& own,
                                 const std::vector<AutopilotServer>& members, MonotonicTime now) {
  if (!IsInMemory(members)) return false;
  OnAnswer(own, now);
  std::set<uint64_t> voters, gone;
  for (const AutopilotServer& member : members) {
    if (member.role == RaftRole::kVoter) voters.insert(member.id);
    if (IsGone(member.server)) gone.insert(member.id);
  }
  const auto is_gone = [&gone](uint64_t id) { return gone.contains(id); };
  if (2 * std::ranges::count_if(voters, is_gone) < std::ssize(voters)) return false;

  // Every member that could outrank this one must have answered, so that only one recovers.
  const bool is_voter = voters.contains(own.self().raft_id());
  for (const AutopilotServer& member : members) {
    if (!is_gone(member.id) && !Answers(member.id) && (voters.contains(member.id) || !is_voter))
      return false;
  }
  const auto rank = [&voters](const peer::v1::IntroduceResponse& answer) {
    const uint64_t id = answer.self().raft_id();
    return std::tuple(voters.contains(id), answer.last_index(), id);
  };
  return std::ranges::none_of(heard_, [&](const auto& each) {
    const peer::v1::IntroduceResponse& answer = each.second.answer;
    const bool has_leader = answer.leader() != 0 && !is_gone(answer.leader());
    return answer.cluster_id() == own.cluster_id() && answer.has_state() &&
           (has_leader || rank(answer) > rank(own));
  });
}

}  // namespace pharos::cluster
