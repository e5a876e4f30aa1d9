// How current a client agent's copy of the catalog is. It is in step while the followed server has
// a leader and the copy has all which that server has announced. It does no I/O and reads no clock.
// One thread, except for last_contact.
#pragma once

#include "base/times.h"
#include "registry/freshness.h"

namespace pharos::cluster {

class ReplicaFreshness {
 public:
  // Gossip needs `join_time` after the start to tell of servers.
  ReplicaFreshness(MonotonicTime start, absl::Duration join_time, absl::Duration max_stale)
      : start_(start),
        max_stale_(max_stale),
        contact_(start),
        out_of_step_since_(start + join_time) {}

  // The copy on disk was current at that time.
  void OnLoaded(MonotonicTime current_at);
  // The server names a leader that it last heard from `silence` ago. Returns whether that is
  // recent enough to trust its catalog.
  bool OnLeader(absl::Duration silence, MonotonicTime now);
  // Whether OnLeader has returned true recently.
  bool IsLed(MonotonicTime now) const;
  // Called for each message that finds it in step. Returns true if it was not before.
  bool OnInStep();
  void OnOutOfStep(MonotonicTime now);

  bool is_in_step() const { return is_in_step_; }
  // Whether it has been in step at any time since the start.
  bool was_in_step() const { return was_in_step_; }
  // Whether it has been out of step for longer than a move to another server takes. This agent's
  // own changes then take effect locally; any sooner, they would appear, disappear and reappear.
  bool IsCutOff(MonotonicTime now) const;
  // Only for an agent that has a copy. `has_leader`: a leader is known, so newer data is expected.
  registry::Freshness Judge(bool has_leader, MonotonicTime now) const;
  // When the copy was last known to be current; the infinite past if never.
  MonotonicTime current_at() const { return current_at_; }
  // When a server last heard from the leader. From any thread.
  MonotonicTime last_contact() const { return contact_.load(); }

 private:
  const MonotonicTime start_;
  const absl::Duration max_stale_;
  AtomicTime contact_;
  MonotonicTime out_of_step_since_;
  MonotonicTime led_at_ = MonotonicTime::InfinitePast();
  MonotonicTime current_at_ = MonotonicTime::InfinitePast();
  bool is_in_step_ = false, was_in_step_ = false;
};

}  // namespace pharos::cluster
