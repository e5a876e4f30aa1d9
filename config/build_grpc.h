// The configuration of gRPC.
#pragma once

#include "config/build.h"
#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

// Reads tls.grpc and grpc_config into `config`, whose ports are known.
void BuildGrpc(const Settings& settings, Config& config);

}  // namespace pharos::agent
