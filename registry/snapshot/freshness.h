// How far what is published may be believed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <utility>

#include "base/subscription.h"

namespace pharos::registry {

// Apart from kAbsent, a greater value is less to be relied on.
enum class Freshness : uint8_t {
  kAbsent,  // Nothing is known yet: that something is not there means nothing.
  kFresh,   // As new as it gets.
  kStale,   // Nobody is there to say what has changed since.
  // Stale, and newer data is expected: what it has is served, but a missing name is not denied.
  kCatchingUp,
  kExpired,  // Stale for longer than it may be served.
};

// Whether answers are served, but marked as stale.
constexpr bool IsStale(Freshness freshness) {
  return freshness == Freshness::kStale || freshness == Freshness::kCatchingUp;
}

// One thread writes, any may read.
class SharedFreshness {
 public:
  explicit SharedFreshness(Freshness first) : value_(first) {}

  Freshness load(std::memory_order order = std::memory_order_seq_cst) const {
    return value_.load(order);
  }
  // Returns the previous value.
  Freshness Set(Freshness next) {
    const Freshness before = value_.exchange(next);
    if (before != next) changed_.Emit();
    return before;
  }
  // Whether the catalog is a whole one, although perhaps from before the start.
  bool is_whole() const { return is_whole_; }
  // Whether it has been as new as the leader's since the start, so that what it lacks did not
  // exist.
  bool was_current() const { return was_current_; }
  void SetWhole() { is_whole_ = true; }
  void SetWasCurrent() { was_current_ = is_whole_ = true; }
  // Calls `listener` on the writer's thread after each change. From any thread.
  Subscription OnChange(std::function<void()> listener) const {
    return changed_.Add(std::move(listener));
  }

 private:
  std::atomic<Freshness> value_;
  std::atomic<bool> is_whole_ = false, was_current_ = false;
  mutable Signal<> changed_;
};

}  // namespace pharos::registry
