#include "cli/client/agent_faults.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

TEST(AgentFaults, AFaultWithoutACodeIsStillShown) {
  const auto self =
      R"({"Stats": {"troubles": {"Cannot write pid_file": "why"}}, "Faults": [{}]})"_json;
  EXPECT_TRUE(FaultsOf(self) == Faults({{{FaultKind::kUnknown, "Cannot write pid_file"}, "why"}}));
  EXPECT_TRUE(FaultsOf(nullptr).empty());
}

TEST(AgentFaults, GoesByTheCodeWhateverTheTitleSays) {
  const auto self =
      R"({"Stats": {"troubles": {"Reworded": "full", "New": "why"}}, "CauseCodes": {}, "Faults": {
      "Reworded": {"Code": "not-saved", "Subject": "a file"},
      "New": {"Code": "of-a-later-version", "Subject": ""}}})"_json;
  EXPECT_TRUE(FaultsOf(self) == Faults({{{FaultKind::kNotSaved, "a file"}, "full"},
                                        {{FaultKind::kUnknown, "New"}, "why"}}));
}

TEST(AgentFaults, ReadsCausesOnlyFromCodes) {
  const auto self = R"({"CauseCodes": {"other-cluster": true}, "Stats": {
      "catalog": {"why": "no server leads; server three has a leader"},
      "serf_lan": {"join_error": "10.0.0.9: no installed key decrypts the stream"}}})"_json;
  EXPECT_THAT(CauseCodesOf(self), testing::ElementsAre("other-cluster"));
}

}  // namespace
}  // namespace pharos::agent
