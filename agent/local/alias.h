// The status of an alias check, which mirrors the checks of a node or of one of its services.
#pragma once

#include "agent/checks/runner.h"
#include "registry/node_entry.h"

namespace pharos::agent {

// `node` is the aliased node in the catalog, or null if there is none.
AliasResult JudgeAlias(const CheckDefinition& alias, const registry::NodeEntry* node);

}  // namespace pharos::agent
