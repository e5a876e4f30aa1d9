// Limits the messages that gRPC is receiving. gRPC 1.51 buffers a whole message before it checks
// the size or calls us, and its ResourceQuota makes room by canceling streams at random.
//
// Here a stream ends with ResourceExhausted as soon as its own message is too large or finds no
// room. Other streams, even of the same connection, go on. The room is a MemoryBudget of its own,
// so that a request can arrive, and then wait, while the shared budget is full. The first 4 KiB of
// a message need no room.
//
// All functions are thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

struct grpc_call;

namespace pharos::net {

// On any connection, a compressed message that expands beyond this size is refused.
inline constexpr size_t kExpandedBytesMax = (size_t{4} << 20) + (1 << 18);

struct ArrivalLimits {
  std::string client = {};  // As for a MemoryShare.
  size_t message_bytes_max = SIZE_MAX;
  // If true, no stream is ended before its first read, so that its handler can exempt it.
  bool has_exempt_calls = false;
};

// For the streams of an accepted socket, before it is handed to a gRPC server.
void LimitArrivals(int fd, ArrivalLimits limits);

// Sets the limits of one call, of a server or a client, while it lives. Nullopt exempts the call.
// It must be destroyed before the call is.
class CallArrivalLimits {
 public:
  CallArrivalLimits(grpc_call* call, std::optional<ArrivalLimits> limits);
  ~CallArrivalLimits();
  CallArrivalLimits(const CallArrivalLimits&) = delete;
  CallArrivalLimits& operator=(const CallArrivalLimits&) = delete;

 private:
  const void* const arena_;
};

}  // namespace pharos::net
