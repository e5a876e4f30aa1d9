// Accepted connections that wait for gRPC to have time for their handshake. When thousands of
// agents connect at once, serving them in order would spend all CPU time on TLS handshakes whose
// clients have already timed out. So few handshakes run at a time, and the newest starts first.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <vector>

#include "base/sockets/socket.h"

namespace pharos::net {

class HandshakeQueue {
 public:
  static constexpr size_t kRunningMax = 16;
  // gRPC does not report the end of a handshake. One counts as running for the minimum time, which
  // lets its first message arrive, and then for as long as gRPC has not read what has arrived.
  static constexpr uint64_t kRunMinMs = 4, kRunMaxMs = 250;

  using Start = std::function<void(Socket client)>;

  // The caller limits the number of connections.
  void Add(Socket client, Start start);
  // Starts as many as may run, and closes those whose client has gone.
  void Advance(uint64_t now_ms);
  size_t waiting() const { return waiting_.size(); }

 private:
  struct Waiting {
    Socket client;
    Start start;
  };
  struct Running {
    Socket epoll;  // Watches the socket, whose descriptor is gRPC's, without keeping it open.
    uint64_t since_ms;
  };

  std::deque<Waiting> waiting_;  // The oldest first.
  std::vector<Running> running_;
};

}  // namespace pharos::net
