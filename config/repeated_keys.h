// What it means if an object of a configuration file has the same key several times. Pure.
#pragma once

#include <cstdint>

#include "config/problems.h"
#include "config/syntax/value.h"

namespace pharos::agent {

// Which repeated values become one list.
enum class Joined : uint8_t {
  kNothing,         // As in Consul's JSON.
  kBlocks,          // A list still replaces what came before it.
  kBlocksAndLists,  // As in HCL 1.
};

// Leaves one entry for each key of every object in `tree`. Of values that are not joined the last
// one counts, and `problems` gets a warning if it differs from the one that it replaces.
void ResolveRepeatedKeys(Value& tree, Joined joined, Problems& problems);

// For JSON: as ResolveRepeatedKeys without joining. It is a problem if a repeated block drops a
// security setting, because a missing setting must not open access.
void ResolveRepeatedJsonKeys(Value& tree, Problems& problems);

// The warning for `later`, if it replaces another value. It shows neither, as they may be secrets.
void WarnIfReplaced(const Value& earlier, const Entry& later, Problems& problems);

}  // namespace pharos::agent
