// The file at the path of Consul's program. If a script or supervisor starts the agent, that file
// decides which agent runs.
#pragma once

#include <string>

#include "cli/takeover/agent_process.h"
#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// Where it is while Pharos runs.
std::string ConsulProgram(const Journal& journal);

// The path that Consul was started by, which may be a link to a version's own directory.
std::string LaunchPath(const AgentProcess& consul);

// Whether the operator has put a copy of Pharos there, or a script that runs it.
bool IsOwnReplacement(const std::string& path);

absl::Status ReplaceByLink(const std::string& path, const std::string& target);

// Until SelectProgram, whoever starts an agent by Consul's path waits.
absl::Status HoldProgram(const Journal& journal);
bool IsStartWaiting();
absl::Status SelectProgram(const Journal& journal, bool is_pharos);

// As `setcap cap_net_bind_service=ep` grants it.
bool HasFileCapabilities(const std::string& program);
absl::Status AllowLowPorts(const std::string& program);

}  // namespace pharos::agent
