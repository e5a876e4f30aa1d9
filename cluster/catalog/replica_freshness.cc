#include "cluster/catalog/replica_freshness.h"

#include <algorithm>
#include <utility>

#include "cluster/follow/freshness_limits.h"

namespace pharos::cluster {

void ReplicaFreshness::OnLoaded(MonotonicTime current_at) {
  current_at_ = current_at;
  contact_.store(std::min(current_at, start_));
}

bool ReplicaFreshness::OnLeader(absl::Duration silence, MonotonicTime now) {
  contact_.store(now - silence);
  if (silence >= kStaleAfter) return false;
  led_at_ = now;
  return true;
}

bool ReplicaFreshness::IsLed(MonotonicTime now) const { return now - led_at_ < kStaleAfter; }

bool ReplicaFreshness::OnInStep() {
  current_at_ = contact_.load();
  was_in_step_ = true;
  return !std::exchange(is_in_step_, true);
}

void ReplicaFreshness::OnOutOfStep(MonotonicTime now) {
  if (std::exchange(is_in_step_, false)) out_of_step_since_ = now;
}

bool ReplicaFreshness::IsCutOff(MonotonicTime now) const {
  return !is_in_step_ && now >= out_of_step_since_ + kOwnChangesAfter;
}

registry::Freshness ReplicaFreshness::Judge(bool has_leader, MonotonicTime now) const {
  using registry::Freshness;
  // A move to another server takes a moment, and makes nothing stale.
  if (is_in_step_ || (was_in_step_ && now - current_at_ < kFindServer)) return Freshness::kFresh;
  if (now - current_at_ > max_stale_) return Freshness::kExpired;
  return has_leader || now - start_ < kFindServer ? Freshness::kCatchingUp : Freshness::kStale;
}

}  // namespace pharos::cluster
