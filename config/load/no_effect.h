// Keys that are taken and have no effect in this version: what follows from that, so that nobody
// relies on what is not there.
#pragma once

#include <string>
#include <vector>

#include "config/syntax/value.h"

namespace pharos::agent {

struct NoEffect {
  // Where something is missed that matters, a warning that says what, with its place.
  std::vector<std::string> warnings;
  // The other keys, sorted.
  std::vector<std::string> keys;
};

// Looks through the merged tree of all sources. Each key is in one of the two at most: what it asks
// for may be so in any case (`disable_remote_exec = true`, `acl { enabled = false }`), and what was
// set by `ignored_source` was set by nobody.
NoEffect FindNoEffect(const Value& tree, const SourceNames& names, uint32_t ignored_source);

}  // namespace pharos::agent
