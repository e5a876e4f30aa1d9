// When a client agent saves its replica. The copy is needed only by a start without servers, so
// while they answer, it may lag to spare the disk. No I/O.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/times.h"

namespace pharos::cluster {

enum class SaveUrgency : uint8_t { kRoutine, kSoon, kNow };

class SaveSchedule {
 public:
  // After a crash, the copy must not count as much older than it is, compared with `max_stale`.
  explicit SaveSchedule(absl::Duration max_stale) : lag_max_(max_stale / 10) {}

  void OnIndex(uint64_t index, MonotonicTime now) {
    if (index != index_) changed_at_ = now;
    index_ = index;
  }

  // Whether to write the changes, or only the date if there are none. True counts as that write.
  bool TakeTurn(bool has_changes, SaveUrgency urgency, MonotonicTime now) {
    absl::Duration interval = has_changes ? kChangesInterval : kDateInterval;
    // A burst of changes is saved at its end, unless that happens too often.
    const bool has_ended = has_changes && now - changed_at_ >= kQuiet;
    if (urgency == SaveUrgency::kSoon ||
        (has_ended && paid_until_ - now < kBurst * kChangesInterval))
      interval = kIntervalMin;
    interval = std::max(std::min(interval, lag_max_), kIntervalMin);
    if (urgency != SaveUrgency::kNow && now - (has_changes ? saved_at_ : dated_at_) < interval)
      return false;
    dated_at_ = now;
    if (!has_changes) return true;
    saved_at_ = now;
    if (urgency == SaveUrgency::kRoutine)
      paid_until_ = std::max(paid_until_, now) + kChangesInterval;
    return true;
  }

 private:
  static constexpr absl::Duration kIntervalMin = absl::Seconds(10);
  static constexpr absl::Duration kQuiet = absl::Seconds(7);
  static constexpr absl::Duration kChangesInterval = absl::Minutes(10);  // On average.
  static constexpr absl::Duration kDateInterval = absl::Hours(1);
  static constexpr int kBurst = 10;  // Saves ahead of the average.

  const absl::Duration lag_max_;
  uint64_t index_ = 0;
  MonotonicTime changed_at_, paid_until_ = MonotonicTime::InfinitePast();
  MonotonicTime saved_at_ = MonotonicTime::InfinitePast(), dated_at_ = saved_at_;
};

}  // namespace pharos::cluster
