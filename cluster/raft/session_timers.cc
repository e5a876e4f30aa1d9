#include "cluster/raft/session_timers.h"

#include <utility>

namespace pharos::cluster {
namespace {

// After a longer pause of this process, clients have had no chance to renew their sessions.
constexpr absl::Duration kPauseMax = absl::Seconds(2);

}  // namespace

kv::Timers& SessionTimers::Running() {
  const MonotonicTime now = node_.Now();
  if (!timers_ || term_ != node_.led_term || now - last_used_ > kPauseMax) {
    timers_.emplace(node_.state.keys(), now);
    term_ = node_.led_term;
  }
  last_used_ = now;
  return *timers_;
}

void SessionTimers::ProposeDue(int64_t now_unix_ms) {
  tombstones_.Advance(node_.state.keys(), node_.Now(), tombstone_bytes_max_);
  if (!node_.is_ready_leader()) return timers_.reset();
  kv::Timers& timers = Running();
  if (is_proposing_ || is_outcome_unknown() || node_.engine.transferring()) return;
  std::optional<kv::v1::Upkeep> due = timers.TakeDue(node_.Now());
  if (const uint64_t index = tombstones_.TakeDue(); index > 0) {
    (due ? *due : due.emplace()).set_reap_index(index);
  }
  if (!due && !node_.state.keys().sessions.empty() && !HasAppliedOwnEntry()) due.emplace();
  if (!due) return;
  log::v1::Entry entry;
  kv::v1::Request& request = *entry.add_requests();
  request.set_time_unix_ms(now_unix_ms);
  const auto end = [this, expired = due->expired_sessions_size()](const absl::Status& status) {
    is_proposing_ = false;
    if (absl::IsAborted(status)) given_up_index_ = node_.engine.last_index();
    if (!status.ok()) return timers_.reset();
    expired_sessions_ += static_cast<uint64_t>(expired);
  };
  *request.mutable_upkeep() = *std::move(due);
  is_proposing_ = true;
  proposed_term_ = node_.led_term;
  given_up_index_ = 0;
  if (const absl::Status proposed = node_.engine.Propose(EncodeEntry(entry), end); !proposed.ok())
    end(proposed);
}

void SessionTimers::OnApplied(bool was_restore) {
  const kv::TimerEvents events = node_.state.TakeTimerEvents();
  if (was_restore) {
    timers_.reset();
    tombstones_ = {};
  }
  if (timers_) timers_->Follow(events, node_.Now());
}

}  // namespace pharos::cluster
