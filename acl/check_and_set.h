// What the HTTP routes and the leader share to refuse the update of a record that has changed.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "proto/acl.pb.h"
#include "registry/acl/acl_state.h"

namespace pharos::acl {

// The modify index of the record that the change sets; 0 if there is no such record.
uint64_t ModifyIndexBefore(const State& state, const v1::Change& change);

// Aborted: the error for an update whose record has another version than its author has read.
absl::Status ChangedSinceRead();

}  // namespace pharos::acl
