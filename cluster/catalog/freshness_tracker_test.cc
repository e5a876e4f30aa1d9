#include "cluster/catalog/freshness_tracker.h"

#include <gtest/gtest.h>

#include "base/files/file.h"
#include "base/testing/manual_clock.h"
#include "cluster/catalog/last_contact.h"

namespace pharos::cluster {
namespace {

using registry::Freshness;

class FreshnessTrackerTest : public testing::Test {
 protected:
  static MonotonicTime Second(int64_t seconds) {
    return MonotonicTime() + absl::Seconds(1000 + seconds);
  }
  Freshness Behind(int64_t second, bool expects_newer = false) {
    tracker_.OnBehind(expects_newer, Second(second));
    return tracker_.shared().load();
  }

  FreshnessTracker tracker_{"test", absl::Minutes(1)};
};

TEST_F(FreshnessTrackerTest, NothingIsKnownUntilALeaderConfirmsIt) {
  EXPECT_EQ(Behind(0, true), Freshness::kAbsent);
  EXPECT_FALSE(tracker_.shared().is_whole());
  EXPECT_TRUE(tracker_.OnCurrent(Second(1)));
  EXPECT_FALSE(tracker_.OnCurrent(Second(2)));
  EXPECT_TRUE(tracker_.is_fresh() && tracker_.shared().was_current());
}

TEST_F(FreshnessTrackerTest, AnOutageMakesItStaleAndThenExpired) {
  tracker_.OnCurrent(Second(10));
  EXPECT_EQ(Behind(14), Freshness::kStale);
  EXPECT_EQ(Behind(14, true), Freshness::kCatchingUp);
  EXPECT_EQ(Behind(71, true), Freshness::kExpired);
}

TEST_F(FreshnessTrackerTest, AStoredCatalogIsNotFreshHoweverRecent) {
  tracker_.OnLoaded(Second(-1), true, Second(0));
  EXPECT_TRUE(tracker_.shared().is_whole());
  EXPECT_FALSE(tracker_.shared().was_current());
  EXPECT_EQ(Behind(0), Freshness::kCatchingUp);
  EXPECT_EQ(Behind(3), Freshness::kStale);
}

TEST_F(FreshnessTrackerTest, APartialCatalogNeverDeniesAName) {
  tracker_.OnLoaded(Second(0), false, Second(0));
  EXPECT_FALSE(tracker_.shared().is_whole());
  EXPECT_EQ(Behind(59), Freshness::kCatchingUp);
  EXPECT_EQ(Behind(61), Freshness::kExpired);
}

TEST(LastContact, UnappliedEntriesMeanAPartialCatalogUnlessItStoppedThere) {
  const std::string path = testing::TempDir() + "/last_contact";
  ASSERT_TRUE(ReplaceFileLoosely(path, "").ok());
  const ManualClock clock;
  LastContact contact(path, clock);
  EXPECT_TRUE(contact.IsComplete({.applied = 7, .last = 7}));
  EXPECT_FALSE(contact.IsComplete({.applied = 5, .last = 7}));
  contact.StoreStop(clock.Monotonic(), {.applied = 5, .last = 7});
  EXPECT_TRUE(contact.IsComplete({.applied = 5, .last = 7}));
}

}  // namespace
}  // namespace pharos::cluster
