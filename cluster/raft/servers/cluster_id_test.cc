#include "cluster/raft/servers/cluster_id.h"

#include <gtest/gtest.h>

namespace pharos::cluster {
namespace {

TEST(ClusterId, EachRecoveryIsLaterWhateverTheClockSays) {
  const std::string first = RecoveredClusterId("abc", absl::FromUnixMillis(5000));
  const std::string second = RecoveredClusterId(first, absl::FromUnixMillis(1000));
  EXPECT_EQ(first, "abc.5000");
  EXPECT_EQ(second, "abc.5001");
  EXPECT_TRUE(IsLaterRecovery(first, "abc"));
  EXPECT_TRUE(IsLaterRecovery(second, first));
  EXPECT_FALSE(IsLaterRecovery(first, second));
  EXPECT_FALSE(IsLaterRecovery(first, first));
}

TEST(ClusterId, OtherClustersAreNotRecoveries) {
  EXPECT_FALSE(IsLaterRecovery("abc.5000", "def"));
  EXPECT_FALSE(IsLaterRecovery("abc.5000", ""));
  EXPECT_FALSE(IsLaterRecovery(".5000", ""));
  EXPECT_FALSE(IsLaterRecovery("abc.x", "abc"));
}

TEST(ClusterId, TellsWhenItsClusterWasFoundedOrRecovered) {
  // RFC 9562, appendix A.6.
  const absl::Time founded = absl::FromUnixMillis(1'645'557'742'000);
  const std::string id = NewTimedId(founded);
  EXPECT_EQ(id.substr(0, 15), "017f22e2-79b0-7");
  EXPECT_EQ(id.size(), 36u);
  const absl::Time now = founded + absl::Hours(3);
  EXPECT_EQ(AgeOfId(id, now), absl::Hours(3));
  EXPECT_EQ(AgeOfId(RecoveredClusterId(id, founded + absl::Hours(1)), now), absl::Hours(2));
  EXPECT_EQ(AgeOfId("017f22e2-79b0-4cc3-98c4-dc0c0c07398f", now), absl::InfiniteDuration());
  EXPECT_EQ(AgeOfId("", now), absl::InfiniteDuration());
}

}  // namespace
}  // namespace pharos::cluster
