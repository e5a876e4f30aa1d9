// The configuration that Pharos takes over from Consul.
#pragma once

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>

#include "cli/takeover/agent_process.h"

namespace pharos::agent {

using ConfigFiles = std::map<std::string, std::string>;  // By path.

// What to add to `config_dir`. A file that only defines services, checks or watches keeps its name
// and text. All else, with the flags and with `own`, goes into one file that is read first, so the
// operator's files there override it.
absl::StatusOr<ConfigFiles> PlanConfigFiles(const LoadedConfig& consul, const nlohmann::json& own,
                                            const std::string& config_dir);

// What `pharos` would load and start with after WriteConfigFiles. Changes nothing in `config_dir`.
absl::StatusOr<LoadedConfig> TryConfigFiles(const ConfigFiles& files, const std::string& config_dir,
                                            AgentProcess pharos);

// Also removes the package's example, which describes a server, if it is unchanged.
absl::Status WriteConfigFiles(const ConfigFiles& files, const std::string& config_dir,
                              const AgentProcess& pharos);

// Leaves the definitions that were edited since.
absl::Status RemoveConfigFiles(const ConfigFiles& files);

}  // namespace pharos::agent
