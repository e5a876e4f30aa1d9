#include "cluster/catalog/freshness_tracker.h"

#include <utility>

#include "base/log/log.h"
#include "cluster/paths/freshness_limits.h"

namespace pharos::cluster {

using registry::Freshness;

void FreshnessTracker::OnLoaded(MonotonicTime current_at, bool is_complete, MonotonicTime now) {
  current_at_ = current_at;
  denies_from_ = is_complete ? now + kFindServer : MonotonicTime::InfiniteFuture();
  if (is_complete) shared_.SetWhole();
}

bool FreshnessTracker::OnCurrent(MonotonicTime current_at) {
  current_at_ = current_at;
  denies_from_ = MonotonicTime::InfinitePast();
  shared_.SetWasCurrent();
  if (std::exchange(has_warned_, false))
    PHAROS_LOG(kInfo, component_, "The catalog is up to date again");
  return shared_.Set(Freshness::kFresh) != Freshness::kFresh;
}

void FreshnessTracker::OnBehind(bool expects_newer, MonotonicTime now) {
  if (!has_catalog()) return;
  const Freshness next = now - current_at_ > max_stale_        ? Freshness::kExpired
                         : expects_newer || now < denies_from_ ? Freshness::kCatchingUp
                                                               : Freshness::kStale;
  const Freshness before = shared_.Set(next);
  const bool is_starting = before == Freshness::kAbsent && next == Freshness::kCatchingUp;
  if (before == next || is_starting || (std::exchange(has_warned_, true) && IsStale(next))) return;
  PHAROS_LOG(
      kWarn, component_, "The catalog is stale: no leader has confirmed it for %s. It is %s",
      absl::FormatDuration(absl::Ceil(now - current_at_, absl::Seconds(1))),
      IsStale(next) ? "still being served" : "no longer being served (dns_config.max_stale)");
}

}  // namespace pharos::cluster
