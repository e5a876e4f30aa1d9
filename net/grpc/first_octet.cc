#include "net/grpc/first_octet.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/check.h"

namespace pharos::net {
namespace {

constexpr uint8_t kTlsHandshake = 22;  // RFC 8446 section 5.1; HTTP/2 begins with `PRI`.

}  // namespace

struct FirstOctet::Waiting {
  FirstOctet* owner;
  Socket client;
  Take take;
  uint64_t since_ms;  // By the loop's clock.
  uv_poll_t* readable;
};

FirstOctet::FirstOctet(uv_loop_t* loop) : loop_(loop), sweep_(loop) {
  sweep_.Every(kPatience / 4, [this] { CloseLate(); });
}

FirstOctet::~FirstOctet() {
  while (!waiting_.empty()) Forget(waiting_.front());
}

void FirstOctet::Await(Socket client, Take take) {
  if (waiting_.size() >= kWaitingMax) return;
  auto* const readable = new uv_poll_t;
  CHECK(uv_poll_init(loop_, readable, client.fd()) == 0);
  Waiting& connection = waiting_.emplace_back(Waiting{.owner = this,
                                                      .client = std::move(client),
                                                      .take = std::move(take),
                                                      .since_ms = uv_now(loop_),
                                                      .readable = readable});
  readable->data = &connection;
  uv_poll_start(readable, UV_READABLE, [](uv_poll_t* poll, int, int) {
    auto& spoken = *static_cast<Waiting*>(poll->data);
    spoken.owner->OnReadable(spoken);
  });
}

void FirstOctet::OnReadable(Waiting& connection) {
  uint8_t first = 0;
  const ssize_t octets = recv(connection.client.fd(), &first, 1, MSG_PEEK | MSG_DONTWAIT);
  if (octets < 0 && (errno == EAGAIN || errno == EINTR)) return;
  Waiting done = Forget(connection);
  if (octets > 0) done.take(std::move(done.client), first == kTlsHandshake);
}

void FirstOctet::CloseLate() {
  const uint64_t now_ms = uv_now(loop_);
  const auto patience_ms = static_cast<uint64_t>(absl::ToInt64Milliseconds(kPatience));
  while (!waiting_.empty() && now_ms - waiting_.front().since_ms >= patience_ms) {
    Forget(waiting_.front());
  }
}

FirstOctet::Waiting FirstOctet::Forget(Waiting& connection) {
  uv_poll_stop(connection.readable);
  uv_close(reinterpret_cast<uv_handle_t*>(connection.readable),
           [](uv_handle_t* handle) { delete reinterpret_cast<uv_poll_t*>(handle); });
  const Waiting* const place = &connection;
  Waiting taken = std::move(connection);
  waiting_.remove_if([place](const Waiting& each) { return &each == place; });
  return taken;
}

}  // namespace pharos::net
