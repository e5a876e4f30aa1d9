#include "cluster/catalog/server_freshness.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/follow/freshness_limits.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kStoreContactInterval = absl::Seconds(10);

}  // namespace

using registry::Freshness;

void ServerFreshness::OnStart(bool has_catalog, LastContact::LogPosition position,
                              absl::Time last_change) {
  started_ = clock_.Monotonic();
  had_catalog_ = has_catalog;
  confirmed_.Load(last_change);
  if (!has_catalog) return;
  stored_age_ms_ =
      absl::ToInt64Milliseconds(std::max(started_ - confirmed_.time(), absl::ZeroDuration()));
  // Later entries are applied only when a leader says so. But a leader that lost its majority
  // stops with entries that were never committed.
  had_whole_catalog_ = position.applied == position.last || confirmed_.StoppedAt(position);
}

void ServerFreshness::OnStop(LastContact::LogPosition position) const {
  if (was_confirmed_) confirmed_.StoreStop(position);
}

bool ServerFreshness::OnConfirmed() {
  if (freshness_.Set(Freshness::kFresh) == Freshness::kFresh) return false;
  was_confirmed_ = true;
  confirmed_.Set(clock_.Monotonic());
  stored_at_ = MonotonicTime::InfinitePast();
  return true;
}

void ServerFreshness::OnSilence(absl::Duration silence, Standing standing) {
  if (freshness_.load() != Freshness::kFresh) return;
  const MonotonicTime now = clock_.Monotonic();
  confirmed_.Set(now - silence);
  if (standing.is_storing && (silence > kStaleAfter || now - stored_at_ >= kStoreContactInterval)) {
    stored_at_ = now;
    confirmed_.Store();
  }
  if (silence <= kStaleAfter) return;
  // Others may have gone on without this server.
  freshness_.Set(Judge(standing));
  PHAROS_LOG(kWarn, "agent.server", "The catalog is stale: no leader has confirmed it for %s",
             absl::FormatDuration(kStaleAfter));
}

void ServerFreshness::OnBehind(Standing standing) {
  const Freshness freshness = Judge(standing);
  if (freshness_.Set(freshness) == freshness || freshness != Freshness::kExpired) return;
  PHAROS_LOG(kWarn, "agent.server",
             "DNS has stopped answering from the catalog: no leader has confirmed it for more "
             "than %s (dns_config.max_stale)",
             absl::FormatDuration(max_stale_));
}

Freshness ServerFreshness::Judge(Standing standing) const {
  const MonotonicTime now = clock_.Monotonic();
  if (!was_confirmed_ && !had_catalog_) {
    if (standing.is_leader && standing.has_catalog) return Freshness::kCatchingUp;
    // A follower that replays the log from its beginning passes through states that are long gone.
    if (freshness_.load() == Freshness::kAbsent) return Freshness::kAbsent;
    // It answered as the leader, and keeps that catalog.
    return now - started_ > max_stale_ ? Freshness::kExpired : Freshness::kCatchingUp;
  }
  if (now - confirmed_.time() > max_stale_) return Freshness::kExpired;
  const bool is_starting =
      !was_confirmed_ && (!had_whole_catalog_ || has_loss_ || now - started_ < kFindServer);
  return standing.is_led || is_starting ? Freshness::kCatchingUp : Freshness::kStale;
}

Knowledge ServerFreshness::knowledge() const {
  if (was_confirmed_) return Knowledge::kAll;
  return had_whole_catalog_ ? Knowledge::kWhatItHas : Knowledge::kNothing;
}

}  // namespace pharos::cluster
