// The time, as the edges read it and hand it inward; protocol code takes a time and never asks.
#pragma once

#include "base/times.h"

namespace pharos {

class Clock {
 public:
  virtual ~Clock() = default;
  virtual WallTime Now() const = 0;
  virtual MonotonicTime Monotonic() const { return MonotonicTime::Now(); }

  // For a time that is stored across restarts.
  absl::Time ToDate(MonotonicTime time) const { return Now().date() + (time - Monotonic()); }
  MonotonicTime FromDate(absl::Time date) const { return Monotonic() + (date - Now().date()); }
};

// The machine's clocks. Thread-safe.
class RealClock : public Clock {
 public:
  WallTime Now() const override { return WallTime::Now(); }
};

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
