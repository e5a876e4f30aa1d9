// Measures for how long a loop's callbacks keep it from its timers and sockets. On its thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/time/time.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"

namespace pharos {

class LoopMeter {
 public:
  // For a loop that allows visits.
  explicit LoopMeter(Loop& loop) : loop_(loop), busy_ns_(ReadBusyNs()) {
    uv_prepare_start(prepare_.Init(this, uv_prepare_init, loop.uv()), [](uv_prepare_t* prepare) {
      static_cast<LoopMeter*>(prepare->data)->OnIteration();
    });
  }

  // In this minute and the one before. The callbacks of one iteration count as one.
  absl::Duration longest() const {
    return absl::Nanoseconds(std::max({longest_ns_, former_ns_, ReadBusyNs() - busy_ns_}));
  }

 private:
  uint64_t ReadBusyNs() const { return uv_hrtime() - loop_.idle_ns(); }
  void OnIteration() {
    const uint64_t minute = uv_now(loop_.uv()) / 60'000;
    if (std::exchange(minute_, minute) != minute) former_ns_ = std::exchange(longest_ns_, 0);
    const uint64_t before = std::exchange(busy_ns_, ReadBusyNs());
    longest_ns_ = std::max(longest_ns_, busy_ns_ - before);
  }

  Loop& loop_;
  uint64_t busy_ns_, longest_ns_ = 0, former_ns_ = 0, minute_ = 0;
  UvHandle<uv_prepare_t> prepare_;
};

}  // namespace pharos
