#include "cluster/follow/cluster_choice.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::cluster {
namespace {

// The agent has followed "ours" at own-1 and own-2, which last had a leader a minute ago.
class ClusterChoiceTest : public testing::Test {
 protected:
  static constexpr absl::Duration kNew = absl::Seconds(30), kOld = absl::Hours(1);

  ClusterChoiceTest() {
    for (const char* address : {"own-1", "own-2", "other", "listed"})
      servers_.SetAlive(address, true, 0);
    clusters_.OnLed({"own-1", "own-2"}, now_ - absl::Minutes(1));
  }
  void TryAll() {
    for (const std::string& address : servers_.Addresses()) clusters_.OnAttempt(address);
  }
  absl::Status Offer(const std::string& cluster_id, std::optional<absl::Duration> age,
                     const std::string& address = "other", uint64_t index = 100) {
    return clusters_.Admit({"ours", 100}, {address, {cluster_id, index}, age}, now_);
  }

  ServerChoice servers_{"agent", {"listed"}, 0};
  ClusterChoice clusters_{servers_};
  const MonotonicTime now_ = MonotonicTime::FromMillis(1'000'000);
};

TEST_F(ClusterChoiceTest, ASuccessorIsAcceptedOnceAllServersWereTried) {
  EXPECT_TRUE(Offer("ours", kOld).ok());
  EXPECT_FALSE(Offer("rebuilt", kNew).ok());
  EXPECT_FALSE(Offer("ours.5", kNew).ok());
  EXPECT_FALSE(Offer("of 0.3.0", std::nullopt).ok());
  TryAll();
  EXPECT_TRUE(Offer("rebuilt", kNew).ok());
  EXPECT_TRUE(Offer("ours.5", kNew).ok());
  EXPECT_TRUE(Offer("of 0.3.0", std::nullopt).ok());
}

TEST_F(ClusterChoiceTest, AServerWithoutALeaderIsLeftOnlyForARecovery) {
  TryAll();
  clusters_.OnLeaderless("own-1");
  EXPECT_FALSE(Offer("rebuilt", kNew).ok());
  EXPECT_TRUE(Offer("ours.5", kNew).ok());
}

TEST_F(ClusterChoiceTest, AClusterThatRanBesideItsOwnNeedsAnOperator) {
  TryAll();
  EXPECT_THAT(std::string(Offer("staging", kOld).message()), testing::HasSubstr("force-leave"));
  EXPECT_FALSE(Offer("ours.5", kOld, "listed").ok()) << "a drill";
  EXPECT_TRUE(Offer("staging", kOld, "listed").ok());
  clusters_.Forget("own-1");
  EXPECT_FALSE(Offer("staging", kOld).ok());
  clusters_.Forget("own-2");
  TryAll();
  EXPECT_TRUE(Offer("staging", kOld).ok());
}

TEST_F(ClusterChoiceTest, AnotherClusterOnAllOfItsMachinesIsAccepted) {
  TryAll();
  EXPECT_FALSE(Offer("former", kOld, "own-1").ok());
  EXPECT_TRUE(Offer("former", kOld, "own-2").ok());
}

TEST_F(ClusterChoiceTest, ItReturnsFromARecoveryOnlyOnceThatIsRemoved) {
  const auto offer_former = [this] {
    TryAll();
    return clusters_.Admit({"ours.5", 100}, {"listed", {"ours", 200}, kOld}, now_);
  };
  EXPECT_FALSE(offer_former().ok());
  clusters_.Forget("own-1");
  clusters_.Forget("own-2");
  EXPECT_TRUE(offer_former().ok());
}

TEST_F(ClusterChoiceTest, AnOlderCatalogNeedsARestore) {
  EXPECT_THAT(std::string(Offer("ours", kOld, "own-1", 99).message()),
              testing::HasSubstr("pharos snapshot restore"));
  EXPECT_TRUE(Offer("ours", kNew, "own-1", 99).ok());
}

TEST_F(ClusterChoiceTest, ANewAgentPrefersTheClusterInRetryJoin) {
  EXPECT_TRUE(clusters_.AdmitFirst({"own-1", "listed"}).ok());
  EXPECT_FALSE(clusters_.AdmitFirst({"other"}).ok());
  clusters_.OnAttempt("listed");
  EXPECT_TRUE(clusters_.AdmitFirst({"other"}).ok());
}

}  // namespace
}  // namespace pharos::cluster
