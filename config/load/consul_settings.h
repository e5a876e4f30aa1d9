// Settings that were written for a Consul client agent, on a node that has moved to Pharos.
#pragma once

#include <string>
#include <vector>

#include "config/keys/build.h"
#include "config/syntax/value.h"

namespace pharos::agent {

// Rewrites those that would have another effect in Pharos, or keep it from starting. `settings` has
// been checked against the schema.
void AdaptConsulSettings(const Machine& machine, Value& settings,
                         std::vector<std::string>& warnings);

// Keeps only the last service and the last check with each ID, so that an override can replace one.
void DropReplacedDefinitions(Value& settings);

}  // namespace pharos::agent
