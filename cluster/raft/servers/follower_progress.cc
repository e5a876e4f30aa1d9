#include "cluster/raft/servers/follower_progress.h"

#include <algorithm>
#include <iterator>

namespace pharos::cluster {
namespace {

constexpr absl::Duration kReorderingMax = absl::Seconds(3);
constexpr absl::Duration kCommitHistory = absl::Minutes(1);

}  // namespace

void FollowerProgress::OnLog(uint64_t id, std::optional<uint64_t> last_index, uint64_t term) {
  if (last_index) followers_[id].last_index = *last_index;
  followers_[id].term = term;
}

bool FollowerProgress::OnDenial(uint64_t id, bool denies, MonotonicTime now) {
  std::optional<MonotonicTime>& since = followers_[id].denies_since;
  since = denies ? std::optional(since.value_or(now)) : std::nullopt;
  if (!denies || now - *since < kReorderingMax) return false;
  since = now;
  return true;
}

void FollowerProgress::OnHealth(uint64_t id, bool is_healthy, MonotonicTime now) {
  std::optional<MonotonicTime>& since = followers_[id].healthy_since;
  since = is_healthy ? std::optional(since.value_or(now)) : std::nullopt;
}

void FollowerProgress::OnCommit(uint64_t commit_index, MonotonicTime now) {
  committed_.try_emplace(commit_index, now);
  // One old record stays, for a server that lacks even that entry.
  while (committed_.size() > 1 && now - std::next(committed_.begin())->second > kCommitHistory) {
    committed_.erase(committed_.begin());
  }
}

void FollowerProgress::Describe(uint64_t match_index, MonotonicTime now,
                                AutopilotServer& server) const {
  server.last_contact = absl::InfiniteDuration();
  const auto found = followers_.find(server.id);
  if (found == followers_.end()) return;
  const Follower& follower = found->second;
  server.last_contact = now - follower.heard;
  server.stable_for = now - follower.healthy_since.value_or(now);
  server.last_index = std::max(follower.last_index, match_index);
  server.last_term = follower.term;
  server.disk_fault = follower.disk_fault;
  server.is_stopping = follower.is_stopping;
  const auto lacked = committed_.upper_bound(server.last_index);
  if (lacked != committed_.end()) server.behind_for = now - lacked->second;
}

}  // namespace pharos::cluster
