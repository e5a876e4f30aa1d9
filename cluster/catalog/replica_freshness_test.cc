#include "cluster/catalog/replica_freshness.h"

#include <gmock/gmock.h>
#include <cstdint>

namespace pharos::cluster {
namespace {

using registry::Freshness;

MonotonicTime Second(int64_t seconds) { return MonotonicTime() + absl::Seconds(1000 + seconds); }

TEST(ReplicaFreshness, AnOutageMakesTheCopyStaleAndThenExpired) {
  ReplicaFreshness freshness(Second(0), absl::ZeroDuration(), absl::Seconds(60));
  ASSERT_TRUE(freshness.OnLeader(absl::Seconds(1), Second(11)));
  EXPECT_TRUE(freshness.OnInStep());
  EXPECT_FALSE(freshness.OnInStep());
  freshness.OnOutOfStep(Second(11));
  EXPECT_FALSE(freshness.IsCutOff(Second(11)));
  EXPECT_TRUE(freshness.IsCutOff(Second(12)));
  EXPECT_EQ(freshness.Judge(false, Second(12)), Freshness::kFresh);
  EXPECT_EQ(freshness.Judge(false, Second(14)), Freshness::kStale);
  EXPECT_EQ(freshness.Judge(true, Second(14)), Freshness::kCatchingUp);
  EXPECT_EQ(freshness.Judge(true, Second(71)), Freshness::kExpired);
}

TEST(ReplicaFreshness, AStoredCopyIsNotFreshHoweverRecent) {
  ReplicaFreshness freshness(Second(0), absl::ZeroDuration(), absl::Seconds(60));
  freshness.OnLoaded(Second(-1));
  EXPECT_EQ(freshness.last_contact(), Second(-1));
  EXPECT_EQ(freshness.Judge(false, Second(0)), Freshness::kCatchingUp);
  EXPECT_EQ(freshness.Judge(false, Second(3)), Freshness::kStale);
}

TEST(ReplicaFreshness, AServerThatHasLostItsLeaderConfirmsNothing) {
  ReplicaFreshness freshness(Second(0), absl::ZeroDuration(), absl::InfiniteDuration());
  EXPECT_FALSE(freshness.OnLeader(absl::Seconds(5), Second(10)));
  EXPECT_FALSE(freshness.IsLed(Second(10)));
}

}  // namespace
}  // namespace pharos::cluster
