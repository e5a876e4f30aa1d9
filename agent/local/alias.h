// The status of an alias check, which mirrors the checks of a node or of one of its services.
#pragma once

#include "agent/checks/runner.h"
#include "registry/records/node_entry.h"

namespace pharos::agent {

// `node` is the aliased node in the catalog, or null if there is none. With `has_acls`, the
// result does not quote the failing check, which the alias's readers may not be allowed to see.
AliasResult JudgeAlias(const CheckDefinition& alias, const registry::NodeEntry* node,
                       bool has_acls);

}  // namespace pharos::agent
