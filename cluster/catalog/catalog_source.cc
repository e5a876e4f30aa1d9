#include "cluster/catalog/catalog_source.h"

#include <algorithm>
#include <utility>

namespace pharos::cluster {
namespace {

// Each attempt verifies the whole log, so the pause doubles while the disk keeps failing.
constexpr absl::Duration kReopenPauseMin = absl::Seconds(2), kReopenPauseMax = absl::Seconds(16);
// A server that diverges more often has a fault that a new log does not mend.
constexpr absl::Duration kDivergesAtMostEvery = absl::Hours(1);

}  // namespace

std::optional<CatalogSource::Reopen> CatalogSource::Next(const Input& input, MonotonicTime now) {
  state_ = input.is_storing        ? State::kStoring
           : input.is_led_by_other ? State::kFollowing
                                   : State::kAlone;
  if (!input.is_unloaded || is_opening_ || exclusion_ != Exclusion::kNone) return std::nullopt;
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

void CatalogSource::OnDiverged(MonotonicTime now) {
  if (now - std::exchange(diverged_at_, now) < kDivergesAtMostEvery)
    exclusion_ = Exclusion::kDivergedTwice;
  reopen_at_ = now;
}

}  // namespace pharos::cluster
