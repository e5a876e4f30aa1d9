// What the agent does only in the container image: the steps that docker-entrypoint.sh cannot take,
// because a command bypasses it or because they depend on the configuration.
#pragma once

#include "absl/status/statusor.h"
#include "config/load/load.h"

namespace pharos::agent {

// LoadNodeConfig. In the image, it also applies CONSUL_LOCAL_CONFIG and chooses the data directory,
// as docs/guides/containers.md describes. It may create a configured directory that it ignores.
absl::StatusOr<LoadedConfig> LoadAgentConfig(const ConfigRequest& given);

}  // namespace pharos::agent
