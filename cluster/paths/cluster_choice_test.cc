#include "cluster/paths/cluster_choice.h"

#include <gmock/gmock.h>

#include <utility>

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
  bool Offer(const std::string& cluster_id, std::optional<absl::Duration> age,
             const std::string& address = "other") {
    clusters_->OnAttempt(address);
    return clusters_
        ->Admit(current_, {cluster_id, {address}, true, age, {{address, "its ID"}}}, now_)
        .ok();
  }
  // The seconds until the agent accepts the offer, while its own servers fail each attempt.
  std::optional<int> MovesAfter(const std::string& cluster_id, std::optional<absl::Duration> age,
                                const std::string& address = "other") {
    if (Offer(cluster_id, age, address)) return 0;
    for (int seconds = 0; seconds < 100; ++seconds, now_ += absl::Seconds(1)) {
      for (const std::string& each : servers_.Addresses()) {
        if (each != address) clusters_->OnAttempt(each);
      }
      if (Offer(cluster_id, age, address)) return seconds;
    }
    return std::nullopt;
  }
  void MoveTo(const std::string& cluster_id, const std::string& address) {
    clusters_->OnMoved(std::exchange(current_, cluster_id), now_);
    clusters_->OnOwnServer({address}, now_);
  }

  ServerChoice servers_{"agent", {"listed"}, 0};
  std::optional<ClusterChoice> clusters_{servers_};
  std::string current_ = "ours";
  MonotonicTime now_ = MonotonicTime::FromMillis(1'000'000);
};

TEST_F(ClusterChoiceTest, ASuccessorIsAcceptedOnceAllServersWereTried) {
  EXPECT_TRUE(Offer("ours", kOld));
  EXPECT_FALSE(Offer("rebuilt", kNew));
  EXPECT_EQ(MovesAfter("rebuilt", kNew), 0);
  EXPECT_EQ(MovesAfter("ours.5", kNew), 0);
  EXPECT_FALSE(Offer("of unknown age", std::nullopt));
  EXPECT_EQ(MovesAfter("green", kOld, "listed"), 30);
  EXPECT_EQ(MovesAfter("blue", kOld, "joined the pool since"), 30);
  EXPECT_FALSE(clusters_->Admit("ours", {"blue", {"listed"}, false, kNew}, now_).ok());
}

TEST_F(ClusterChoiceTest, AttemptsDuringItsOwnOutageDoNotCount) {
  clusters_->OnJoin({{"other"}, true}, now_);
  for (const std::string& address : servers_.Addresses()) clusters_->OnAttempt(address);
  EXPECT_FALSE(Offer("staging", kOld));
  EXPECT_EQ(MovesAfter("staging", kOld), 0);
}

TEST_F(ClusterChoiceTest, TheWaitStartsAgainIfTheOtherClusterStopsAnswering) {
  for (int i = 0; i < 5; ++i, now_ += absl::Seconds(5))
    EXPECT_FALSE(Offer("green", kOld, "listed"));
  for (int i = 0; i < 3; ++i) clusters_->OnAttempt("listed");
  EXPECT_EQ(MovesAfter("green", kOld, "listed"), 30);
}

TEST_F(ClusterChoiceTest, AFailedAttemptBeforeEachAnswerDoesNotPreventTheMove) {
  EXPECT_FALSE(Offer("rebuilt", kNew, "listed"));
  for (const std::string& address : servers_.Addresses()) clusters_->OnAttempt(address);
  EXPECT_TRUE(Offer("rebuilt", kNew, "listed"));
}

TEST_F(ClusterChoiceTest, AServerWithoutALeaderIsLeftOnlyForARecovery) {
  for (const std::string& address : servers_.Addresses()) clusters_->OnAttempt(address);
  clusters_->OnOwnServer({"own-1", "own-2"}, std::nullopt);
  clusters_->OnOwnServer({"own-2", "own-1"}, std::nullopt);
  EXPECT_FALSE(Offer("rebuilt", kNew));
  EXPECT_TRUE(Offer("ours.5", kNew));
}

TEST_F(ClusterChoiceTest, AClusterThatRanBesideItsOwnMustBeNamedNow) {
  clusters_->OnJoin({{"own-1", "other"}}, now_ - kOld);
  EXPECT_EQ(MovesAfter("green", kOld), std::nullopt);
  EXPECT_EQ(clusters_->refused(), "green");
  clusters_->OnJoin({{"own-1", "other"}}, now_);
  EXPECT_TRUE(Offer("green", kOld));
}

TEST_F(ClusterChoiceTest, AJoinOnAnyMemberNamesAClusterUntilItIsTakenBack) {
  clusters_->OnMember(current_, {"neighbor", "there", "ours", {"ours", "green", true}},
                      now_ - kOld);
  EXPECT_EQ(MovesAfter("green", kOld), 30);
  clusters_->OnMember(current_, {"neighbor", "there", "ours"}, now_);
  EXPECT_FALSE(Offer("green", kOld));
  clusters_->OnMember(current_, {"neighbor", "there", "ours", {"ours", "blue", true}}, now_);
  EXPECT_EQ(MovesAfter("blue", kOld), 0);
}

