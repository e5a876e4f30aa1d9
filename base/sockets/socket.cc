#include "base/sockets/socket.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"

namespace pharos {
namespace {

bool SetOption(int fd, int level, int option, int value) {
  return setsockopt(fd, level, option, &value, sizeof value) == 0;
}

}  // namespace

absl::Status ListenError(const std::string& listener, int error) {
  std::string reason = std::generic_category().message(error);
  if (!reason.empty()) reason[0] = absl::ascii_tolower(static_cast<unsigned char>(reason[0]));
  return absl::UnavailableError(absl::StrFormat("cannot listen on %s: %s", listener, reason));
}

Socket::~Socket() {
  if (fd_ >= 0) close(fd_);
}

absl::StatusOr<Socket> OpenListeningSocket(Transport transport, const SocketAddress& address,
                                           bool shared, AbsentAddress absent) {
  const int family = address.ip.is_v4() ? AF_INET : AF_INET6;
  const int type = transport == Transport::kUdp ? SOCK_DGRAM : SOCK_STREAM;
  Socket opened(socket(family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  bool ok = opened.fd() >= 0;
  ok = ok && (family == AF_INET || SetOption(opened.fd(), IPPROTO_IPV6, IPV6_V6ONLY, 1));
  // For TCP, so that a restart does not wait for connections of the process before (TIME_WAIT). UDP
  // has no such state, and there the option would let others share the port.
  ok = ok && (transport == Transport::kUdp || SetOption(opened.fd(), SOL_SOCKET, SO_REUSEADDR, 1));
  ok = ok && (!shared || SetOption(opened.fd(), SOL_SOCKET, SO_REUSEPORT, 1));
  // The option applies to IPv6 sockets too. Without it, bind reports an address that is absent.
  if (ok && absent == AbsentAddress::kAccept) SetOption(opened.fd(), IPPROTO_IP, IP_FREEBIND, 1);
  sockaddr_storage storage;
  const socklen_t size = address.ToSockaddr(storage);
  ok = ok && bind(opened.fd(), reinterpret_cast<const sockaddr*>(&storage), size) == 0;
  if (ok) return opened;
  const int error = errno;
  return ListenError((type == SOCK_DGRAM ? "udp " : "tcp ") + address.ToString(), error);
}

SocketAddress BoundAddress(const Socket& socket) {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;
  getsockname(socket.fd(), reinterpret_cast<sockaddr*>(&storage), &size);
  return SocketAddress::FromSockaddr(storage);
}

absl::Status CheckAddressIsFree(Transport transport, const SocketAddress& address,
                                AbsentAddress absent) {
  // The probe does not listen: a client that waits for the port would take it for the server.
  return OpenListeningSocket(transport, address, false, absent).status();
}

bool IsAbsentAddress(const IpAddress& ip) {
  sockaddr_storage storage;
  const socklen_t size = SocketAddress{.ip = ip}.ToSockaddr(storage);
  const Socket probe(socket(storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return probe.fd() >= 0 &&
         bind(probe.fd(), reinterpret_cast<const sockaddr*>(&storage), size) != 0 &&
         errno == EADDRNOTAVAIL;
}

}  // namespace pharos
