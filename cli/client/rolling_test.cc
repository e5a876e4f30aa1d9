#include "cli/client/rolling.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

namespace pharos::agent {
namespace {

// A letter for each of the servers a, b, c…: a healthy Voter, a Down voter, or a Non-voter.
nlohmann::json AutopilotStateOf(std::string_view servers, bool healthy) {
  nlohmann::json state = {{"Leader", "a"}, {"Healthy", healthy}};
  std::string name = "a";
  for (const char kind : servers) {
    state["Servers"][name] = {
        {"Name", name}, {"Healthy", kind != 'D'}, {"Status", kind == 'N' ? "non-voter" : "voter"}};
    ++name[0];
  }
  return state;
}

TEST(CheckSafeToStop, DoesNotWaitForADevAgentToVote) {
  nlohmann::json state = AutopilotStateOf("VVVN", true);
  state["Servers"]["d"]["NodeType"] = "read-replica";
  EXPECT_TRUE(CheckSafeToStop(state, "b").ok());
}

TEST(CheckSafeToStop, WaitsForAllOtherServersAndAQuorum) {
  using enum absl::StatusCode;
  const struct {
    std::string_view servers;
    bool healthy;
    std::string node;
    absl::StatusCode want;
  } kRows[] = {
      {"VVV", true, "a", kOk},
      {"VVV", true, "typo", kNotFound},
      {"VVV", false, "a", kUnavailable},  // Another server is waiting to be added.
      {"VVD", false, "b", kUnavailable},
      {"VVD", false, "c", kOk},
      {"VVVVD", false, "b", kUnavailable},
      {"VVVN", true, "b", kUnavailable},  // Consul calls this healthy.
      {"VV", true, "b", kUnavailable},
      {"V", true, "a", kUnavailable},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(CheckSafeToStop(AutopilotStateOf(row.servers, row.healthy), row.node).code(),
              row.want)
        << row.servers << " " << row.node;
  }
  EXPECT_TRUE(absl::IsUnavailable(CheckSafeToStop({{"Leader", ""}, {"Healthy", true}}, "a")));
}

}  // namespace
}  // namespace pharos::agent
