#include "agent/checks/stream.h"

#include <utility>

namespace pharos::agent {
namespace {

struct PendingWrite {
  uv_write_t request;
  std::string octets;
};

}  // namespace

Stream::Stream(uv_loop_t* loop, TlsClient& tls, Events events)
    : loop_(loop),
      tls_client_(tls),
      events_(std::move(events)),
      dialer_(loop, [this](absl::StatusOr<Socket> socket) { OnDialed(std::move(socket)); }) {}

void Stream::Start(const Endpoint& endpoint, std::optional<TlsRequest> tls) {
  tls_request_ = std::move(tls);
  dialer_.Start(endpoint.host, endpoint.port);
}

void Stream::OnDialed(absl::StatusOr<Socket> socket) {
  if (!socket.ok()) return Fail(std::string(socket.status().message()));
  uv_tcp_t* const tcp = tcp_.Init(this, uv_tcp_init, loop_);
  if (const int error = uv_tcp_open(tcp, socket->fd()); error != 0)
    return Fail(net::ErrorText(error));
  socket->Release();
  uv_tcp_nodelay(tcp, 1);
  uv_read_start(
      tcp_.stream(),
      [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
        auto* self = static_cast<Stream*>(handle->data);
        *buffer = uv_buf_init(self->buffer_.data(), self->buffer_.size());
      },
      [](uv_stream_t* stream, ssize_t count, const uv_buf_t*) {
        static_cast<Stream*>(stream->data)->TakeRead(count);
      });
  if (tls_request_) {
    BeginTls();
  } else {
    TellConnected();
  }
}

void Stream::BeginTls() {
  absl::StatusOr<std::unique_ptr<TlsSession>> session = tls_client_.NewSession(*tls_request_);
  if (!session.ok()) {
    Fail(std::string(session.status().message()));
    return;
  }
  tls_ = *std::move(session);
  TakeTls({});
}

void Stream::TakeRead(ssize_t count) {
  if (count == 0) return;
  if (count < 0) {
    Fail(count == UV_EOF ? "the peer closed the connection"
                         : net::ErrorText(static_cast<int>(count)));
    return;
  }
  const std::string_view octets(buffer_.data(), static_cast<size_t>(count));
  if (tls_ != nullptr) {
    TakeTls(AsOctets(octets));
  } else {
    TellReceived(octets);
  }
}

void Stream::TakeTls(Octets wire) {
  std::string plain;
  const absl::Status taken = tls_->Receive(wire, plain);
  Write(tls_->TakeOutput());  // On failure the alert that says so.
  if (!taken.ok()) {
    Fail(std::string(taken.message()));
    return;
  }
  if (!tls_->connected()) return;
  if (!std::exchange(told_connected_, true)) {
    const std::weak_ptr<char> alive = alive_;
    TellConnected();
    if (alive.expired()) return;
  }
  if (!plain.empty()) TellReceived(plain);
}

void Stream::Send(std::string_view octets) {
  if (tls_ == nullptr) {
    Write(std::string(octets));
    return;
  }
  // A failure shows when reading, too.
  if (tls_->Send(octets).ok()) Write(tls_->TakeOutput());
}

void Stream::Write(std::string octets) {
  if (octets.empty()) return;
  auto* write = new PendingWrite{.request = {}, .octets = std::move(octets)};
  write->request.data = write;
  const uv_buf_t buffer =
      uv_buf_init(write->octets.data(), static_cast<unsigned>(write->octets.size()));
  const int error =
      uv_write(&write->request, tcp_.stream(), &buffer, 1,
               [](uv_write_t* request, int) { delete static_cast<PendingWrite*>(request->data); });
  if (error != 0) delete write;
}

// Each event is called as a copy, for it may destroy the stream and with it the original.
void Stream::TellConnected() {
  const auto connected = events_.connected;
  connected();
}

void Stream::TellReceived(std::string_view octets) {
  const auto received = events_.received;
  received(octets);
}

void Stream::Fail(std::string why) {
  tcp_.Close();
  const auto failed = std::move(events_.failed);
  failed(std::move(why));
}

}  // namespace pharos::agent
