// The part of RaftNode that keeps the leader's timers for sessions, lock delays and tombstones.

#include <algorithm>
#include <utility>

#include "cluster/raft/raft_node.h"

namespace pharos::cluster {
namespace {

// After a pause this long, clients have had no chance to renew their sessions.
constexpr uint64_t kPausedMs = 2'000;

}  // namespace

kv::Timers& RaftNode::KeyTimers() {
  const uint64_t now = Now();
  if (!key_timers_ || key_timers_term_ != led_term_ || now - key_timers_used_ms_ > kPausedMs) {
    key_timers_.emplace(state_machine_.keys(), now);
    key_timers_term_ = led_term_;
  }
  key_timers_used_ms_ = now;
  return *key_timers_;
}

void RaftNode::RunKeyTimers(int64_t now_unix_ms) {
  state_machine_.FreeKeyGarbage();
  ProposeUpkeep(now_unix_ms);
}

// An expiry is proposed in the term that started its timer, and is never forwarded or repeated.
void RaftNode::ProposeUpkeep(int64_t now_unix_ms) {
  if (closing_ || !is_ready()) return key_timers_.reset();
  kv::Timers& timers = KeyTimers();
  if (upkeep_pending_ || engine_.transferring()) return;
  std::optional<kv::v1::Upkeep> due = timers.TakeDue(state_machine_.keys(), Now());
  if (!due) return;
  log::v1::Entry entry;
  kv::v1::Request& request = *entry.add_requests();
  request.set_time_unix_ms(now_unix_ms);
  const auto end = [this, expired = due->expired_sessions_size()](const absl::Status& status) {
    upkeep_pending_ = false;
    if (!status.ok()) return key_timers_.reset();
    counters_.expired_sessions += static_cast<uint64_t>(expired);
  };
  *request.mutable_upkeep() = *std::move(due);
  upkeep_pending_ = true;
  if (const absl::Status proposed = ProposeEntry(entry, end); !proposed.ok()) end(proposed);
}

// Only a leader that a majority has just confirmed may promise that a session lives on.
void RaftNode::AnswerRenewals(Batch& batch) {
  const auto renewals = std::stable_partition(
      batch.begin(), batch.end(), [](const Waiting& each) { return !each.proposal.is_renewal(); });
  for (auto each = renewals; each != batch.end(); ++each) {
    Read(ReadMode::kConsistent, [this, waiting = std::move(*each)](const absl::Status& status) {
      if (!status.ok()) return waiting.proposal.done(status);
      KeyCall& call = *waiting.proposal.keys;
      const kv::v1::Session* const session =
          state_machine_.keys().FindSession(call.request.renew_session());
      if (session != nullptr && !(is_ready() && KeyTimers().Renew(*session, Now()))) {
        return proposals_.push_back(waiting);  // For the next leader, or after its expiry.
      }
      if (session != nullptr) *call.result.mutable_session() = *session;
      waiting.proposal.done(0);
    });
  }
  batch.erase(renewals, batch.end());
}

}  // namespace pharos::cluster
