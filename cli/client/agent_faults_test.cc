#include "cli/client/agent_faults.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

TEST(AgentFaults, RecognizesEveryKindOfAnOlderAgentByItsTitle) {
  for (const FaultType& type : FaultTypes()) {
    const bool has_subject = type.title.find("%s") != std::string_view::npos;
    const Fault fault(type.kind, has_subject ? "100%s" : "");
    const nlohmann::json self = {{"Stats", {{"troubles", {{fault.title(), "why"}}}}}};
    EXPECT_TRUE(FaultsOf(self) == Faults({{fault, "why"}})) << type.title;
  }
}

TEST(AgentFaults, GoesByTheCodeWhateverTheTitleSays) {
  const auto self =
      R"({"Stats": {"troubles": {"Reworded": "full", "New": "why"}}, "CauseCodes": {}, "Faults": {
      "Reworded": {"Code": "not-saved", "Subject": "a file"},
      "New": {"Code": "of-a-later-version", "Subject": ""}}})"_json;
  EXPECT_TRUE(FaultsOf(self) == Faults({{{FaultKind::kNotSaved, "a file"}, "full"},
                                        {{FaultKind::kUnknown, "New"}, "why"}}));
}

TEST(AgentFaults, ReadsCausesFromTextOnlyIfTheAgentHasNoCodes) {
  auto self = R"json({"Stats": {
      "agent": {"dns_token_error": "the agent has not received the current ACL tokens",
                "not_healthy": "this node needs a unique name (node_name)"},
      "catalog": {"why": "no server leads; server three has a leader"},
      "serf_lan": {"join_error": "10.0.0.9: no installed key decrypts the stream"},
      "troubles": {"Damaged": "run `pharos operator raft recover`"},
      "zone_problems": {"zone-lag a b": "its transfer was refused", "zone-lag c d": "lags"}}})json"_json;
  EXPECT_THAT(
      CauseCodesOf(self),
      testing::ElementsAre("acls-missing", "join-rejected", "leader-elsewhere", "name-taken",
                           "needs-recovery", "no-leader", "zone-settings zone-lag a b"));
  self["CauseCodes"]["other-cluster"] = true;
  EXPECT_THAT(CauseCodesOf(self),
              testing::ElementsAre("join-rejected", "leader-elsewhere", "other-cluster"));
}

}  // namespace
}  // namespace pharos::agent
