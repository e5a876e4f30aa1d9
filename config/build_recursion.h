// The part of BuildConfig about names that are not ours: whom to ask, and who may.
#pragma once

#include "config/build.h"
#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

// After `config.dns.domain` and `alt_domain` are there.
void BuildRecursion(const Settings& settings, const Machine& machine, Config& config);

}  // namespace pharos::agent
