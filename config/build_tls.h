// The TLS settings of HTTPS, gRPC and the servers' port.
#pragma once

#include "config/build.h"
#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

// After the ports, the data directory and ACLs.
void BuildTls(const Settings& settings, Config& config, BuildNotes& notes);

}  // namespace pharos::agent
