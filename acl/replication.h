// Access control of one datacenter in others: what the primary one tells, and the changes by which
// a copy comes to say the same. Pure.
#pragma once

#include <vector>

#include "proto/acl.pb.h"
#include "proto/image.pb.h"
#include "registry/acl/acl_state.h"

namespace pharos::acl {

// Removes the links to policies and roles that have been deleted. A copy does not have them.
void DropDeadLinks(const State& state, v1::Grants& grants);

// All that counts in other datacenters, too: tokens without their secrets, by whose digests they
// are known all the same, and none that is local.
catalog::v1::ImageChunk CopyOf(const State& primary);

// What makes `own` say what `copy` does, in an order in which each can be made; empty: it does.
// Local tokens of `own` stay.
std::vector<v1::Change> ChangesTo(const State& own, const catalog::v1::ImageChunk& copy);

// Whether only the primary datacenter may make the change, because replication would undo it.
bool IsGlobalChange(const State& own, const v1::Change& change);

}  // namespace pharos::acl
