#include "net/grpc/first_octet.h"

#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "base/uv_handle.h"

namespace pharos::net {
namespace {

constexpr uint8_t kTlsHandshake = 22;  // RFC 8446 section 5.1; HTTP/2 begins with `PRI`.

}  // namespace

struct FirstOctet::Waiting {
  FirstOctet* owner;
  Socket client;
  Take take;
  uint64_t since_ms;  // By the loop's clock.
  UvHandle<uv_poll_t> readable;
};

FirstOctet::FirstOctet(uv_loop_t* loop) : loop_(loop), sweep_(loop) {
  sweep_.Every(kPatience / 4, [this] { CloseLate(); });
}

FirstOctet::~FirstOctet() = default;

void FirstOctet::Await(Socket client, Take take) {
  if (waiting_.size() >= kWaitingMax) return;
  Waiting& connection = waiting_.emplace_back();
  connection.owner = this;
  connection.client = std::move(client);
  connection.take = std::move(take);
  connection.since_ms = uv_now(loop_);
  connection.readable.Init(&connection, uv_poll_init, loop_, connection.client.fd());
  uv_poll_start(connection.readable.get(), UV_READABLE, [](uv_poll_t* poll, int, int) {
    auto& spoken = *static_cast<Waiting*>(poll->data);
    spoken.owner->OnReadable(spoken);
  });
}

void FirstOctet::OnReadable(Waiting& connection) {
  uint8_t first = 0;
  const ssize_t octets = recv(connection.client.fd(), &first, 1, MSG_PEEK | MSG_DONTWAIT);
  if (octets < 0 && (errno == EAGAIN || errno == EINTR)) return;
  Socket client = std::move(connection.client);
  const Take take = std::move(connection.take);
  waiting_.remove_if([&connection](const Waiting& each) { return &each == &connection; });
  if (octets > 0) take(std::move(client), first == kTlsHandshake);
}

void FirstOctet::CloseLate() {
  const uint64_t now_ms = uv_now(loop_);
  const auto patience_ms = static_cast<uint64_t>(absl::ToInt64Milliseconds(kPatience));
  while (!waiting_.empty() && now_ms - waiting_.front().since_ms >= patience_ms) {
    waiting_.pop_front();
  }
}

}  // namespace pharos::net
