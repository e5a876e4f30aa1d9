// Accepts the connections of a listening socket, and keeps that socket listening.
#pragma once

#include <sys/socket.h>
#include <uv.h>

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"

namespace pharos {

// Makes a bound socket listen. The error reads `cannot listen on NAME: address already in use`.
absl::Status StartListening(const Socket& socket, const std::string& name, int backlog);

// Use this instead of uv_listen, which spins for good on a socket that has stopped listening, as
// after `ss -K`. While no connection can be accepted, it reports FaultKind::kCannotListen, and
// tries again. Confined to the loop's thread.
class Acceptor {
 public:
  // Gets a non-blocking socket. It must not destroy the acceptor.
  using Take = std::function<void(Socket connection, const sockaddr_storage& peer)>;

  // The arguments are those of a successful StartListening.
  Acceptor(uv_loop_t* loop, Socket socket, std::string name, int backlog, Take take);
  ~Acceptor();

  int fd() const { return socket_.fd(); }

 private:
  void Watch();
  void AcceptWaiting();
  absl::Status ListenAgain();
  void Report(const absl::Status& status);

  const Socket socket_;
  const std::string name_;
  const int backlog_;
  const Take take_;
  UvHandle<uv_poll_t> poll_;
  LoopTimer retry_;
  bool has_fault_ = false;
};

}  // namespace pharos
