#include "agent/local/check_reports.h"

#include <gtest/gtest.h>

#include <latch>
#include <optional>

#include "base/testing/manual_clock.h"

namespace pharos::agent {
namespace {

// A check prints 2 kB of new output every five minutes. Returns how often that is pushed.
int CountPushedOutputs(int runs, size_t nodes, registry::Health status, bool limits_rate = true) {
  ManualClock clock;
  LocalState state;
  state.checks["noisy"].status = status;
  state.checks["noisy"].has_reported = true;
  std::optional<CheckReports> reports;
  std::latch finished(1);
  int pushed = 0;
  const auto run = [&] {
    pushed += static_cast<int>(std::exchange(state.changed, {}).size());
    if (runs == 0) finished.count_down();
    if (runs-- <= 0) return;
    clock.Advance(absl::Minutes(5));
    const std::string output = std::string(2000, 'x') + std::to_string(runs);
    reports->OnReport({"noisy", status, output});
    EXPECT_EQ(state.checks["noisy"].output, output);
  };
  Loop loop("control");
  loop.PostAndWait([&] {
    reports.emplace(loop, clock, state, run, [nodes] { return nodes; });
    reports->Configure(
        {.update_interval = absl::Milliseconds(2), .limits_output_rate = limits_rate});
    run();
  });
  finished.wait();
  loop.Stop([&] { reports.reset(); });
  return pushed;
}

TEST(CheckReports, TheFleetsOutputDoesNotGrowWithItsSize) {
  EXPECT_EQ(CountPushedOutputs(80, 100, registry::Health::kPassing), 80);
  EXPECT_EQ(CountPushedOutputs(80, 1000, registry::Health::kPassing), 10);
  EXPECT_EQ(CountPushedOutputs(80, 5400, registry::Health::kPassing), 2);
}

TEST(CheckReports, FailingChecksAndAConfiguredIntervalAreNotLimited) {
  EXPECT_EQ(CountPushedOutputs(20, 5400, registry::Health::kCritical), 20);
  EXPECT_EQ(CountPushedOutputs(20, 5400, registry::Health::kPassing, false), 20);
}

}  // namespace
}  // namespace pharos::agent
