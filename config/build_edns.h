// The part of BuildConfig about what the DNS server says in EDNS options: cookies and NSID.
#pragma once

#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

// After node_name is known.
void BuildEdns(const Settings& settings, Config& config);

}  // namespace pharos::agent
