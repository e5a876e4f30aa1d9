#include "agent/pool/joined_cluster.h"

#include <gmock/gmock.h>

#include <map>
#include <string>

namespace pharos::agent {
namespace {

TEST(JoinedCluster, ARepeatedCommandStillSpeaksForTheFormerCluster) {
  gossip::Member self;
  EXPECT_EQ(self.tags["joined"] = MakeJoinedTag(self, "blue", "green"), "blue green 1");
  EXPECT_EQ(MakeJoinedTag(self, "green", "green"), "blue green 2");
  EXPECT_EQ(MakeJoinedTag(self, "green", "blue"), "green blue 2");
}

TEST(JoinedCluster, TheClusterOfTheMemberIsWarnedWhileTheJoinedOneRuns) {
  std::map<std::string, gossip::Member> members;
  members["web"].tags = {{"joined", "blue green 1"}};
  members["server"].tags = {{"role", "pharos"}, {"server", "1"}, {"cluster_id", "green"}};
  members["server"].status = gossip::MemberStatus::kAlive;
  EXPECT_THAT(CheckNoOtherClusterJoined(members, "blue").ToString(),
              testing::HasSubstr("`pharos reload -restart` on web"));
  EXPECT_TRUE(CheckNoOtherClusterJoined(members, "green").ok());
  members["server"].status = gossip::MemberStatus::kFailed;
  EXPECT_TRUE(CheckNoOtherClusterJoined(members, "blue").ok());
}

}  // namespace
}  // namespace pharos::agent
