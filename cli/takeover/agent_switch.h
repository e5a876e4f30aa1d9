// Makes whatever starts Consul start Pharos instead, and back: with a drop-in if a systemd unit
// runs Consul directly, and otherwise with a link in place of its program. Each step can be
// repeated.
#pragma once

#include "cli/takeover/agent_process.h"
#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// Adds to the journal how Pharos will run.
absl::Status PlanSwitch(const TakeoverContext& context, Journal& journal);

// Where it is while Pharos runs.
std::string ConsulProgram(const Journal& journal);

// Kills the agent, and keeps its supervisor from reacting. Units that depend on it go on.
absl::Status StopAgent(const Journal& journal, const AgentProcess& agent);
// `agent` is one of the journal's two. From now on, it is also the one that starts at boot.
absl::Status StartAgent(const TakeoverContext& context, const Journal& journal,
                        const AgentProcess& agent);
// Lets systemd restart and stop the agent as usual.
absl::Status FinishSwitch(const Journal& journal);

}  // namespace pharos::agent
