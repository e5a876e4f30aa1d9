// What the engine's files share to make libraft's events and to report their outcome.
#pragma once

#include <cstring>

#include "absl/status/status.h"
#include "cluster/raft/engine/libraft.h"
#include "cluster/raft/engine/raft_disk.h"
#include "cluster/raft/engine/raft_messages.h"

namespace pharos::cluster {

inline raft_event NewEvent(raft_event_type type) {
  raft_event event;
  std::memset(&event, 0, sizeof event);
  event.type = type;
  return event;
}

// libraft takes over the configuration in it.
inline raft_snapshot_metadata MetadataOf(const RaftSnapshot& snapshot) {
  return {.index = snapshot.index,
          .term = snapshot.term,
          .configuration = ToLibraftConfiguration(snapshot.configuration),
          .configuration_index = snapshot.configuration_index};
}

inline absl::Status NotLeaderError() {
  return absl::FailedPreconditionError("this server is not the leader");
}

inline absl::Status LeadershipLostError() {
  return absl::AbortedError(
      "the leader changed before the outcome was known; the change may or may not be applied");
}

}  // namespace pharos::cluster
