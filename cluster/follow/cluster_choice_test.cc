#include "cluster/follow/cluster_choice.h"

#include <gmock/gmock.h>

namespace pharos::cluster {
namespace {

// The cluster "ours" had a leader until a minute ago. "other" and "listed" were in the pool then.
class ClusterChoiceTest : public testing::Test {
 protected:
  static constexpr absl::Duration kNew = absl::Seconds(30), kOld = absl::Hours(1);

  ClusterChoiceTest() {
    for (const char* address : {"own-1", "own-2", "other", "listed"})
      servers_.SetAlive(address, true, 0);
    clusters_->OnOwnServer({"own-1", "own-2"}, now_ - absl::Minutes(1));
  }
  void TryAll() {
    for (const std::string& address : servers_.Addresses()) clusters_->OnAttempt(address);
  }
  bool Accepts(const std::string& cluster_id, std::optional<absl::Duration> age,
               const std::string& address = "other") {
    return clusters_->Admit(current_, {cluster_id, {address}, true, age}, now_).ok();
  }

  ServerChoice servers_{"agent", {"listed"}, 0};
  std::optional<ClusterChoice> clusters_{servers_};
  std::string current_ = "ours";
  const MonotonicTime now_ = MonotonicTime::FromMillis(1'000'000);
};

TEST_F(ClusterChoiceTest, ASuccessorIsAcceptedOnceAllServersWereTried) {
  EXPECT_TRUE(Accepts("ours", kOld));
  for (const bool has_tried : {false, true}) {
    EXPECT_EQ(Accepts("rebuilt", kNew), has_tried);
    EXPECT_EQ(Accepts("ours.5", kNew), has_tried);
    EXPECT_EQ(Accepts("of 0.3.0", std::nullopt), has_tried);
    EXPECT_EQ(Accepts("green", kOld, "listed"), has_tried);
    EXPECT_EQ(Accepts("green", kOld, "joined the pool since"), has_tried);
    TryAll();
  }
  EXPECT_FALSE(clusters_->Admit("ours", {"leaderless", {"listed"}, false, kNew}, now_).ok());
}

TEST_F(ClusterChoiceTest, AServerWithoutALeaderIsLeftOnlyForARecovery) {
  TryAll();
  clusters_->OnOwnServer({"own-1", "own-2"}, std::nullopt);
  EXPECT_FALSE(Accepts("rebuilt", kNew));
  EXPECT_TRUE(Accepts("ours.5", kNew));
}

TEST_F(ClusterChoiceTest, AClusterThatRanBesideItsOwnMustBeNamedNow) {
  TryAll();
  clusters_->OnJoin({{"own-1", "other"}}, now_ - kOld);
  EXPECT_FALSE(Accepts("green", kOld));
  EXPECT_EQ(clusters_->refused(), "green");
  clusters_->OnJoin({{"own-1", "other"}}, now_);
  EXPECT_TRUE(Accepts("green", kOld));
}

TEST_F(ClusterChoiceTest, ARestartIsNoConsentButAJoinIs) {
  clusters_.emplace(servers_).OnLoaded(now_ - absl::Minutes(1));
  TryAll();
  EXPECT_FALSE(Accepts("staging", kOld));
  clusters_->OnJoin({{"other"}, true}, now_);
  EXPECT_TRUE(Accepts("staging", kOld));
}

TEST_F(ClusterChoiceTest, AnotherClusterOnAllOfItsMachinesIsAccepted) {
  current_ = "ours.5";
  TryAll();
  EXPECT_FALSE(Accepts("ours", kOld, "own-1"));
  EXPECT_TRUE(Accepts("ours", kOld, "own-2"));
}

TEST_F(ClusterChoiceTest, ItReturnsFromARecoveryOnlyOnceThatIsRemoved) {
  current_ = "ours.5";
  for (const char* address : {"own-1", "own-2"}) {
    TryAll();
    EXPECT_FALSE(Accepts("ours", kOld, "listed"));
    servers_.Forget(address);
    clusters_->Forget(address);
  }
  EXPECT_TRUE(Accepts("ours", kOld, "listed"));
}

TEST_F(ClusterChoiceTest, ItLeavesAWorkingClusterOnlyIfRetryJoinHasNeverNamedIt) {
  clusters_->SetCluster("other", "production");
  clusters_->OnJoin({{"other"}, true}, now_);
  EXPECT_FALSE(Accepts("production", kOld));
  clusters_->OnJoin({{"other"}}, now_);
  EXPECT_TRUE(Accepts("production", kOld));
  clusters_->OnJoin({{"other", "own-2"}}, now_);
  clusters_->OnOwnServer({"own-1", "own-2"}, now_);
  clusters_->OnJoin({{"other"}}, now_);
  EXPECT_FALSE(Accepts("production", kOld));
}

TEST_F(ClusterChoiceTest, ANewAgentPrefersTheClusterInRetryJoin) {
  current_ = "";
  EXPECT_TRUE(Accepts("production", kOld, "listed"));
  EXPECT_FALSE(Accepts("staging", kOld));
  clusters_->OnAttempt("listed");
  EXPECT_TRUE(Accepts("staging", kOld));
}

}  // namespace
}  // namespace pharos::cluster
