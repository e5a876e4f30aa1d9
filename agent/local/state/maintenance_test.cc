#include "agent/local/state/maintenance.h"

#include <gmock/gmock.h>
#include <filesystem>
#include <optional>
#include "base/random.h"
#include "base/testing/manual_clock.h"

namespace pharos::agent {
namespace {

// Each test has its own, because the writes of the previous test may still be queued.
std::string MakeDirectory() {
  std::string directory = testing::TempDir() + NewUuid();
  std::filesystem::create_directories(directory);
  return directory;
}

class MaintenanceTest : public testing::Test {
 protected:
  LocalState state_;
  Store store_{MakeDirectory()};
  ManualClock clock_;
  Maintenance maintenance_{state_, store_, clock_};
};

TEST_F(MaintenanceTest, OutlastsARestartOfTheAgent) {
  maintenance_.Request("web", "patching");
  LocalState restarted;
  Maintenance next(restarted, store_, clock_);
  next.Load();
  restarted.services["web"] = {};
  next.ResumeAll();
  EXPECT_EQ(restarted.checks.at(MaintenanceCheckId("web")).definition.notes, "patching");
}

TEST_F(MaintenanceTest, OutlastsALeaseForALimitedTime) {
  maintenance_.Request("web", "patching");
  maintenance_.Resume("web");
  maintenance_.Suspend("web");
  EXPECT_TRUE(state_.checks.empty());
  clock_.StepWallClock(absl::Hours(3));
  maintenance_.Resume("web");
  EXPECT_EQ(state_.checks.size(), 1U);

  maintenance_.Suspend("web");
  clock_.Advance(Maintenance::kRememberedFor + absl::Seconds(1));
  EXPECT_EQ(maintenance_.Find("web"), nullptr);
  maintenance_.ForgetOld();
  EXPECT_EQ(store_.Find(Kept::kMaintenance, "web"), std::nullopt);
}

TEST_F(MaintenanceTest, TheLaterRecordWinsAndARequestIsAlwaysTheLater) {
  constexpr uint64_t kFuture = uint64_t{1} << 50;
  EXPECT_TRUE(maintenance_.Merge("web", {"", kFuture, "web"}));
  EXPECT_FALSE(maintenance_.Merge("web", {"disk", kFuture - 1, "web"}));
  EXPECT_TRUE(maintenance_.Merge("web", {"disk", kFuture, "web"})) << "a drain wins a tie";
  maintenance_.Request("web", "");
  EXPECT_FALSE(maintenance_.Merge("web", {"disk", kFuture, "web"}));
  EXPECT_EQ(store_.Find(Kept::kMaintenance, "web"), std::nullopt) << "0.6.0 would read a drain";
  EXPECT_TRUE(maintenance_.Merge("web", {"fan", 0, "web"})) << "without a time, it is new";
  EXPECT_EQ(maintenance_.Find("web")->time_ms, kFuture + 2);
}

}  // namespace
}  // namespace pharos::agent
