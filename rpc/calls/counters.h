// What the gRPC services count. Any thread may read and add.
#pragma once

#include <atomic>
#include <cstdint>

#include "base/counter.h"

namespace pharos::rpc {

struct RpcCounters {
  std::atomic<uint64_t> calls{0};         // Unary calls taken.
  std::atomic<uint64_t> invalid{0};       // Requests refused as invalid, on streams, too.
  std::atomic<uint64_t> hold_streams{0};  // Open now, as are the next four.
  std::atomic<uint64_t> watch_streams{0};
  std::atomic<uint64_t> health_streams{0};
  std::atomic<uint64_t> xds_streams{0};
  std::atomic<uint64_t> views{0};            // Sets of instances or services kept for watchers.
  std::atomic<uint64_t> refused_streams{0};  // For lack of memory.
  std::atomic<uint64_t> lost_streams{0};     // Of holders, that ended without a release.
  std::atomic<uint64_t> encoded{0};          // Responses to watchers that were made,
  std::atomic<uint64_t> sent{0};             // and that were sent.
  std::atomic<uint64_t> caught_up{0};        // Watchers that fell behind and got the full set.
  std::atomic<uint64_t> stalled{0};          // Streams ended as their client did not read.
  std::atomic<uint64_t> xds_nacks{0};
  std::atomic<uint64_t> token_lookups{0};  // Calls that wait for their token to be verified.
  DurationHistogram hold_changes;          // From a holder's request until it is answered.

  uint64_t open_streams() const {
    return hold_streams + watch_streams + health_streams + xds_streams;
  }
};

// Counts a stream while it is open, in its kind's count.
class StreamCount {
 public:
  explicit StreamCount(std::atomic<uint64_t>& kind) : kind_(kind) { ++kind_; }
  StreamCount(const StreamCount&) = delete;
  StreamCount& operator=(const StreamCount&) = delete;
  ~StreamCount() { --kind_; }

 private:
  std::atomic<uint64_t>& kind_;
};

}  // namespace pharos::rpc
