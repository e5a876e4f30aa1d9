// The TLS settings of HTTPS, gRPC and the servers' port.
#pragma once

#include "agent/config/build.h"
#include "agent/config/config.h"
#include "agent/config/settings.h"

namespace pharos::agent {

// After the ports, the data directory and ACLs.
void BuildTls(const Settings& settings, Config& config, BuildNotes& notes);

}  // namespace pharos::agent
