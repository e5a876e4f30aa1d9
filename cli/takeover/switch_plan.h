// Chooses how Pharos takes Consul's place (decision 53). A systemd unit that runs Consul directly
// gets another ExecStart. Anything else finds a link in place of Consul's program or, where no link
// is possible, a launcher that is mounted over it.
#pragma once

#include <string>

#include "cli/takeover/agent_process.h"
#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

inline constexpr char kDropInName[] = "zz-pharos.conf", kLauncherName[] = "zz-pharos.sh",
                      kLinkKeeperName[] = "zz-pharos-link.conf";
// A link to Pharos beside the launcher, by which the process keeps its name.
inline constexpr char kProcessName[] = "consul";

// Adds to the journal how Pharos will run.
absl::Status PlanSwitch(const TakeoverContext& context, Journal& journal);

// Of a file in a unit's directory of drop-ins.
std::string DropInPath(const std::string& unit, const char* name, const char* root = "/etc");

bool ReplacesCommand(const Journal& journal);
bool MountsLauncher(const Journal& journal);
std::string LauncherText(const std::string& config_dir, const Journal& journal);

// A drop-in that puts the link back whenever the unit starts.
std::string LinkKeeperText(const Journal& journal);
// The unit of the agent, or else of its script or supervisor; empty if there is none.
const std::string& StartingUnit(const AgentProcess& agent);

}  // namespace pharos::agent
