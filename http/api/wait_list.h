// Requests that are held on one HTTP thread until a deadline, unless their client leaves or they
// are removed first. It knows nothing of what they wait for.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/random.h"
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

  // Borrows the loop and the clock.
  WaitList(Loop& loop, const Clock& clock, uint64_t seed, Events events)
      : clock_(clock), random_(seed), events_(std::move(events)), timer_(loop.uv()) {}

  // Holds it for `wait` and up to a sixteenth more, so that clients that began together do not come
  // back together. IDs grow.
  uint64_t Add(Exchange& exchange, absl::Duration wait);
  // False if it is not in the list.
  bool Remove(uint64_t id);

 private:
  void SetTimer();
  void Expire();

  const Clock& clock_;
  Random random_;
  const Events events_;
  LoopTimer timer_;
  uint64_t next_id_ = 0;
  absl::flat_hash_map<uint64_t, MonotonicTime> deadlines_;
  std::set<std::pair<MonotonicTime, uint64_t>> by_deadline_;
};

}  // namespace pharos::http
