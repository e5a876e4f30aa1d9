// Finds, kills and starts the processes of this machine's agents.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cli/client/act_as_user.h"
#include "cli/client/moved_node.h"
#include "proto/takeover.pb.h"

namespace pharos::agent {

using AgentProcess = takeover::v1::Process;

// While it exists, a process of root has an agent's user and working directory. Its files then get
// the right owner, and a symbolic link among them leads nowhere that the agent could not go.
class ActAsAgent {
 public:
  // `reads_all` stands in for the access to files that a move has yet to grant.
  explicit ActAsAgent(const AgentProcess& agent, bool reads_all = false);
  ~ActAsAgent();

 private:
  std::string own_directory_;
  std::optional<ActAsUser> user_;
};

// Those that share this process's root directory and network.
std::vector<AgentProcess> FindConsulAgents();

bool IsInUnit(const std::string& pid, const std::string& unit);
// The unit of the running agent whose command names the directory. Empty if there is none.
std::string FindUnitOfPharos(const std::string& config_dir);

std::string OwnProgram();
bool IsPharosProgram(const std::string& path);
// The file that the path leads to, if that is a program of Pharos. Otherwise empty.
std::string PharosBehind(const std::string& path);

ConsulCommand CommandOf(const AgentProcess& agent);

// With an absolute data_dir. `overrides` are more files, which are read last.
absl::StatusOr<LoadedConfig> LoadAgentConfig(const AgentProcess& agent,
                                             const std::vector<std::string>& overrides = {},
                                             bool reads_all = false);

bool IsAgentRunning(const AgentProcess& agent);
// How long it has been running. Infinite if that is unknown.
absl::Duration UptimeOf(const AgentProcess& agent);

// Whether the file is on a read-only mount for the running agent.
bool IsReadOnlyFor(const AgentProcess& agent, const std::string& path);

// Also makes it compare its registrations with the catalog. It must have installed its signal
// handlers.
void ReloadAgent(const AgentProcess& agent);

// Ends it, if it is running, without letting it leave its cluster.
absl::Status KillAgent(const AgentProcess& agent);
absl::Status StartDetached(const AgentProcess& agent);

// Runs `PROGRAM version` in a child that has the agent's user, directory and environment, and the
// mounts of `running` if that has a unit. The child first calls `check`, still as root.
absl::Status TryProgram(const AgentProcess& agent, const AgentProcess& running,
                        const std::function<absl::Status()>& check);

// The end of its output, for an error message.
std::string LastOutputOf(const AgentProcess& agent);

}  // namespace pharos::agent
