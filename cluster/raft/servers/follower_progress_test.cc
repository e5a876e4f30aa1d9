#include "cluster/raft/servers/follower_progress.h"

#include <gmock/gmock.h>

namespace pharos::cluster {
namespace {

MonotonicTime AtSecond(uint64_t seconds) { return MonotonicTime::FromMillis(seconds * 1000); }

TEST(FollowerProgress, AServerIsBehindSinceTheFirstEntryThatItLacksWasCommitted) {
  FollowerProgress progress;
  progress.Reset(2, AtSecond(1));
  progress.OnCommit(10, AtSecond(1));
  progress.OnCommit(20, AtSecond(2));
  progress.OnCommit(30, AtSecond(3));
  progress.OnHealth(2, true, AtSecond(2));
  progress.OnHealth(2, true, AtSecond(4));
  AutopilotServer server;
  server.id = 2;
  progress.Describe(15, AtSecond(7), server);
  EXPECT_EQ(server.behind_for, absl::Seconds(5));
  EXPECT_EQ(server.last_contact, absl::Seconds(6));
  EXPECT_EQ(server.stable_for, absl::Seconds(5));
  server.id = 3;
  progress.Describe(0, AtSecond(7), server);
  EXPECT_EQ(server.last_contact, absl::InfiniteDuration());
}

TEST(FollowerProgress, OnlyALastingDenialMeansLostEntries) {
  FollowerProgress progress;
  EXPECT_FALSE(progress.OnDenial(2, true, AtSecond(1)));
  EXPECT_FALSE(progress.OnDenial(2, false, AtSecond(2)));
  EXPECT_FALSE(progress.OnDenial(2, true, AtSecond(4)));
  EXPECT_TRUE(progress.OnDenial(2, true, AtSecond(7)));
  EXPECT_FALSE(progress.OnDenial(2, true, AtSecond(8))) << "it was just reported";
}

}  // namespace
}  // namespace pharos::cluster
