// The two kinds of time, as types that do not convert into each other.
//
// Timeouts, intervals and ages use MonotonicTime. The wall clock can be stepped by hours, so it is
// only for dates: those that are shown, stored, signed or compared with another machine's.
#pragma once

#include <uv.h>

#include <atomic>
#include <cstdint>
#include <ostream>

#include "absl/time/clock.h"
#include "absl/time/time.h"

namespace pharos {

// Means nothing outside of this process. The default value lies decades before any Now().
class MonotonicTime {
 public:
  constexpr MonotonicTime() = default;
  static MonotonicTime Now() { return FromNanos(kBootNanos + static_cast<int64_t>(uv_hrtime())); }
  static constexpr MonotonicTime InfinitePast() { return MonotonicTime(-absl::InfiniteDuration()); }
  static constexpr MonotonicTime InfiniteFuture() {
    return MonotonicTime(absl::InfiniteDuration());
  }
  // For atomic variables and compact tables.
  static constexpr MonotonicTime FromNanos(int64_t nanos) {
    return MonotonicTime(absl::Nanoseconds(nanos));
  }
  int64_t nanos() const { return absl::ToInt64Nanoseconds(offset_); }
  static MonotonicTime FromMillis(uint64_t millis) {
    return MonotonicTime(absl::Milliseconds(millis));
  }
  uint64_t millis() const { return static_cast<uint64_t>(absl::ToInt64Milliseconds(offset_)); }

  MonotonicTime& operator+=(absl::Duration by) { return *this = *this + by; }
  MonotonicTime& operator-=(absl::Duration by) { return *this = *this - by; }
  friend MonotonicTime operator+(MonotonicTime a, absl::Duration b) {
    return MonotonicTime(a.offset_ + b);
  }
  friend MonotonicTime operator-(MonotonicTime a, absl::Duration b) {
    return MonotonicTime(a.offset_ - b);
  }
  friend absl::Duration operator-(MonotonicTime a, MonotonicTime b) {
    return a.offset_ - b.offset_;
  }
  friend constexpr bool operator==(MonotonicTime a, MonotonicTime b) {
    return a.offset_ == b.offset_;
  }
  friend constexpr bool operator<(MonotonicTime a, MonotonicTime b) {
    return a.offset_ < b.offset_;
  }
  friend constexpr bool operator>(MonotonicTime a, MonotonicTime b) { return b < a; }
  friend constexpr bool operator<=(MonotonicTime a, MonotonicTime b) { return !(b < a); }
  friend constexpr bool operator>=(MonotonicTime a, MonotonicTime b) { return !(a < b); }
  friend std::ostream& operator<<(std::ostream& out, MonotonicTime time) {
    return out << time.offset_;
  }

 private:
  static constexpr int64_t kBootNanos = 1'000'000'000'000'000'000;

  constexpr explicit MonotonicTime(absl::Duration offset) : offset_(offset) {}

  absl::Duration offset_;
};

// The same clock, for protocol code that counts in milliseconds.
inline uint64_t NowMs() { return MonotonicTime::Now().millis(); }

// For a time that one thread sets and others read.
class AtomicTime {
 public:
  explicit AtomicTime(MonotonicTime time = MonotonicTime::InfinitePast()) : nanos_(time.nanos()) {}
  void store(MonotonicTime time) { nanos_.store(time.nanos(), std::memory_order_release); }
  MonotonicTime load() const {
    const int64_t nanos = nanos_.load(std::memory_order_acquire);
    if (nanos == INT64_MAX) return MonotonicTime::InfiniteFuture();
    return nanos == INT64_MIN ? MonotonicTime::InfinitePast() : MonotonicTime::FromNanos(nanos);
  }

 private:
  std::atomic<int64_t> nanos_;
};

// A reading of the wall clock. It can be used as a date (absl::Time), but a deadline or an elapsed
// time cannot be computed from it. scripts/check-lifetimes refuses absl::Now().
class WallTime : public absl::Time {
 public:
  constexpr explicit WallTime(absl::Time date) : absl::Time(date) {}
  static WallTime Now() { return WallTime(absl::Now()); }
  // For arithmetic with dates, such as the days that a certificate has left.
  absl::Time date() const { return *this; }

  void operator+=(absl::Duration) = delete;  // NOLINT(bugprone-derived-method-shadowing-*)
  void operator-=(absl::Duration) = delete;  // NOLINT(bugprone-derived-method-shadowing-*)
};

void operator+(WallTime, absl::Duration) = delete;
void operator+(absl::Duration, WallTime) = delete;
void operator-(WallTime, absl::Duration) = delete;
void operator-(WallTime, absl::Time) = delete;
void operator-(absl::Time, WallTime) = delete;
void operator-(WallTime, WallTime) = delete;

}  // namespace pharos
