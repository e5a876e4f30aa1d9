#include "http/api/wait_list.h"

#include <algorithm>

namespace pharos::http {

uint64_t WaitList::Add(Exchange& exchange, absl::Duration wait) {
  constexpr int kJitterPart = 16;
  const auto jitter_ms =
      static_cast<uint32_t>(std::max<int64_t>(absl::ToInt64Milliseconds(wait) / kJitterPart, 1));
  const MonotonicTime deadline =
      clock_.Monotonic() + wait + absl::Milliseconds(random_.Below(jitter_ms));
  const uint64_t id = next_id_++;
  exchange.OnGone([this, id] {
    if (Remove(id)) events_.gone(id);
  });
  deadlines_.emplace(id, deadline);
  by_deadline_.emplace(deadline, id);
  if (by_deadline_.begin()->second == id) SetTimer();
  return id;
}

bool WaitList::Remove(uint64_t id) {
  const auto found = deadlines_.extract(id);
  if (found.empty()) return false;
  by_deadline_.erase({found.mapped(), id});
  if (deadlines_.empty()) timer_.Cancel();
  return true;
}

void WaitList::SetTimer() {
  if (by_deadline_.empty()) return;
  const absl::Duration left = by_deadline_.begin()->first - clock_.Monotonic();
  timer_.Once(std::max(left, absl::ZeroDuration()), [this] { Expire(); });
}

void WaitList::Expire() {
  const MonotonicTime now = clock_.Monotonic();
  std::vector<uint64_t> expired;
  while (!by_deadline_.empty() && by_deadline_.begin()->first <= now) {
    Remove(expired.emplace_back(by_deadline_.begin()->second));
  }
  SetTimer();
  if (!expired.empty()) events_.expired(expired);
}

}  // namespace pharos::http
