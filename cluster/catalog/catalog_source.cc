#include "cluster/catalog/catalog_source.h"

#include <algorithm>

namespace pharos::cluster {
namespace {

// Each attempt verifies the whole log, so the pause doubles while the disk keeps failing.
constexpr absl::Duration kReopenPauseMin = absl::Seconds(2), kReopenPauseMax = absl::Seconds(16);
// A server that diverges more often has a fault that a new log does not mend.
constexpr absl::Duration kDivergesAtMostEvery = absl::Hours(1);
// If the others have no leader for so long, they may need the vote of a diverged server.
constexpr absl::Duration kLeaderlessMax = absl::Seconds(5);

}  // namespace

std::optional<CatalogSource::Reopen> CatalogSource::Next(const Input& input, MonotonicTime now) {
  state_ = input.is_storing        ? State::kStoring
           : input.is_led_by_other ? State::kFollowing
                                   : State::kAlone;
  if (!input.is_unloaded || is_opening_ || exclusion_ != Exclusion::kNone) return std::nullopt;
  if (is_diverged_) return NextRepair(input, now);
  if (!reopen_at_) {
    const bool fails_again = now - reopened_at_ < kReopenPauseMax;
    pause_ =
        fails_again ? std::clamp(2 * pause_, kReopenPauseMin, kReopenPauseMax) : kReopenPauseMin;
    reopen_at_ = now + pause_;
  }
  if (now < *reopen_at_) return std::nullopt;
  reopen_at_.reset();
  reopened_at_ = now;
  is_opening_ = true;
  // An empty log must not take the place of what may be the only copy of the catalog.
  return Reopen{.may_create = state_ == State::kFollowing || !input.has_catalog};
}

std::optional<CatalogSource::Reopen> CatalogSource::NextRepair(const Input& input,
                                                               MonotonicTime now) {
  if (input.is_led_by_other) led_at_ = now;
  const bool repairs = may_repair_ && input.is_led_by_other && input.is_state_trusted;
  if (!repairs && now - led_at_ < kLeaderlessMax) return std::nullopt;
  if (repairs) repaired_at_ = now;
  is_diverged_ = false;
  is_opening_ = true;
  return Reopen{.may_create = repairs, .discards_log = repairs};
}

void CatalogSource::OnDiverged(MonotonicTime now) {
  is_diverged_ = true;
  may_repair_ = now - repaired_at_ >= kDivergesAtMostEvery;
  led_at_ = now;
}

}  // namespace pharos::cluster
