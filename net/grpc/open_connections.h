// Counts the connections that were handed to gRPC and are still open.
//
// gRPC does not report that it has closed a connection, and a descriptor must not be used once it
// is gRPC's. A duplicate would halve the number of clients that the descriptor limit allows. So
// each socket is added to an epoll set before it is handed over. The set holds no reference: the
// kernel removes a socket when it is closed (epoll(7)), and lists the others in /proc/self/fdinfo
// (proc(5)).
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"

namespace pharos::net {

// Not thread-safe.
class OpenConnections {
 public:
  // Fails where the kernel's list cannot be read, as without /proc.
  static absl::StatusOr<OpenConnections> Create();

  // False if the kernel has no resources left to track the socket.
  bool Add(const Socket& socket, const IpAddress& client);
  // Takes time in proportion to the number of connections, and needs no free descriptor.
  void RemoveClosed();

  // These include the connections that were closed since the last RemoveClosed.
  size_t count() const { return clients_.size(); }
  size_t count(const IpAddress& client) const;

 private:
  OpenConnections() = default;

  Socket epoll_, fdinfo_;
  uint64_t next_id_ = 0;
  absl::flat_hash_map<uint64_t, IpAddress> clients_;  // By the ID that is in the epoll entry.
  absl::flat_hash_map<IpAddress, size_t> counts_;
};

}  // namespace pharos::net
