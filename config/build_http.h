// The part of BuildConfig about HTTP and health checks.
#pragma once

#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

void BuildHttp(const Settings& settings, Config& config);

}  // namespace pharos::agent
