// An identity for immutable values that readers can remember. Unlike an address, it is never
// reused.
#pragma once

#include <atomic>
#include <cstdint>

namespace pharos::registry {

// Unique in the process and never 0. A copy gets a new number, as it is about to be changed.
class Identity {
 public:
  Identity() = default;
  Identity(const Identity&) {}
  // NOLINTNEXTLINE(bugprone-unhandled-self-assignment,cert-oop54-cpp): reads nothing of the other.
  Identity& operator=(const Identity&) {
    value_ = Next();
    return *this;
  }

  uint64_t value() const { return value_; }

 private:
  static uint64_t Next() {
    static std::atomic<uint64_t> next{1};
    return next.fetch_add(1, std::memory_order_relaxed);
  }

  uint64_t value_ = Next();
};

}  // namespace pharos::registry
