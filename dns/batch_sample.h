// Chooses the batches of one DNS thread whose duration is measured. Reading the clock twice for
// every batch of one query would be felt.
#pragma once

#include <cstdint>

#include "base/random.h"

namespace pharos::dns {

class BatchSample {
 public:
  static constexpr uint32_t kMeanGap = 16;
  // So many batches after Restart are all measured, which makes a quiet thread's figures exact.
  static constexpr uint32_t kMeasuredAfterRestart = 64;

  explicit BatchSample(uint64_t seed) : random_(seed) {}

  // Counts a batch. Returns how many batches its duration stands for; 0: it is not measured.
  uint32_t Next() {
    if (--left_ != 0) [[likely]]
      return 0;
    const uint32_t weight = gap_;
    if (without_gap_ > 0) --without_gap_;
    // With a fixed gap, queries that repeat in a pattern would always or never be measured.
    left_ = gap_ = without_gap_ > 0 ? 1 : 1 + random_.Below(2 * kMeanGap - 1);
    return weight;
  }
  void Restart() {
    left_ = gap_ = 1;
    without_gap_ = kMeasuredAfterRestart;
  }

 private:
  uint32_t left_ = 1, gap_ = 1, without_gap_ = 0;
  Random random_;
};

}  // namespace pharos::dns
