// How far what is published may be believed.
#pragma once

#include <atomic>
#include <cstdint>

namespace pharos::registry {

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

// One thread writes, any may read; nothing else is ordered by it.
using SharedFreshness = std::atomic<Freshness>;

}  // namespace pharos::registry