TEST_F(ClusterChoiceTest, AJoinWithinTheOtherClusterNamesNothing) {
  clusters_->OnMember(current_, {"theirs", "there", "staging", {"staging", "staging", true}}, now_);
  EXPECT_EQ(MovesAfter("staging", kOld), std::nullopt);
}

TEST_F(ClusterChoiceTest, ItReturnsOnlyToServersThatAreCertainlyNamedAndNotRemoved) {
  clusters_->SetOwnNodeIds({{"own-1", "our ID"}});
  ASSERT_EQ(MovesAfter("green", kOld, "listed"), 30);
  MoveTo("green", "listed");
  clusters_->SetCluster("own-1", "ours");
  clusters_->OnMember(current_, {"green-1", "listed", "green", {"green", "ours", false}}, now_);
  clusters_->OnJoin({.servers = {"own-1"}, .guessed = {"own-1"}}, now_);
  EXPECT_EQ(clusters_->FindPreferred(current_, now_), std::nullopt);
  clusters_->OnJoin({{"own-1"}}, now_);
  EXPECT_EQ(clusters_->FindPreferred(current_, now_), "own-1");
  clusters_->OnMember(current_, {"server-1", "own-1", "ours", {}, true}, now_);
  EXPECT_EQ(clusters_->FindPreferred(current_, now_), std::nullopt);
}

TEST_F(ClusterChoiceTest, AJoinMakesAProvisionalMoveFinal) {
  ASSERT_EQ(MovesAfter("green", kOld, "listed"), 30);
  MoveTo("green", "listed");
  clusters_->SetCluster("own-1", "ours");
  clusters_->OnJoin({{"own-1", "listed"}}, now_);
  EXPECT_EQ(clusters_->FindPreferred(current_, now_), "own-1");
  clusters_->OnMember(current_, {"neighbor", "there", "green", {"green", "green", true}}, now_);
  EXPECT_EQ(clusters_->FindPreferred(current_, now_), std::nullopt);
}

TEST_F(ClusterChoiceTest, AClientAgentAtTheAddressOfItsServerNamesNothing) {
  clusters_->SetOwnNodeIds({{"own-1:8300", "our ID"}});
  clusters_->OnMember(current_, {"staging-web", "own-1:8301", "staging"}, now_);
  clusters_->OnJoin({.servers = {"new"}, .via_clients = {"new"}}, now_);
  EXPECT_EQ(MovesAfter("staging", kOld, "new"), std::nullopt);
}

TEST_F(ClusterChoiceTest, AnotherServerAtTheAddressOfItsOwnMustBeNamed) {
  clusters_->Forget("own-2");
  clusters_->SetOwnNodeIds({{"own-1", "our ID"}});
  EXPECT_EQ(MovesAfter("staging", kOld, "own-1"), std::nullopt);
  clusters_->OnJoin({{"own-1"}}, now_);
  EXPECT_TRUE(Offer("staging", kOld, "own-1"));
}

TEST_F(ClusterChoiceTest, ARestartIsNoConsentButAJoinIs) {
  clusters_.emplace(servers_).OnLoaded(now_ - absl::Minutes(1));
  EXPECT_EQ(MovesAfter("staging", kOld), std::nullopt);
  clusters_->OnJoin({{"other"}, true}, now_);
  EXPECT_TRUE(Offer("staging", kOld));
}

TEST_F(ClusterChoiceTest, AnotherClusterOnAllOfItsMachinesIsAccepted) {
  current_ = "ours.5";
  clusters_->SetOwnNodeIds({{"own-1", "its ID"}, {"own-2", "its ID"}});
  EXPECT_EQ(MovesAfter("ours", kOld, "own-1"), std::nullopt);
  EXPECT_TRUE(Offer("ours", kOld, "own-2"));
}

TEST_F(ClusterChoiceTest, ItReturnsFromARecoveryOnlyOnceThatIsRemoved) {
  current_ = "ours.5";
  for (const char* address : {"own-1", "own-2"}) {
    EXPECT_EQ(MovesAfter("ours", kOld, "listed"), std::nullopt);
    servers_.Forget(address);
    clusters_->Forget(address);
  }
  EXPECT_TRUE(Offer("ours", kOld, "listed"));
}

TEST_F(ClusterChoiceTest, ItLeavesAWorkingClusterOnlyIfRetryJoinHasNeverNamedIt) {
  clusters_->SetCluster("other", "production");
  clusters_->OnJoin({{"other"}, true}, now_);
  EXPECT_FALSE(Offer("production", kOld));
  clusters_->OnJoin({{"other"}}, now_);
  EXPECT_TRUE(Offer("production", kOld));
  clusters_->OnJoin({{"other", "own-2"}}, now_);
  clusters_->OnOwnServer({"own-1", "own-2"}, now_);
  clusters_->OnJoin({{"other"}}, now_);
  EXPECT_FALSE(Offer("production", kOld));
}

TEST_F(ClusterChoiceTest, ANewAgentPrefersTheClusterInRetryJoin) {
  current_ = "";
  EXPECT_FALSE(Offer("staging", kOld));
  EXPECT_TRUE(Offer("production", kOld, "listed"));
  EXPECT_TRUE(Offer("staging", kOld));
}

}  // namespace
}  // namespace pharos::cluster
