// A clock for tests and benchmarks.
#pragma once

#include "base/clock.h"

namespace pharos {

// A clock that stands still until told. One thread.
class ManualClock : public Clock {
 public:
  explicit ManualClock(absl::Time start = absl::FromUnixSeconds(1'700'000'000))
      : now_(start), monotonic_(MonotonicTime::FromNanos(absl::ToUnixNanos(start))) {}
  WallTime Now() const override { return WallTime(now_); }
  MonotonicTime Monotonic() const override { return monotonic_; }
  void Advance(absl::Duration by) {
    now_ += by;
    monotonic_ += by;
  }
  void StepWallClock(absl::Duration by) { now_ += by; }

 private:
  absl::Time now_;
  MonotonicTime monotonic_;
};

}  // namespace pharos
