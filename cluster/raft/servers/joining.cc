#include "cluster/raft/servers/joining.h"

#include <algorithm>
#include <set>
#include "absl/strings/str_format.h"

namespace pharos::cluster {
namespace {

constexpr size_t kHeardMax = 256;
constexpr absl::Duration kQuorumLostAfter = absl::Seconds(10);  // Longer than any election.

}  // namespace

bool MergesInto(const peer::v1::IntroduceResponse& own, absl::Duration leaderless,
                const peer::v1::IntroduceResponse& other) {
  using Response = peer::v1::IntroduceResponse;
  using Server = peer::v1::Server;
  // A follower may name a leader that is gone.
  if (own.self().storage() != Server::STORAGE_MEMORY || other.leader() != other.self().raft_id())
    return false;
  if (other.self().storage() != Server::STORAGE_MEMORY || leaderless > kQuorumLostAfter)
    return true;
  if (other.content() != Response::CONTENT_UNSPECIFIED && other.content() != own.content())
    return other.content() == Response::CONTENT_DATA;
  // IDs sort by time.
  return other.cluster_id() < own.cluster_id();
}

std::vector<Joining::Ask> Joining::Due(uint64_t now_ms, const Own& own) {
  // A leader adds the servers that had no data, so their last answers say nothing of a later
  // election.
  if (own.leader != 0) {
    for (auto& [id, heard] : heard_) heard.blank = heard.is_led = false;
  }
  const uint64_t interval = own.is_member && own.leader != 0 ? kAskMemberMs : kAskMs;
  if (asked_ && now_ms - asked_ms_ < interval) return {};
  asked_ = true;
  asked_ms_ = now_ms;
  std::set<std::string> addresses(join_.begin(), join_.end());
  for (const peer::v1::Server& server : own.known) addresses.insert(server.address());
  addresses.erase(self_.address());
  addresses.erase("");
  const bool claim = !own.started && IsFirst(now_ms) && !GaveWord(now_ms);
  std::vector<Ask> asks;
  for (const std::string& address : addresses) {
    const auto id = ids_.find(address);
    if (id != ids_.end() && id->second == self_.raft_id()) continue;
    asks.push_back({.address = address, .claim = claim});
  }
  return asks;
}

void Joining::OnAnswer(uint64_t now_ms, const Own& own, const std::string& address,
                       const peer::v1::IntroduceResponse& answer) {
  const uint64_t id = answer.self().raft_id();
  if (id == 0 || (heard_.size() >= kHeardMax && !heard_.contains(id))) return;
  ids_[address] = id;
  if (id == self_.raft_id()) return;
  Heard& heard = heard_[id];
  heard.at_ms = now_ms;
  heard.server = answer.self();
  heard.blank = !answer.has_state() && answer.cluster_id().empty();
  heard.in_cluster = answer.has_state() && !answer.cluster_id().empty();
  heard.word = answer.claim_granted();
  heard.awaits_leader = answer.awaits_leader();
  heard.is_led = own.leader == 0 && answer.leader() != 0 && answer.cluster_id() == own.cluster_id;
}

// Otherwise both could count different servers that have no bootstrap_expect.
bool Joining::YieldsToSmallerGroup(uint64_t now_ms) const {
  std::map<int, int> counts;  // By bootstrap_expect.
  int unset = 0;
  for (const auto& [id, heard] : heard_) {
    if (!IsFresh(now_ms, heard) || heard.awaits_leader ||
        heard.server.storage() == peer::v1::Server::STORAGE_MEMORY)
      continue;
    ++(heard.server.bootstrap_expect() == 0 ? unset : counts[heard.server.bootstrap_expect()]);
  }
  return std::ranges::any_of(counts, [&](const auto& group) {
    return group.first < self_.bootstrap_expect() && group.second + unset >= group.first;
  });
}

bool Joining::IsFirst(uint64_t now_ms) const {
  const int expected = self_.bootstrap_expect();
  if (expected < 2 || YieldsToSmallerGroup(now_ms)) return false;
  int count = 1;
  for (const auto& [id, heard] : heard_) {
    if (!IsFresh(now_ms, heard) || !heard.blank) continue;
    const int theirs = heard.server.bootstrap_expect();
    if (theirs == expected && id < self_.raft_id()) return false;
    if (theirs == expected || theirs == 0) ++count;
  }
  return count >= expected;
}

Joining::Verdict Joining::Decide(uint64_t now_ms, const Own& own) const {
  if (own.started) return Verdict::kWait;
  if (!own.cluster_id.empty()) return Verdict::kStart;
  if (bootstrap_) return Verdict::kBootstrap;
  if (self_.bootstrap_expect() < 2) return Verdict::kStart;
  int words = 0;
  for (const auto& [id, heard] : heard_) {
    if (!IsFresh(now_ms, heard)) continue;
    if (heard.in_cluster) return Verdict::kStart;
    if (heard.word) ++words;
  }
  const bool enough = IsFirst(now_ms) && words >= self_.bootstrap_expect() - 1;
  return enough && !GaveWord(now_ms) ? Verdict::kBootstrap : Verdict::kWait;
}

bool Joining::AwaitsLeader(const Own& own) const {
  return own.started && !own.has_state && self_.bootstrap_expect() > 1;
}

const peer::v1::Server* Joining::FindLed(uint64_t now_ms) const {
  for (const auto& [id, heard] : heard_) {
    if (heard.is_led && IsFresh(now_ms, heard)) return &heard.server;
  }
  return nullptr;
}

std::string Joining::WhyNoElection(uint64_t now_ms, const Own& own) const {
  if (own.leader != 0) return {};
  if (const peer::v1::Server* const led = FindLed(now_ms)) {
    return absl::StrFormat(
        "server %s has a leader, but that does not reach this server: check the connection to %s",
        led->name(), self_.address());
  }
  std::string empty = own.has_state ? "" : self_.name();
  bool has_begun = own.has_state || !own.cluster_id.empty() || bootstrap_;
  for (const auto& [id, heard] : heard_) {
    if (now_ms - heard.at_ms >= kAskMemberMs + kFreshMs) continue;
    has_begun |= heard.in_cluster;
    if (heard.blank) empty += (empty.empty() ? "" : ", ") + heard.server.name();
  }
  if (has_begun) {
    return empty.empty() ? empty
                         : "servers without data cannot vote until a leader adds them: " + empty;
  }
  const int expected = self_.bootstrap_expect();
  int found = 1;
  std::string names = self_.name(), differing, waiting = AwaitsLeader(own) ? self_.name() : "";
  for (const auto& [id, heard] : heard_) {
    if (!IsFresh(now_ms, heard)) continue;
    if (heard.awaits_leader) waiting += (waiting.empty() ? "" : ", ") + heard.server.name();
    if (heard.server.bootstrap_expect() == expected || heard.server.bootstrap_expect() == 0) {
      ++found;
      names += ", " + heard.server.name();
    } else {
      absl::StrAppendFormat(&differing, "; %s has bootstrap_expect = %d", heard.server.name(),
                            heard.server.bootstrap_expect());
    }
  }
  if (!waiting.empty()) {
    return absl::StrFormat(
        "servers without data wait for the leader of a cluster that they have met: %s. Start that "
        "cluster's servers. If they are lost, restart the waiting servers to bootstrap a new "
        "cluster, and restore a snapshot",
        waiting);
  }
  if (expected == 0 && !differing.empty()) {
    return absl::StrFormat("the cluster is not bootstrapped: waiting for more servers besides %s%s",
                           names, differing);
  }
  if (expected == 0) {
    return absl::StrFormat("the cluster is not bootstrapped: bootstrap_expect is not set on %s",
                           names);
  }
  if (found >= expected) return {};
  return absl::StrFormat(
      "the cluster is not bootstrapped: waiting for bootstrap_expect = %d servers, found %s%s",
      expected, names, differing);
}

peer::v1::IntroduceResponse Joining::Answer(uint64_t now_ms, const Own& own,
                                            const peer::v1::IntroduceRequest& request) {
  peer::v1::IntroduceResponse answer;
  *answer.mutable_self() = self_;
  answer.set_cluster_id(own.cluster_id);
  answer.set_leader(own.leader);
  answer.set_has_state(own.has_state);
  answer.set_awaits_leader(AwaitsLeader(own));
  for (const peer::v1::Server& server : own.known) *answer.add_servers() = server;
  const uint64_t from = request.from().raft_id();
  // A server without bootstrap_expect starts at once, and never bootstraps a cluster itself.
  const bool defers = self_.bootstrap_expect() == 0
                          ? !own.has_state
                          : !own.started && from < self_.raft_id() &&
                                request.from().bootstrap_expect() == self_.bootstrap_expect();
  const bool may_give = request.claim() && defers && own.cluster_id.empty() && !bootstrap_ &&
                        (!GaveWord(now_ms) || word_to_ == from);
  if (may_give) {
    word_to_ = from;
    word_ms_ = now_ms;
    answer.set_claim_granted(true);
  }
  return answer;
}

}  // namespace pharos::cluster
