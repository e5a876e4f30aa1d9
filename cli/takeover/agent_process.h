// Finds, kills and starts the agents of this machine, with systemd or without.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "config/load.h"
#include "proto/takeover.pb.h"

namespace pharos::agent {

using AgentProcess = takeover::v1::Process;

// While it exists, a process of root has an agent's user and working directory. Its files then get
// the right owner, and a symbolic link among them leads nowhere that the agent could not go.
class ActAsAgent {
 public:
  explicit ActAsAgent(const AgentProcess& agent);
  ~ActAsAgent();
  ActAsAgent(const ActAsAgent&) = delete;
  ActAsAgent& operator=(const ActAsAgent&) = delete;

 private:
  takeover::v1::User own_;
  std::string directory_;
};

// Those that share this process's root directory and network.
std::vector<AgentProcess> FindConsulAgents();

// How Pharos runs in place of `consul`: as the package's unit if that has a unit, otherwise as the
// same user and with the same environment.
absl::StatusOr<AgentProcess> PlanPharosProcess(const AgentProcess& consul,
                                               const std::string& config_dir,
                                               const std::string& data_dir);

// With an absolute data_dir.
absl::StatusOr<LoadedConfig> LoadAgentConfig(const AgentProcess& agent);

// The units that systemd stops when the agent ends.
std::vector<std::string> UnitsBoundTo(const AgentProcess& agent);

bool IsAgentRunning(const AgentProcess& agent);

// Also makes it compare its registrations with the catalog. It must have installed its signal
// handlers.
void ReloadAgent(const AgentProcess& agent);

// Each of these can be repeated.

// Ends it without letting it leave its cluster, and keeps systemd from starting it again. Units
// that require it go on.
absl::Status KillAgent(const AgentProcess& agent);
// Lets systemd start it again.
absl::Status UnblockAgent(const AgentProcess& agent);
absl::Status StartAgent(const AgentProcess& agent);

// The end of its output, for an error message.
std::string LastOutputOf(const AgentProcess& agent);

}  // namespace pharos::agent
