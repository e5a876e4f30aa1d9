#include "cluster/paths/remote_cluster.h"

#include <gmock/gmock.h>

#include "cluster/raft/servers/cluster_id.h"

namespace pharos::cluster {
namespace {

class RemoteClusterTest : public testing::Test {
 protected:
  // Each server's address is its name.
  void Set(const std::string& name, const std::string& cluster_id, bool is_alive = true,
           int64_t confirmed = 0) {
    remote_->Set(name, RemoteCluster::Server{name, cluster_id, is_alive, confirmed}, now_);
    remote_->Choose(now_);
  }
  // The server that is asked after `seconds` in which "real" has answered or not.
  std::string Asked(int seconds = 0, bool answers = false) {
    remote_->OnConnection("real", answers, now_ += absl::Seconds(seconds));
    remote_->Choose(now_);
    return remote_->Usable().empty() ? "" : remote_->Usable().begin()->first;
  }
  void LoseRealBesideADrill() {
    Set("spare", drill_);
    Set("real", real_);
    EXPECT_EQ(Asked(20, true), "real");
    Set("real", "");
    Set("real", real_, false);
    EXPECT_EQ(Asked(60), "real");
    EXPECT_THAT(remote_->Ignored(), testing::ElementsAre("spare at spare"));
  }

  MonotonicTime now_ = MonotonicTime::FromMillis(1000);
  NamedServers named_;
  RemoteCluster::Bystanders bystanders_;
  std::optional<RemoteCluster> remote_{std::in_place, named_, bystanders_, now_};
  const std::string real_ = NewTimedId(absl::FromUnixSeconds(1000));
  const std::string drill_ = RecoveredClusterId(real_, absl::FromUnixSeconds(2000));
};

TEST_F(RemoteClusterTest, ADrillIsNotAskedUntilTheRealServersAreRemoved) {
  LoseRealBesideADrill();
  remote_->Set("real", std::nullopt, now_);
  EXPECT_EQ(Asked(), "spare");
}

TEST_F(RemoteClusterTest, ARestoreOrJoinThereConfirmsIt) {
  LoseRealBesideADrill();
  Set("spare", drill_, true, 1);
  EXPECT_EQ(Asked(), "spare");
}

TEST_F(RemoteClusterTest, ARestartDoesNotButRetryJoinDoes) {
  LoseRealBesideADrill();
  remote_.emplace(named_, bystanders_, now_);
  Set("spare", drill_);
  EXPECT_EQ(Asked(), "");
  named_.Add({{"spare"}}, now_);
  EXPECT_EQ(Asked(), "spare");
}

TEST_F(RemoteClusterTest, ASuccessorOfAnyAgeIsAskedOnceTheFormerServersStopAnswering) {
  Set("real", real_);
  Asked(3600, true);
  Set("green", NewTimedId(absl::FromUnixSeconds(1)));
  EXPECT_EQ(Asked(1), "real");
  EXPECT_EQ(Asked(60), "real") << "it is not known to be reachable";
  EXPECT_THAT(remote_->ToProbe(now_), testing::ElementsAre("green"));
  for (int seconds = 0; seconds <= 30; ++seconds) {
    EXPECT_EQ(Asked(1), "real");
    remote_->OnLeaderFound("green", now_);
  }
  EXPECT_EQ(Asked(), "green");
}

TEST_F(RemoteClusterTest, AServerThatIsRebuiltInPlaceIsAskedAtOnce) {
  Set("real", real_);
  Asked(3600, true);
  Set("real", "any other");
  EXPECT_EQ(Asked(), "real");
}

}  // namespace
}  // namespace pharos::cluster
