// From the merged tree of all sources to the typed configuration, with every rule that one key
// alone cannot show.
#pragma once

#include "config/config.h"
#include "config/keys/settings.h"
#include "config/problems.h"

namespace pharos::agent {

// Builds the configuration from `tree` (merged, each source checked against the schema). What is
// wrong goes to `problems`; the result is to be used only when there are none.
Config BuildConfig(const Value& tree, const SourceNames& names, const Machine& machine,
                   bool dev_mode, Problems& problems, BuildNotes& notes);

}  // namespace pharos::agent
