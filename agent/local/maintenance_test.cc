#include "agent/local/maintenance.h"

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
  maintenance_.Enter("web", "patching");
  LocalState restarted;
  Maintenance next(restarted, store_, clock_);
  next.Load();
  restarted.services["web"] = {};
  next.ResumeAll();
  EXPECT_EQ(restarted.checks.at(MaintenanceCheckId("web")).definition.notes, "patching");
}

TEST_F(MaintenanceTest, OutlastsALeaseForALimitedTime) {
  maintenance_.Enter("web", "patching");
  maintenance_.Suspend("web");
  EXPECT_TRUE(state_.checks.empty());
  clock_.StepWallClock(absl::Hours(3));
  ASSERT_NE(maintenance_.Resume("web"), nullptr);

  maintenance_.Suspend("web");
  clock_.Advance(Maintenance::kRememberedFor + absl::Seconds(1));
  EXPECT_EQ(maintenance_.Resume("web"), nullptr);
  EXPECT_EQ(store_.Find(Kept::kMaintenance, "web"), std::nullopt);
}

}  // namespace
}  // namespace pharos::agent
