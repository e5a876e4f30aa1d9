#include "net/grpc/first_octet.h"

#include <sys/socket.h>

#include <cerrno>
#include <iterator>
#include <utility>

#include "base/threads/uv_handle.h"

namespace pharos::net {

struct FirstOctet::Waiting {
  FirstOctet* owner;
  Socket client;
  Take take;
  uint64_t since_ms;  // By the loop's clock.
  UvHandle<uv_poll_t> readable;
  std::list<Waiting>::iterator place;
};

FirstOctet::FirstOctet(uv_loop_t* loop, absl::Duration patience)
    : loop_(loop), patience_(patience), sweep_(loop) {}

FirstOctet::~FirstOctet() = default;

void FirstOctet::Await(Socket client, Take take) {
  if (waiting_.empty()) sweep_.Every(patience_ / 4, [this] { CloseLate(); });
  Waiting& connection = waiting_.emplace_back();
  connection.owner = this;
  connection.place = std::prev(waiting_.end());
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
  waiting_.erase(connection.place);
  if (octets > 0) take(std::move(client), first);
}

void FirstOctet::CloseLate() {
  const uint64_t now_ms = uv_now(loop_);
  const auto patience_ms = static_cast<uint64_t>(absl::ToInt64Milliseconds(patience_));
  while (!waiting_.empty() && now_ms - waiting_.front().since_ms >= patience_ms) {
    waiting_.pop_front();
  }
  if (waiting_.empty()) sweep_.Cancel();
}

}  // namespace pharos::net
