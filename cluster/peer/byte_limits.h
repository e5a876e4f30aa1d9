// How many bytes of changes an agent holds for others, by default.
#pragma once

#include <cstdint>

namespace pharos::cluster {

// In each queue of proposals or Raft messages. An empty queue also takes a larger one.
inline constexpr uint64_t kDefaultQueueBytes = uint64_t{64} << 20;
// Of all snapshots that a server is receiving.
inline constexpr uint64_t kDefaultIncomingSnapshotBytes = uint64_t{16} << 30;

}  // namespace pharos::cluster
