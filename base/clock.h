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

}  // namespace pharos
