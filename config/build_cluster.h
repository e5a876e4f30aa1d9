// The part of BuildConfig about the servers' cluster: Raft, joining, autopilot.
#pragma once

#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

void BuildCluster(const Settings& settings, Config& config);

}  // namespace pharos::agent
