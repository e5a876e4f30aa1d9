// The memory of one listener's connections. It is taken from the budget in blocks, so that a query
// rarely takes the budget's lock. Each block is a small share, and so comes from the reserve.
#pragma once

#include <cstddef>
#include <deque>

#include "base/memory/memory_budget.h"

namespace pharos::dns {

// One thread.
class ConnectionMemory {
 public:
  // A listener may use this much even if the budget has no room.
  static constexpr size_t kGuaranteedBytes = size_t{1} << 20;

  explicit ConnectionMemory(MemoryBudget& budget) : budget_(budget) {}

  // One connection now holds `after` bytes instead of `before`.
  void Change(size_t before, size_t after) { held_bytes_ += after - before; }
  // Takes blocks until they cover what is held. False if the budget has too few.
  bool Cover() {
    while (held_bytes_ > covered_bytes_) {
      if (!blocks_.emplace_back("dns", budget_).TryResize(kSmallShareBytes)) {
        blocks_.pop_back();
        return false;
      }
      covered_bytes_ += kSmallShareBytes;
    }
    return true;
  }
  // Returns the blocks that are no longer needed.
  void Trim() {
    while (!blocks_.empty() && held_bytes_ + kSmallShareBytes <= covered_bytes_) {
      blocks_.pop_back();
      covered_bytes_ -= kSmallShareBytes;
    }
  }

 private:
  MemoryBudget& budget_;
  std::deque<MemoryShare> blocks_;
  size_t held_bytes_ = 0, covered_bytes_ = kGuaranteedBytes;
};

}  // namespace pharos::dns
