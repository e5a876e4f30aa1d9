#include "dns/forward/io/upstream_socket.h"

#include "base/check.h"
#include "dns/wire/put_octets.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

uv_buf_t AsBuffer(MutableOctets octets) {
  return uv_buf_init(reinterpret_cast<char*>(octets.data()),
                     static_cast<unsigned int>(octets.size()));
}

}  // namespace

UpstreamSocket::UpstreamSocket(uv_loop_t* loop, UpstreamSocketOwner& owner, uint64_t exchange,
                               const SocketAddress& upstream, std::span<const Octets> messages)
    : owner_(owner), exchange_(exchange), upstream_(upstream), replies_left_(messages.size()) {
  CHECK(uv_tcp_init(loop, &tcp_) == 0);  // Fails only for flags that we do not give.
  tcp_.data = this;
  // Length and message in one write: some servers expect both in one segment (RFC 7766 section 8).
  for (const Octets message : messages) {
    PutU16(outgoing_, message.size());
    Put(outgoing_, message);
  }
}

UpstreamSocket::Owned UpstreamSocket::Open(uv_loop_t* loop, UpstreamSocketOwner& owner,
                                           uint64_t exchange, const SocketAddress& upstream,
                                           std::span<const Octets> messages) {
  Owned socket(new UpstreamSocket(loop, owner, exchange, upstream, messages));
  if (!socket->Connect()) socket.reset();
  return socket;
}

bool UpstreamSocket::Connect() {
  sockaddr_storage storage;
  upstream_.ToSockaddr(storage);
  const auto on_connected = [](uv_connect_t* connect, int status) {
    static_cast<UpstreamSocket*>(connect->handle->data)->OnConnected(status);
  };
  return uv_tcp_connect(&connect_, &tcp_, reinterpret_cast<const sockaddr*>(&storage),
                        on_connected) == 0;
}

void UpstreamSocket::OnConnected(int status) {
  if (is_closing()) return;
  auto* const stream = reinterpret_cast<uv_stream_t*>(&tcp_);
  const uv_buf_t buffer = AsBuffer(outgoing_);
  const auto on_written = [](uv_write_t* write, int written) {
    auto* self = static_cast<UpstreamSocket*>(write->handle->data);
    if (written != 0 && !self->is_closing()) self->owner_.OnError(self->exchange_);
  };
  const auto on_allocate = [](uv_handle_t* handle, size_t /*suggested*/, uv_buf_t* room) {
    *room = AsBuffer(static_cast<UpstreamSocket*>(handle->data)->owner_.ReadBuffer());
  };
  const auto on_read = [](uv_stream_t* readable, ssize_t octets, const uv_buf_t* read) {
    static_cast<UpstreamSocket*>(readable->data)->OnRead(octets, read);
  };
  if (status != 0 || uv_write(&write_, stream, &buffer, 1, on_written) != 0 ||
      uv_read_start(stream, on_allocate, on_read) != 0) {
    owner_.OnError(exchange_);
  }
}

void UpstreamSocket::OnRead(ssize_t octets, const uv_buf_t* buffer) {
  if (octets < 0) return owner_.OnError(exchange_);
  Take(Octets(reinterpret_cast<const uint8_t*>(buffer->base), static_cast<size_t>(octets)));
}

void UpstreamSocket::Take(Octets piece) {
  incoming_.insert(incoming_.end(), piece.begin(), piece.end());
  MutableOctets rest(incoming_);
  // The owner may close this socket in OnMessage. It is freed later.
  while (replies_left_ > 0 && rest.size() >= kLengthOctets && !is_closing()) {
    const size_t size = LoadU16(rest.data());
    if (rest.size() < kLengthOctets + size) break;
    if (--replies_left_ == 0) uv_read_stop(reinterpret_cast<uv_stream_t*>(&tcp_));
    owner_.OnMessage(exchange_, upstream_, rest.subspan(kLengthOctets, size));
    rest = rest.subspan(kLengthOctets + size);
  }
  incoming_.erase(incoming_.begin(), incoming_.end() - static_cast<ptrdiff_t>(rest.size()));
}

}  // namespace pharos::dns
