#include "cluster/raft/cluster_id.h"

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

}  // namespace
}  // namespace pharos::cluster
