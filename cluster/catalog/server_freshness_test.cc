#include "cluster/catalog/server_freshness.h"

#include <gmock/gmock.h>

#include "base/file.h"
#include "base/testing/manual_clock.h"

namespace pharos::cluster {
namespace {

using registry::Freshness;

TEST(ServerFreshness, AnEmptyServerKnowsNothingUntilALeaderConfirmsIt) {
  ManualClock clock;
  ServerFreshness server("", clock, absl::Minutes(1));
  server.OnStart(false, {}, absl::UnixEpoch());
  server.OnBehind({.is_led = true, .has_catalog = true});
  EXPECT_EQ(server.freshness().load(), Freshness::kAbsent);
  EXPECT_EQ(server.knowledge(), Knowledge::kNothing);
  EXPECT_TRUE(server.OnConfirmed());
  EXPECT_FALSE(server.OnConfirmed());
  EXPECT_EQ(server.knowledge(), Knowledge::kAll);

  server.OnSilence(absl::Seconds(5), {});
  EXPECT_EQ(server.freshness().load(), registry::Freshness::kFresh);
  server.OnSilence(absl::Seconds(6), {});
  clock.StepWallClock(absl::Hours(5));
  server.OnBehind({});
  EXPECT_EQ(server.freshness().load(), Freshness::kStale);
  clock.Advance(absl::Minutes(1));
  server.OnBehind({});
  EXPECT_EQ(server.freshness().load(), Freshness::kExpired);
}

TEST(ServerFreshness, ALeaderThatStepsDownBeforeItIsConfirmedKeepsAnswering) {
  ManualClock clock;
  ServerFreshness server("", clock, absl::Minutes(1));
  server.OnStart(false, {}, absl::UnixEpoch());
  server.OnBehind({.is_leader = true, .is_led = true, .has_catalog = true});
  EXPECT_EQ(server.freshness().load(), Freshness::kCatchingUp);
  server.OnBehind({.has_catalog = true});
  EXPECT_EQ(server.freshness().load(), Freshness::kCatchingUp);
  clock.Advance(absl::Minutes(2));
  server.OnBehind({.has_catalog = true});
  EXPECT_EQ(server.freshness().load(), Freshness::kExpired);
}

TEST(ServerFreshness, UnappliedEntriesMeanAPartialCatalogUnlessItStoppedThere) {
  const std::string path = testing::TempDir() + "/server_freshness_contact";
  ASSERT_TRUE(ReplaceFileLoosely(path, "").ok());
  const ManualClock clock;
  ServerFreshness crashed(path, clock, absl::InfiniteDuration());
  crashed.OnStart(true, {.applied = 5, .last = 7}, clock.Now());
  EXPECT_EQ(crashed.knowledge(), Knowledge::kNothing);
  crashed.OnConfirmed();
  crashed.OnStop({.applied = 5, .last = 7});
  ServerFreshness stopped(path, clock, absl::InfiniteDuration());
  stopped.OnStart(true, {.applied = 5, .last = 7}, clock.Now());
  EXPECT_EQ(stopped.knowledge(), Knowledge::kWhatItHas);
}

}  // namespace
}  // namespace pharos::cluster
