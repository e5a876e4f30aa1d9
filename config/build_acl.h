// Reads `acl { ... }` and its older spellings.
#pragma once

#include "config/build.h"
#include "config/config.h"
#include "config/settings.h"

namespace pharos::agent {

void BuildAcl(const Settings& settings, Config& config, BuildNotes& notes);

// Whether tokens of another datacenter go on while that cannot be reached
// (`acl.enable_token_replication`), of all that was set.
bool ReadTokensStay(const Value& tree);

}  // namespace pharos::agent
