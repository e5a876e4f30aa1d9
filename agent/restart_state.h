// What an agent leaves in memory for the program that replaces it (base/lifecycle/restart.h): the
// tokens that were set through the API, the texts from pipes, and the running configuration, for a
// rollback.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "config/load/load.h"

namespace pharos::agent {

std::string SaveRestartState(const LoadedConfig& running, const std::string& node_id,
                             const PipedTexts& pipes);

// Before the agent starts. Any version may have saved the state, and it may be empty.
void RestoreTokens(const std::string& state);
PipedTexts RestorePipes(const std::string& state);
// After a restart in place: sets PoolConfig::is_restart_in_place. Any version may have saved the
// state. If it cannot be read, the addresses to join count as unchanged.
void MarkRestartInPlace(const std::string& state, LoadedConfig& loaded);
// Only for the program that saved the state. Also undoes what the new configuration has left in the
// data directory that would override this one: its node ID and its gossip key.
absl::StatusOr<LoadedConfig> RestoreConfig(const std::string& state);

}  // namespace pharos::agent
