// Connects a server's StateLimit to its surroundings: it follows the memory that the process may
// use and the size of the disk, and warns when the state is nearly full. On the raft thread.
#pragma once

#include <cstdint>

#include "cluster/raft/state_limit.h"

namespace pharos::cluster {

class RaftNode;

// The rest of the memory is for the program, queues, caches, the log and snapshots. The disk holds
// the log, and for a moment two snapshots. `copy_bytes` are those of filtered copies of the
// catalog, which take from the state's part of the memory.
StateLimit::Limit DefaultStateLimit(uint64_t usable_memory_bytes, uint64_t disk_bytes = UINT64_MAX,
                                    uint64_t copy_bytes = 0);

class StateLimitWatch {
 public:
  // `configured_bytes` is limits.state_max_bytes; 0 derives the limit from the machine.
  explicit StateLimitWatch(uint64_t configured_bytes) : configured_bytes_(configured_bytes) {}

  StateLimit::Limit OwnLimit(uint64_t disk_bytes) const;
  // To be called regularly.
  void Tick(RaftNode& node, uint64_t disk_bytes);

 private:
  void WatchMemory(RaftNode& node);

  const uint64_t configured_bytes_;
  uint64_t read_memory_at_ms_ = 0;
  uint64_t watched_index_ = 0;  // The last applied entry when the used memory was read.
  uint64_t trim_at_ms_ = 0;
  bool is_warning_ = false;
  uint64_t refused_before_ = 0;  // When the warning began.
};

}  // namespace pharos::cluster
