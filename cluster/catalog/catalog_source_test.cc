#include "cluster/catalog/catalog_source.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

namespace pharos::cluster {
namespace {

class CatalogSourceTest : public testing::Test {
 protected:
  // The seconds until it wants the log to be opened, or -1.
  int SecondsUntilReopen() {
    for (int seconds = 0; seconds < 100; ++seconds, now_ += absl::Seconds(1)) {
      if (const auto reopen = source_.Next(input_, now_)) {
        may_create_ = reopen->may_create;
        discards_log_ = reopen->discards_log;
        return seconds;
      }
    }
    return -1;
  }

  CatalogSource source_;
  CatalogSource::Input input_ = {.is_storing = false, .is_unloaded = true, .has_catalog = true};
  MonotonicTime now_ = MonotonicTime::FromMillis(1000);
  bool may_create_ = false, discards_log_ = false;
};

TEST_F(CatalogSourceTest, ThePauseGrowsWhileTheDiskKeepsFailing) {
  std::vector<int> pauses;
  for (int i = 0; i < 5; ++i) {
    pauses.push_back(SecondsUntilReopen());
    source_.OnOpened();
  }
  EXPECT_THAT(pauses, testing::ElementsAre(2, 4, 8, 16, 16));
  now_ += absl::Minutes(1);
  EXPECT_EQ(SecondsUntilReopen(), 2);
}

TEST_F(CatalogSourceTest, NothingIsOpenedWhileAWriteOrAnOpeningHangs) {
  input_.is_unloaded = false;
  EXPECT_EQ(SecondsUntilReopen(), -1);
  input_.is_unloaded = true;
  EXPECT_EQ(SecondsUntilReopen(), 2);
  EXPECT_EQ(SecondsUntilReopen(), -1);
}

TEST_F(CatalogSourceTest, AnEmptyLogIsMadeOnlyWhileAnotherServerLeads) {
  SecondsUntilReopen();
  EXPECT_EQ(source_.state(), CatalogSource::State::kAlone);
  EXPECT_FALSE(may_create_);
  source_.OnOpened();
  input_.is_led_by_other = true;
  SecondsUntilReopen();
  EXPECT_EQ(source_.state(), CatalogSource::State::kFollowing);
  EXPECT_TRUE(may_create_);
}

TEST_F(CatalogSourceTest, ADivergedServerKeepsItsLogUntilItHasTheLeadersState) {
  source_.OnDiverged(now_);
  input_.is_led_by_other = true;
  input_.is_state_trusted = false;
  EXPECT_EQ(SecondsUntilReopen(), -1);
  input_.is_led_by_other = false;
  EXPECT_EQ(SecondsUntilReopen(), 4) << "the others need its vote";
  EXPECT_FALSE(discards_log_);
}

TEST_F(CatalogSourceTest, ADivergenceIsRepairedOnceAnHour) {
  input_.is_led_by_other = true;
  for (int i = 0; i < 2; ++i) {
    now_ += absl::Minutes(61);
    source_.OnDiverged(now_);
    EXPECT_EQ(SecondsUntilReopen(), 0);
    EXPECT_TRUE(discards_log_);
    source_.OnOpened();
  }
  source_.OnDiverged(now_ + absl::Minutes(59));
  EXPECT_EQ(SecondsUntilReopen(), -1);
  EXPECT_TRUE(source_.is_diverged_again());
}

TEST_F(CatalogSourceTest, ASupersededServerStaysOut) {
  source_.Exclude(CatalogSource::Exclusion::kSuperseded);
  EXPECT_EQ(SecondsUntilReopen(), -1);
}

}  // namespace
}  // namespace pharos::cluster
