// Reads `dns_config.xdp` and `dns_config.xdp_mode`.
#pragma once

#include "agent/config/config.h"
#include "agent/config/settings.h"

namespace pharos::agent {

// After the ports. Does not look at the machine: an interface may appear later.
void BuildXdp(const Settings& settings, Config& config);

}  // namespace pharos::agent
