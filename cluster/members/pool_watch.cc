#include "cluster/members/pool_watch.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::cluster {
namespace {

// Who is missing from the pool may just be joining it.
constexpr uint64_t kPatienceMs = 10'000;
constexpr uint64_t kSayMs = 60'000;
// Gossip has noticed by then if the server is down.
constexpr absl::Duration kCutOffAfter = absl::Seconds(15);

const AutopilotServer* Find(const AutopilotState& state, uint64_t id) {
  const auto found = std::find_if(state.servers.begin(), state.servers.end(),
                                  [id](const AutopilotServer& server) { return server.id == id; });
  return found == state.servers.end() ? nullptr : &*found;
}

}  // namespace

bool IsOutsider(const AutopilotState& state, const PoolView& pool) {
  int seen = 0, unseen = 0;
  for (const AutopilotServer& server : state.servers) {
    if (server.role != RaftRole::kVoter) continue;
    if (server.id == pool.self) {
      ++seen;
    } else if (!IsSilent(server)) {
      ++(pool.has(server.server) ? seen : unseen);
    }
  }
  return unseen > seen || (unseen > 0 && unseen == seen && !pool.anybody);
}

void JudgePool(const PoolView& pool, AutopilotState& state) {
  const bool outsider = IsOutsider(state, pool);
  for (AutopilotServer& server : state.servers) {
    const bool outside = server.id == pool.self ? outsider : !outsider && !pool.has(server.server);
    if (outside) server.healthy = false;
    if (state.known && pool.anybody && server.last_contact >= kCutOffAfter &&
        pool.has(server.server)) {
      state.faults.push_back(absl::StrFormat(
          "server %s is alive in the gossip pool but does not answer the leader: check its log "
          "and the connection to %s",
          server.server.name(), server.server.address()));
    }
  }
  SummarizeHealth(state);
}

uint64_t FindSuccessor(const AutopilotState& state, const PoolView& pool) {
  const bool outsider = IsOutsider(state, pool);
  for (const AutopilotServer& server : state.servers) {
    const bool votes = server.role == RaftRole::kVoter && !server.leader && server.id != pool.self;
    // An outsider leads none of those that it sees, but one of the others.
    if (votes && !IsSilent(server) && pool.has(server.server) != outsider) return server.id;
  }
  return 0;
}

PoolWatch::Step PoolWatch::Watch(uint64_t now_ms, const AutopilotState& state,
                                 const PoolView& pool) {
  Step step;
  std::map<uint64_t, Missing> missing;
  for (const AutopilotServer& server : state.servers) {
    // Only the leader hears from all; the others hear from it.
    if (server.id == pool.self || IsSilent(server) || pool.has(server.server)) continue;
    const auto before = missing_.find(server.id);
    Missing& of = missing[server.id];
    of = before == missing_.end() ? Missing{.since_ms = now_ms, .said_ms = 0} : before->second;
    const bool said = of.said_ms != 0 && now_ms - of.said_ms < kSayMs;
    if (now_ms - of.since_ms < kPatienceMs || said) continue;
    of.said_ms = now_ms;
    step.errors.push_back(absl::StrFormat(
        "A Raft peer is missing from this server's gossip pool: server=%s address=%s. Either the "
        "gossip keys (encrypt) differ or a gossip port (serf_lan, TCP and UDP) is unreachable. "
        "Until this is fixed, the server outside the pool is unhealthy and cannot be the leader",
        server.server.name(), server.server.address()));
  }
  missing_ = std::move(missing);
  const AutopilotServer* const self = Find(state, pool.self);
  if (self == nullptr || !self->leader || !IsOutsider(state, pool)) {
    hand_over_ms_ = 0;
    return step;
  }
  if (hand_over_ms_ == 0) hand_over_ms_ = now_ms + kPatienceMs;
  if (now_ms < hand_over_ms_) return step;
  // Where nobody sees anybody it goes round, but not quickly.
  hand_over_ms_ = now_ms + kSayMs;
  step.hand_to = FindSuccessor(state, pool);
  if (step.hand_to != 0) {
    step.errors.push_back(
        absl::StrFormat("This leader is outside the other servers' gossip pool and cannot tell "
                        "which nodes are alive: transferring leadership to %s",
                        Find(state, step.hand_to)->server.name()));
  }
  return step;
}

}  // namespace pharos::cluster
