// Decides whether a listener is overloaded, from how full its receive queue is. Pure. One thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace pharos::dns {

class Overload {
 public:
  // Work that is skipped under overload empties the queue, so the state outlasts its cause.
  static constexpr uint64_t kHoldMs = 1000;

  // Call after a turn of the loop that did not empty the queue. Both sizes have the same unit.
  void OnQueue(size_t queued, size_t capacity, uint64_t now_ms) {
    if (queued > capacity / 2) until_ms_ = now_ms + kHoldMs;
  }
  bool IsActive(uint64_t now_ms) const { return now_ms < until_ms_; }

 private:
  uint64_t until_ms_ = 0;
};

}  // namespace pharos::dns
