// An agent that has data starts in spite of Config::refusals, as nothing else would answer its
// node's DNS. It closes what the refused settings were to protect, and reports a fault.
#pragma once

#include <functional>

#include "absl/status/statusor.h"
#include "config/load/load.h"

namespace pharos::agent {

// Calls `load` for a start. If the package's server (config/load/package_server.h) cannot give way,
// because its cluster is in use or the rest is invalid without it, it stays, with a refusal.
absl::StatusOr<LoadedConfig> LoadForStart(
    ConfigRequest request,
    const std::function<absl::StatusOr<LoadedConfig>(const ConfigRequest&)>& load);

// Adds that refusal where it shows without opening the server's log, which a running agent holds.
void AddRefusalOfUsedCluster(LoadedConfig& loaded);

// Turns the refusals into FaultKind::kProtectionNotEnforced, so that CheckCanStart passes.
void TolerateRefusals(LoadedConfig& loaded);

}  // namespace pharos::agent
