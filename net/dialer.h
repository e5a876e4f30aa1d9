// Connects to a host over TCP, as Go's net.Dialer does. All health checks connect through it,
// including those whose protocol is spoken by libcurl.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <list>
#include <string>

#include "absl/status/statusor.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"
#include "net/resolver.h"

namespace pharos::net {

// Whether the kernel has given a connected TCP or UDP socket its target's address and port. That
// can happen if the target is a local port in the ephemeral range, and nothing listens there.
bool IsConnectedToItself(int fd);

// One connection. All calls are on the loop's thread. Destroying it cancels the call of `done`.
class Dialer {
 public:
  // The socket does not block. Unavailable: `lookup HOST: why`, or `dial tcp ADDRESS: connect: why`
  // for the first address that failed. Called once, never within Start, and may destroy the dialer.
  using Done = std::function<void(absl::StatusOr<Socket>)>;

  Dialer(uv_loop_t* loop, Done done);
  Dialer(const Dialer&) = delete;
  Dialer& operator=(const Dialer&) = delete;

  // Looks `host` up, and connects to the first address that accepts. Each is tried 250 ms after the
  // previous one, or as soon as that has failed (RFC 8305). Call one of these, once.
  void Start(const std::string& host, uint16_t port);
  void Start(const absl::StatusOr<SocketAddresses>& addresses);

 private:
  struct Attempt {
    Dialer* dialer = nullptr;
    std::string address;
    Socket socket;
    UvHandle<uv_poll_t> poll;  // Closed before the socket.
  };

  void TryNextAddress();
  // Returns 0 or an error of libuv.
  int Connect(const sockaddr_storage& address, Attempt& attempt);
  void OnWritable(Attempt& attempt);
  void Drop(const Attempt& attempt, int error);
  void Finish(absl::StatusOr<Socket> result);

  uv_loop_t* loop_;
  Done done_;
  Resolver resolver_;
  SocketAddresses addresses_;
  size_t next_address_ = 0;
  LoopTimer timer_;
  std::list<Attempt> attempts_;
  absl::Status first_error_;
};

}  // namespace pharos::net
