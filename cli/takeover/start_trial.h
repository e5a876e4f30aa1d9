// Tries what Pharos needs for its start, in a child with the agent's user, directory and mounts. It
// opens no port, runs no handler and writes nothing.
#pragma once

#include "cli/takeover/takeover_context.h"
#include "config/load/load.h"

namespace pharos::agent {

absl::Status TryStart(const TakeoverContext& context, const Journal& journal,
                      const LoadedConfig& loaded);

}  // namespace pharos::agent
