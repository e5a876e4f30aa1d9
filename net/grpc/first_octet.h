// Connections that may begin with one of several protocols: their first octet says which.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>

#include "absl/time/time.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"

namespace pharos::net {

// All on the loop's thread.
class FirstOctet {
 public:
  // Whoever connects speaks first, in TLS as in HTTP/2. After so long without a word it is closed.
  static constexpr absl::Duration kPatience = absl::Seconds(10);

  using Take = std::function<void(Socket client, uint8_t first)>;

  FirstOctet(uv_loop_t* loop, absl::Duration patience);
  // Closes those that wait; libuv lets go of its handles in a later turn of the loop.
  ~FirstOctet();
  FirstOctet(const FirstOctet&) = delete;
  FirstOctet& operator=(const FirstOctet&) = delete;

  // Calls `take` once the octet is there. It is left in the kernel's queue. The caller limits the
  // number of connections.
  void Await(Socket client, Take take);

 private:
  struct Waiting;

  void OnReadable(Waiting& connection);
  void CloseLate();

  uv_loop_t* loop_;
  const absl::Duration patience_;
  LoopTimer sweep_;
  std::list<Waiting> waiting_;  // The oldest first.
};

}  // namespace pharos::net
