// What the agent does only in the container image: the steps that docker-entrypoint.sh cannot take,
// because a command bypasses it or because they depend on the configuration.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "config/load.h"

namespace pharos::agent {

// LoadNodeConfig. In the image, it also applies CONSUL_LOCAL_CONFIG and chooses the data directory,
// as docs/guides/containers.md describes. It may create a configured directory that it ignores.
absl::StatusOr<LoadedConfig> LoadAgentConfig(const ConfigRequest& given);

// The process's arguments without the program. The images of 0.3.0 and 0.4.0 have no shell, and
// their entry point is a link to this program. Under that name, it adds the defaults of those.
std::vector<std::string> CommandWords();

}  // namespace pharos::agent
