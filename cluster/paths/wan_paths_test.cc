#include "cluster/paths/wan_paths.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::cluster {
namespace {

using testing::ElementsAre;

TEST(WanPaths, WhileNoServerThereIsReachedANeighbourIsAsked) {
  WanPaths paths("home", "node");
  paths.SetNeighbours({"10.0.0.2:8300"});
  paths.SetServer("away", "a.away", "10.1.0.1:8300", true);
  EXPECT_EQ(paths.PathTo("away", ""), (Path{"10.1.0.1:8300", false}));
  EXPECT_EQ(paths.PathTo("away", "10.1.0.1:8300"), (Path{"10.0.0.2:8300", true}));
  paths.OnFailed("away", "10.1.0.1:8300");
  EXPECT_EQ(paths.PathTo("away", ""), (Path{"10.0.0.2:8300", true}));
  paths.OnFailed("away", "10.0.0.2:8300");
  EXPECT_EQ(paths.PathTo("away", ""), std::nullopt);
  paths.OnGood("away", "10.1.0.1:8300");
  EXPECT_EQ(paths.PathTo("away", ""), (Path{"10.1.0.1:8300", false}));
}

TEST(WanPaths, NeighboursThatComeAndGoAreFollowed) {
  WanPaths paths("home", "node");
  paths.SetServer("away", "a.away", "10.1.0.1:8300", true);
  EXPECT_EQ(paths.PathTo("away", "10.1.0.1:8300"), std::nullopt);
  paths.SetNeighbours({"10.0.0.2:8300"});
  EXPECT_EQ(paths.PathTo("away", "10.1.0.1:8300"), (Path{"10.0.0.2:8300", true}));
  paths.SetNeighbours({});
  EXPECT_EQ(paths.PathTo("away", "10.1.0.1:8300"), std::nullopt);
}

TEST(WanPaths, TheOldAddressOfAServerThatMovedIsForgotten) {
  WanPaths paths("home", "node");
  paths.SetServer("away", "a.away", "10.1.0.1:8300", true);
  paths.SetServer("away", "a.away", "10.1.0.9:8300", true);
  EXPECT_EQ(paths.PathTo("away", ""), (Path{"10.1.0.9:8300", false}));
  EXPECT_EQ(paths.PathTo("away", "10.1.0.9:8300"), std::nullopt);
}

TEST(WanPaths, ADatacenterWhoseLastServerHasLeftHasLeft) {
  WanPaths paths("home", "node");
  paths.SetServer("away", "a.away", "10.1.0.1:8300", true);
  paths.SetServer("away", "b.away", "10.1.0.2:8300", false);
  paths.RemoveServer("away", "a.away");
  EXPECT_FALSE(paths.HasLeft("away")) << "the other may only be unreachable";
  paths.RemoveServer("away", "b.away");
  EXPECT_TRUE(paths.HasLeft("away"));
  EXPECT_THAT(paths.Datacenters(), ElementsAre("home"));
  paths.SetServer("away", "c.away", "10.1.0.3:8300", true);
  EXPECT_FALSE(paths.HasLeft("away"));
}

}  // namespace
}  // namespace pharos::cluster
