// PHAROS_LEASE_SEEDS=N runs more seeds.
#include "agent/testing/lease_simulation.h"

#include <gtest/gtest.h>

#include <cstdlib>

#include "absl/strings/numbers.h"
#include "base/log/log.h"

namespace pharos::agent {
namespace {

TEST(LeaseSimulationTest, EveryHistoryKeepsTheInvariants) {
  uint64_t seeds = 150;
  if (const char* const given = std::getenv("PHAROS_LEASE_SEEDS")) {
    ASSERT_TRUE(absl::SimpleAtoi(given, &seeds));
  }
  SetLogLevel(LogLevel::kWarn);
  for (uint64_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    const std::string violation = SimulateLeases(seed);
    EXPECT_TRUE(violation.empty()) << "seed " << seed << ": " << violation;
  }
  SetLogLevel(LogLevel::kInfo);
}

}  // namespace
}  // namespace pharos::agent
