// Runs kv::Timers while this server leads, and proposes what becomes due: the end of sessions, lock
// delays and tombstones.
#pragma once

#include <cstdint>
#include <optional>

#include "cluster/raft/node_context.h"
#include "kv/timers.h"

namespace pharos::cluster {

class SessionTimers {
 public:
  explicit SessionTimers(NodeContext& node) : node_(node) {}

  // An expiry is proposed in the term that started its timer, and is never forwarded or repeated.
  void ProposeDue(int64_t now_unix_ms);
  // False if this server does not lead, has applied no entry of its term yet, or has already
  // proposed the session's expiry.
  bool Renew(const kv::v1::Session& session) {
    return node_.is_ready_leader() && HasAppliedOwnEntry() && !is_outcome_unknown() &&
           Running().Renew(session, node_.Now());
  }
  // Beyond it, tombstones are dropped early.
  void SetTombstoneBytesMax(size_t bytes) { tombstone_bytes_max_ = bytes; }
  // After each entry.
  void OnApplied(bool was_restore);
  uint64_t expired_sessions() const { return expired_sessions_; }

 private:
  // Starts all timers anew in a new term, and after a pause.
  kv::Timers& Running();
  // Until then, an expiry that only a former leader has in its log may still be committed. libraft
  // begins a term with an entry only if the log has uncommitted ones.
  bool HasAppliedOwnEntry() const {
    return node_.engine.log().TermAt(node_.engine.last_applied()) == node_.led_term;
  }
  // A leader whose commits are blocked gives up on a proposal, which may still take effect.
  bool is_outcome_unknown() const {
    return proposed_term_ == node_.led_term && node_.engine.last_applied() < given_up_index_;
  }

  NodeContext& node_;
  std::optional<kv::Timers> timers_;
  kv::TombstoneTimer tombstones_;
  size_t tombstone_bytes_max_ = kv::TombstoneTimer::kBytesMax;
  uint64_t term_ = 0;
  MonotonicTime last_used_;
  bool is_proposing_ = false;
  uint64_t proposed_term_ = 0, given_up_index_ = 0;
  uint64_t expired_sessions_ = 0;
};

}  // namespace pharos::cluster
