// Reads the settings that attach BPF programs to interfaces: AF_XDP and the kernel cache.
#pragma once

#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

// After the ports. Does not look at the machine: an interface may appear later.
void BuildKernelCache(const Settings& settings, Config& config);
void BuildXdp(const Settings& settings, Config& config);

}  // namespace pharos::agent
