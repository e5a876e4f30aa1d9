// The error for a write that does not fit into the servers' state (cluster/raft/state_limit.h).
#pragma once

#include "absl/status/status.h"
#include "absl/strings/match.h"

namespace pharos::cluster {

// Part of the protocol: agents of all versions relay a status's code and message, and nothing else.
inline constexpr char kStateFull[] = "the servers' state is full";

// Unlike a full queue, this lasts until something is deleted.
inline bool IsStateFull(const absl::Status& status) {
  return absl::IsResourceExhausted(status) && absl::StrContains(status.message(), kStateFull);
}

}  // namespace pharos::cluster
