// TCP towards other name servers on a libuv loop: each connection carries one query, or one batch
// of them, and the replies, then is closed.
#pragma once

#include <uv.h>

#include <cstdint>
#include <span>
#include <vector>

#include "base/octets.h"
#include "base/owned.h"
#include "base/sockets/ip_address.h"
#include "base/threads/uv_handle.h"

namespace pharos::dns {

// Told what happens to an exchange. It may end that exchange from within a call.
class UpstreamSocketOwner {
 public:
  // A whole message, without TCP's length; overwritten at will, gone after the call.
  virtual void OnMessage(uint64_t exchange, const SocketAddress& source, MutableOctets message) = 0;
  // Nothing will come any more: refused, reset, closed. Not called from within what opens or sends.
  virtual void OnError(uint64_t exchange) = 0;
  // Room for what is read at a time, used until the next is: sockets of one loop read one after the
  // other.
  virtual MutableOctets ReadBuffer() = 0;

 protected:
  ~UpstreamSocketOwner() = default;
};

class UpstreamSocket {
 public:
  // Closing is asynchronous in libuv, so a socket frees itself then.
  static void Close(UpstreamSocket* socket) { CloseAndDelete<UpstreamSocket>(&socket->tcp_); }
  using Owned = OwnedPtr<UpstreamSocket, Close>;

  // Connects to `upstream`, and sends the message (without TCP's length) as soon as that is done.
  // The owner is borrowed until the socket is closed.
  // nullptr: the system has no socket for us, or no route.
  static Owned Open(uv_loop_t* loop, UpstreamSocketOwner& owner, uint64_t exchange,
                    const SocketAddress& upstream, Octets message) {
    return Open(loop, owner, exchange, upstream, std::span(&message, 1));
  }
  // The same with pipelined messages (RFC 7766 section 6.2.1.1). OnMessage is called for each.
  static Owned Open(uv_loop_t* loop, UpstreamSocketOwner& owner, uint64_t exchange,
                    const SocketAddress& upstream, std::span<const Octets> messages);

 private:
  UpstreamSocket(uv_loop_t* loop, UpstreamSocketOwner& owner, uint64_t exchange,
                 const SocketAddress& upstream, std::span<const Octets> messages);

  bool Connect();
  void OnConnected(int status);
  void OnRead(ssize_t octets, const uv_buf_t* buffer);
  // Gathers pieces until a message is whole; what follows the last one was not asked for.
  void Take(Octets piece);
  bool is_closing() const {
    return uv_is_closing(reinterpret_cast<const uv_handle_t*>(&tcp_)) != 0;
  }

  UpstreamSocketOwner& owner_;
  const uint64_t exchange_;
  const SocketAddress upstream_;
  size_t replies_left_;
  uv_tcp_t tcp_;
  uv_connect_t connect_;
  uv_write_t write_;
  std::vector<uint8_t> outgoing_;
  std::vector<uint8_t> incoming_;  // At most a length, a message and one read.
};

}  // namespace pharos::dns
