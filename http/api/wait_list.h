// Requests that are held on one HTTP thread until a deadline, unless their client leaves or they
// are removed first. It knows nothing of what they wait for.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "base/random.h"
#include "base/threads/deadline_timer.h"
#include "http/server/exchange.h"

namespace pharos::http {

// On the loop's thread.
class WaitList {
 public:
  // Each is called after the requests have left the list.
  struct Events {
    std::function<void(const std::vector<uint64_t>& ids)> expired;
    std::function<void(uint64_t id)> gone;
  };

  // Borrows the loop.
  WaitList(Loop& loop, uint64_t seed, Events events)
      : random_(seed), events_(std::move(events)), deadlines_(loop.uv(), [this](const auto& due) {
          std::vector<uint64_t> ids(due.size());
          std::ranges::transform(due, ids.begin(), [](const auto& item) { return item.first; });
          events_.expired(ids);
        }) {}

  // Holds it for `wait` and up to a sixteenth more, so that clients that began together do not come
  // back together. IDs grow.
  uint64_t Add(Exchange& exchange, absl::Duration wait) {
    const int64_t jitter_ms = std::max<int64_t>(absl::ToInt64Milliseconds(wait) / 16, 1);
    return AddExactly(exchange, wait + absl::Milliseconds(random_.Below(jitter_ms)));
  }
  uint64_t AddExactly(Exchange& exchange, absl::Duration wait) {
    const uint64_t id = next_id_++;
    deadlines_.Set(id, wait);
    exchange.OnGone([this, id] {
      if (Remove(id)) events_.gone(id);
    });
    return id;
  }
  // False if it is not in the list.
  bool Remove(uint64_t id) { return deadlines_.Take(id).has_value(); }

 private:
  Random random_;
  const Events events_;
  DeadlineTimer<uint64_t> deadlines_;
  uint64_t next_id_ = 0;
};

}  // namespace pharos::http
