#include "cli/chart/scale_down.h"

#include <gtest/gtest.h>

namespace pharos::agent::chart {
namespace {

using Kind = ScaleDownStep::Kind;

std::vector<RaftPeer> HealthyPeers(int count) {
  std::vector<RaftPeer> peers;
  peers.reserve(static_cast<size_t>(count));
  for (int i = 0; i < count; ++i) {
    peers.push_back({.id = std::to_string(i),
                     .name = "s-" + std::to_string(i),
                     .is_voter = true,
                     .is_healthy = true});
  }
  return peers;
}

Kind KindFor(const std::vector<RaftPeer>& peers, const std::string& own, int replicas) {
  return NextScaleDownStep(peers, own, "s", replicas).kind;
}

TEST(ScaleDown, ARestartWaitsForNothing) {
  std::vector<RaftPeer> peers = HealthyPeers(3);
  peers[0].is_healthy = peers[1].is_healthy = false;
  EXPECT_EQ(KindFor(peers, "s-2", 3), Kind::kStop);
}

TEST(ScaleDown, ScalingToZeroRemovesNoServer) {
  EXPECT_EQ(KindFor(HealthyPeers(3), "s-2", 0), Kind::kStop);
}

TEST(ScaleDown, OnlyPodsOfTheStatefulSetAreSurplus) {
  EXPECT_TRUE(IsSurplus("s-3", "s", 3));
  for (const char* name : {"s-2", "s-b-4", "t-4", "s-", "s"}) EXPECT_FALSE(IsSurplus(name, "s", 3));
}

TEST(ScaleDown, SurplusServersLeaveOneAtATimeWhileTheOthersWait) {
  EXPECT_EQ(KindFor(HealthyPeers(3), "s-2", 1), Kind::kLeave);
  EXPECT_EQ(KindFor(HealthyPeers(3), "s-1", 1), Kind::kWait);
  EXPECT_EQ(KindFor(HealthyPeers(2), "s-1", 1), Kind::kLeave);
  EXPECT_EQ(KindFor(HealthyPeers(2), "s-0", 1), Kind::kWait);
  EXPECT_EQ(KindFor(HealthyPeers(1), "s-0", 1), Kind::kStop);
}

TEST(ScaleDown, ASurplusServerThatIsDownIsRemovedFirst) {
  std::vector<RaftPeer> peers = HealthyPeers(3);
  peers[1].is_healthy = false;
  EXPECT_EQ(KindFor(peers, "s-2", 1), Kind::kWait);
  peers[1].has_failed = true;
  const ScaleDownStep step = NextScaleDownStep(peers, "s-2", "s", 1);
  EXPECT_EQ(step.kind, Kind::kRemove);
  EXPECT_EQ(step.peer.id, "1");
}

TEST(ScaleDown, NoneLeavesUnlessTheRemainingServersAreAQuorum) {
  std::vector<RaftPeer> peers = HealthyPeers(5);
  peers[0].is_healthy = false;
  peers[0].has_failed = true;
  EXPECT_EQ(KindFor(peers, "s-4", 3), Kind::kLeave);
  peers[1].is_voter = false;
  EXPECT_EQ(KindFor(peers, "s-4", 3), Kind::kWait);
}

}  // namespace
}  // namespace pharos::agent::chart
