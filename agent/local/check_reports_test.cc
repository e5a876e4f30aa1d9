#include "agent/local/check_reports.h"

#include <gtest/gtest.h>

#include <latch>
#include <optional>
#include <vector>

#include "base/testing/manual_clock.h"
#include "registry/catalog.h"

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

TEST(CheckReports, ChangingOutputIsSentLessOftenInALargeFleetButEveryHour) {
  EXPECT_EQ(CountPushedOutputs(80, 100, registry::Health::kPassing), 80);
  EXPECT_EQ(CountPushedOutputs(80, 1000, registry::Health::kPassing), 10);
  EXPECT_EQ(CountPushedOutputs(80, 5400, registry::Health::kPassing), 7);
  EXPECT_EQ(CountPushedOutputs(80, 100'000, registry::Health::kPassing), 7);
}

TEST(CheckReports, FailingChecksAndAConfiguredIntervalAreNotLimited) {
  EXPECT_EQ(CountPushedOutputs(20, 5400, registry::Health::kCritical), 20);
  EXPECT_EQ(CountPushedOutputs(20, 5400, registry::Health::kPassing, false), 20);
}

TEST(CheckReports, OutputWaitsOnlyWhileThatCheckKeepsChanging) {
  // One letter for each check whose output changes before a push.
  const std::vector<std::string> changes = {"a", "a", "ab", "ab", "a", ""};
  ManualClock clock;
  LocalState state;
  for (const char* id : {"a", "b"}) {
    state.checks[id].status = registry::Health::kPassing;
    state.checks[id].has_reported = true;
  }
  std::optional<CheckReports> reports;
  std::vector<std::string> pushed;
  std::latch finished(1);
  const auto change = [&] {
    clock.Advance(absl::Milliseconds(2));
    for (const char id : changes[pushed.size()])
      reports->OnReport(
          {std::string(1, id), registry::Health::kPassing, std::to_string(pushed.size())});
  };
  const auto push = [&] {
    pushed.emplace_back();
    for (const RecordKey& key : std::exchange(state.changed, {})) pushed.back() += key.id;
    if (pushed.size() < changes.size()) change();
    if (pushed.size() == changes.size()) finished.count_down();
  };
  Loop loop("control");
  loop.PostAndWait([&] {
    reports.emplace(loop, clock, state, push, [] { return 5000; });
    reports->Configure({.update_interval = absl::Milliseconds(2), .limits_output_rate = true});
    change();
  });
  finished.wait();
  loop.Stop([&] { reports.reset(); });
  EXPECT_EQ(pushed, (std::vector<std::string>{"a", "", "b", "", "b", "a"}));
}

TEST(CheckReports, NodesWithoutAnAgentDoNotCount) {
  registry::Catalog nodes("dc1");
  uint64_t index = 1;
  for (const char* check : {"serfHealth", "external"}) {
    catalog::v1::Command command;
    command.mutable_register_()->mutable_node()->set_name(check);
    command.mutable_register_()->mutable_node()->set_address("192.0.2.1");
    command.mutable_register_()->add_checks()->set_id(check);
    ASSERT_TRUE(nodes.Apply(++index, command).ok());
  }
  EXPECT_EQ(CountAgents(*nodes.MakeSnapshot()), 1U);
}

}  // namespace
}  // namespace pharos::agent
