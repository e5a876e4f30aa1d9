// The registrations in the data directory of a Consul agent. The files have had the same form since
// Consul 1.0; later versions have added fields, and name them by SHA-256 instead of MD5.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

#include "cli/takeover/agent_state.h"

namespace pharos::agent {

inline constexpr const char* kConsulFolders[] = {"services", "checks", "checks/state"};

// Adds the content of a file in one of those folders. A field that Pharos does not know is an
// error, unless it is unset.
absl::Status ParseConsulFile(std::string_view folder, std::string_view text, AgentState& state);

absl::StatusOr<AgentState> ReadConsulState(const Config& config);
// Only the registrations and results that Consul has written after `since`.
absl::StatusOr<AgentState> ReadConsulChanges(const Config& config,
                                             std::filesystem::file_time_type since);

// Changes only the files that differ from `state`. Consul must not be running.
absl::Status WriteConsulState(const Config& config, const AgentState& state);

}  // namespace pharos::agent
