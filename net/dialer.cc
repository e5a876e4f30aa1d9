#include "net/dialer.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/sockets/ip_address.h"

namespace pharos::net {
namespace {

// RFC 8305 section 8, "Connection Attempt Delay".
constexpr absl::Duration kNextAddressDelay = absl::Milliseconds(250);

// Alternates between IPv6 and IPv4, beginning with the family of the first address (RFC 8305
// section 4), so that a family without a route delays nothing.
SocketAddresses InTurns(const SocketAddresses& addresses) {
  SocketAddresses turns, others;
  for (const sockaddr_storage& address : addresses) {
    (address.ss_family == addresses.front().ss_family ? turns : others).push_back(address);
  }
  for (size_t i = 0; i < others.size(); ++i) {
    turns.insert(turns.begin() + static_cast<ptrdiff_t>(std::min(2 * i + 1, turns.size())),
                 others[i]);
  }
  return turns;
}

// Of a socket whose attempt to connect has ended: 0 or an error of libuv.
int ConnectResult(int fd) {
  int error = 0;
  socklen_t length = sizeof error;
  if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &length) != 0) error = errno;
  if (error != 0) return uv_translate_sys_error(error);
  if (!IsConnectedToItself(fd)) return 0;
  // Closing with a reset avoids TIME_WAIT, which would keep the service from binding its port.
  const linger reset{.l_onoff = 1, .l_linger = 0};
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  return UV_ECONNREFUSED;
}

}  // namespace

bool IsConnectedToItself(int fd) {
  sockaddr_storage own{}, peer{};
  socklen_t own_length = sizeof own, peer_length = sizeof peer;
  return getsockname(fd, reinterpret_cast<sockaddr*>(&own), &own_length) == 0 &&
         getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &peer_length) == 0 &&
         SocketAddress::FromSockaddr(own) == SocketAddress::FromSockaddr(peer);
}

Dialer::Dialer(uv_loop_t* loop, Done done)
    : loop_(loop), done_(std::move(done)), resolver_(loop), timer_(loop) {}

void Dialer::Start(const std::string& host, uint16_t port) {
  const auto known = resolver_.Start(
      host, port, [this](const absl::StatusOr<SocketAddresses>& found) { Start(found); });
  if (known) Start(*known);
}

void Dialer::Start(const absl::StatusOr<SocketAddresses>& addresses) {
  first_error_ = addresses.status();
  if (addresses.ok()) addresses_ = InTurns(*addresses);
  TryNextAddress();
}

void Dialer::TryNextAddress() {
  timer_.Cancel();
  while (next_address_ < addresses_.size()) {
    Attempt& attempt = attempts_.emplace_back();
    const int error = Connect(addresses_[next_address_++], attempt);
    if (error == 0) return timer_.Once(kNextAddressDelay, [this] { TryNextAddress(); });
    Drop(attempt, error);
  }
  if (attempts_.empty()) timer_.Once(absl::ZeroDuration(), [this] { Finish(first_error_); });
}

int Dialer::Connect(const sockaddr_storage& address, Attempt& attempt) {
  attempt.dialer = this;
  attempt.address = SocketAddressText(address);
  const int fd = socket(address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return uv_translate_sys_error(errno);
  attempt.socket = Socket(fd);
  const socklen_t length =
      address.ss_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
  if (connect(fd, reinterpret_cast<const sockaddr*>(&address), length) != 0 &&
      errno != EINPROGRESS) {
    return uv_translate_sys_error(errno);
  }
  const int error = attempt.poll.Open(
      &attempt, [&](uv_poll_t* poll) { return uv_poll_init_socket(loop_, poll, fd); });
  if (error != 0) return error;
  return uv_poll_start(attempt.poll.get(), UV_WRITABLE, [](uv_poll_t* poll, int, int) {
    auto* ready = static_cast<Attempt*>(poll->data);
    ready->dialer->OnWritable(*ready);
  });
}

void Dialer::OnWritable(Attempt& attempt) {
  const int error = ConnectResult(attempt.socket.fd());
  if (error == 0) return Finish(std::move(attempt.socket));
  Drop(attempt, error);
  TryNextAddress();
}

void Dialer::Drop(const Attempt& attempt, int error) {
  first_error_.Update(absl::UnavailableError(
      absl::StrFormat("dial tcp %s: connect: %s", attempt.address, ErrorText(error))));
  attempts_.remove_if([&attempt](const Attempt& other) { return &other == &attempt; });
}

void Dialer::Finish(absl::StatusOr<Socket> result) {
  timer_.Cancel();
  attempts_.clear();
  std::exchange(done_, nullptr)(std::move(result));
}

}  // namespace pharos::net
