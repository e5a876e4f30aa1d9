// Finds policies, roles and auth methods by name in any letter case, as Consul does.
//
// For requests only. Applying a log entry must match names exactly, as earlier versions do, so a
// name is replaced by the stored one before a change is proposed. Stored names may differ only in
// case: the exact match wins, or else the first by name.
#pragma once

#include <string>

#include "registry/acl/acl_state.h"

namespace pharos::acl {

// Null if there is none.
const PolicyRecord* FindPolicyInAnyCase(const State& state, const std::string& name);
const RoleRecord* FindRoleInAnyCase(const State& state, const std::string& name);
// Returns `name` if there is none.
std::string StoredMethodName(const State& state, const std::string& name);

// Whether UseStoredNames has anything to look up.
bool HasNamesToLookUp(const v1::Change& change);
// Gives links by name the stored spelling.
void UseStoredNames(const State& state, v1::Change& change);

}  // namespace pharos::acl
