#include "cluster/raft/servers/autopilot.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>

namespace pharos::cluster {
namespace {

AutopilotState ThreeHealthyVoters() {
  AutopilotState state;
  state.known = true;
  for (const char* name : {"a", "b", "c"}) {
    AutopilotServer& server = state.servers.emplace_back();
    server.server.set_name(name);
    server.role = RaftRole::kVoter;
    server.last_index = 1000;
    server.last_term = 1;
  }
  state.servers[0].leader = true;
  return state;
}

TEST(JudgeHealth, ToleratesShortLag) {
  AutopilotState state = ThreeHealthyVoters();
  state.servers[2].last_index = 999;
  state.servers[2].behind_for = absl::Seconds(1);
  JudgeHealth({}, state);
  EXPECT_TRUE(state.healthy);
  EXPECT_EQ(state.failure_tolerance, 1);
}

TEST(JudgeHealth, SaysWhatIsWrong) {
  const struct {
    std::function<void(AutopilotState&)> change;
    std::string why;
    int tolerance;
  } kRows[] = {
      {[](auto& state) { state.servers[2].last_contact = absl::Minutes(2); },
       "server c does not answer the leader", 0},
      {[](auto& state) { state.servers[2].last_term = 0; }, "server c does not answer the leader",
       0},
      {[](auto& state) { state.servers[2].behind_for = absl::Seconds(6); },
       "server c has not caught up", 0},
      {[](auto& state) { state.servers[2].last_index = 3; }, "server c has not caught up", 0},
      {[](auto& state) { state.servers[2].role = RaftRole::kStandby; },
       "server c is not a voter yet", 0},
      {[](auto& state) { state.joining = {"d"}; }, "server d is waiting to be added", 1},
      {[](auto& state) { state.faults = {"a fault"}; }, "a fault", 1},
  };
  for (const auto& row : kRows) {
    AutopilotState state = ThreeHealthyVoters();
    row.change(state);
    state = FromProto(ToProto(state));
    JudgeHealth({}, state);
    EXPECT_FALSE(state.healthy) << row.why;
    EXPECT_THAT(WhyUnhealthy(state), testing::ElementsAre(row.why));
    EXPECT_EQ(state.failure_tolerance, row.tolerance) << row.why;
  }
}

TEST(JudgeHealth, IsNeverHealthyWithoutTheLeadersView) {
  for (AutopilotState state : {AutopilotState(), ThreeHealthyVoters()}) {
    state.known = false;
    JudgeHealth({}, state);
    EXPECT_FALSE(state.healthy);
    EXPECT_EQ(state.failure_tolerance, 0);
  }
}

}  // namespace
}  // namespace pharos::cluster
