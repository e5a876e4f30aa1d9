#include "base/times.h"

#include <gtest/gtest.h>

#include <type_traits>

#include "base/clock.h"
#include "base/testing/manual_clock.h"

namespace pharos {
namespace {

template <typename A, typename B>
constexpr bool kAdds = requires(A a, B b) {
  a + b;
};
template <typename A, typename B>
constexpr bool kSubtracts = requires(A a, B b) {
  a - b;
};

TEST(WallTime, MakesNoTimeout) {
  EXPECT_TRUE((kAdds<MonotonicTime, absl::Duration> && kSubtracts<MonotonicTime, MonotonicTime>));
  EXPECT_FALSE((kAdds<WallTime, absl::Duration>));
  EXPECT_FALSE((kSubtracts<WallTime, WallTime> || kSubtracts<WallTime, absl::Time> ||
                kSubtracts<absl::Time, WallTime>));
  EXPECT_FALSE((std::is_constructible_v<MonotonicTime, WallTime> ||
                std::is_constructible_v<absl::Time, MonotonicTime>));
}

TEST(Clock, AStoredDeadlineKeepsItsDistanceAcrossAStep) {
  ManualClock clock;
  const MonotonicTime deadline = clock.Monotonic() + absl::Minutes(1);
  clock.StepWallClock(absl::Hours(-2));
  EXPECT_EQ(clock.ToDate(deadline), clock.Now().date() + absl::Minutes(1));
  EXPECT_EQ(clock.FromDate(clock.ToDate(deadline)), deadline);
  EXPECT_EQ(clock.ToDate(MonotonicTime::InfinitePast()), absl::InfinitePast());
  EXPECT_EQ(clock.FromDate(absl::InfinitePast()), MonotonicTime::InfinitePast());
}

}  // namespace
}  // namespace pharos
