// Makes whatever starts Consul start Pharos instead, and back, as switch_plan.h has chosen. Each
// step can be repeated.
#pragma once

#include "cli/takeover/agent_process.h"
#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// The unit that starts this agent, and the other one after the switch. Empty if there is none.
const std::string& SwitchedUnit(const AgentProcess& agent);
// Kills the agent, and keeps its supervisor from reacting. Units that depend on it go on.
absl::Status StopAgent(const Journal& journal, const AgentProcess& agent);
// `agent` is one of the journal's two. From now on, it is also the one that starts at boot.
absl::Status StartAgent(const TakeoverContext& context, const Journal& journal,
                        const AgentProcess& agent);
// Lets systemd restart and stop the agent as usual.
absl::Status FinishSwitch(const TakeoverContext& context, const Journal& journal);

// After a failure: if neither agent runs, starts one outside of its unit, and says so.
void StartAnyAgent(const TakeoverContext& context, const Journal& journal);

// The text of the unit's drop-in as it is now, since the operator may have edited it; empty if
// there is none.
std::string ReadDropIn(const std::string& unit);

}  // namespace pharos::agent
