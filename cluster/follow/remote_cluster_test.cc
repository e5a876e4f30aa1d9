#include "cluster/follow/remote_cluster.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/raft/cluster_id.h"

namespace pharos::cluster {
namespace {

class RemoteClusterTest : public testing::Test {
 protected:
  using Usable = std::map<std::string, bool>;

  // Each server's address is its name.
  void Set(const std::string& name, const std::string& cluster_id, bool is_alive = true) {
    remote_.Set(name, RemoteCluster::Server{name, cluster_id, is_alive}, now_, date_);
  }
  void Wait(absl::Duration time) {
    now_ += time;
    date_ += time;
  }

  MonotonicTime now_ = MonotonicTime::FromMillis(1000);
  absl::Time date_ = absl::FromUnixSeconds(1'700'000'000);
  RemoteCluster remote_{now_};
  const std::string real_ = NewTimedId(date_ - absl::Hours(24));
};

TEST_F(RemoteClusterTest, ADrillIsNotAskedUntilTheRealServersAreRemoved) {
  Set("spare", RecoveredClusterId(real_, date_));
  Set("real", real_);
  Wait(absl::Hours(1));
  Set("real", "");
  Set("real", real_, false);
  EXPECT_EQ(remote_.Usable(), (Usable{{"real", false}}));
  EXPECT_THAT(remote_.Ignored(), testing::ElementsAre("spare at spare"));
  remote_.Set("real", std::nullopt, now_, date_);
  EXPECT_EQ(remote_.Usable(), (Usable{{"spare", true}}));
}

TEST_F(RemoteClusterTest, ASuccessorIsAskedOnceTheFormerServersHaveFailed) {
  Set("former", real_);
  Wait(absl::Hours(1));
  Set("rebuilt", NewTimedId(date_));
  EXPECT_EQ(remote_.Usable(), (Usable{{"former", true}}));
  Wait(absl::Seconds(40));
  Set("former", real_, false);
  EXPECT_EQ(remote_.Usable(), (Usable{{"rebuilt", true}}));
}

TEST_F(RemoteClusterTest, AServerThatIsRebuiltInPlaceIsAskedAtOnce) {
  Set("only", real_);
  Wait(absl::Hours(1));
  Set("only", "any other");
  EXPECT_EQ(remote_.Usable(), (Usable{{"only", true}}));
}

}  // namespace
}  // namespace pharos::cluster
