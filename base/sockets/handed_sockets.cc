#include "base/sockets/handed_sockets.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"

namespace pharos {
namespace {

constexpr int kFirstOther = 3;  // Behind standard input, output and error.

int TypeOf(const Socket& socket) {
  int type = 0;
  socklen_t size = sizeof type;
  return getsockopt(socket.fd(), SOL_SOCKET, SO_TYPE, &type, &size) == 0 ? type : 0;
}

bool Fits(const Socket& socket, Transport transport, const SocketAddress& address) {
  return TypeOf(socket) == (transport == Transport::kUdp ? SOCK_DGRAM : SOCK_STREAM) &&
         BoundAddress(socket) == address;
}

}  // namespace

HandedSockets HandedSockets::FromEnvironment() {
  HandedSockets handed;
  const char* const value = std::getenv(kVariable);
  const std::string named = value == nullptr ? "" : value;
  unsetenv(kVariable);
  for (const auto text : absl::StrSplit(named, ',', absl::SkipEmpty())) {
    int fd = -1;
    if (!absl::SimpleAtoi(text, &fd) || fd < kFirstOther) continue;
    // Nobody else may have put another file there.
    if (fcntl(fd, F_SETFD, FD_CLOEXEC) == 0) handed.sockets_.emplace_back(fd);
  }
  return handed;
}

void HandedSockets::Add(int fd) {
  const int copy = fcntl(fd, F_DUPFD_CLOEXEC, kFirstOther);
  if (copy >= 0) sockets_.emplace_back(copy);
}

std::optional<Socket> HandedSockets::Take(Transport transport, const SocketAddress& address) {
  return TakeIf([&](const Socket& socket) { return Fits(socket, transport, address); });
}

std::optional<Socket> HandedSockets::TakeChannel() {
  return TakeIf([](const Socket& socket) { return TypeOf(socket) == SOCK_SEQPACKET; });
}

std::optional<Socket> HandedSockets::TakeIf(absl::FunctionRef<bool(const Socket&)> fits) {
  const auto found = std::find_if(sockets_.begin(), sockets_.end(), fits);
  if (found == sockets_.end()) return std::nullopt;
  Socket taken = std::move(*found);
  sockets_.erase(found);
  return taken;
}

bool HandedSockets::Has(Transport transport, const SocketAddress& address) const {
  return std::any_of(sockets_.begin(), sockets_.end(),
                     [&](const Socket& socket) { return Fits(socket, transport, address); });
}

bool HandedSockets::HasPort(Transport transport, uint16_t port) const {
  return std::ranges::any_of(sockets_, [&](const Socket& socket) {
    return Fits(socket, transport, {.ip = BoundAddress(socket).ip, .port = port});
  });
}

std::vector<SocketAddress> HandedSockets::AddressesWithin(
    const std::vector<SocketAddress>& wanted) const {
  std::vector<SocketAddress> found;
  for (const Socket& socket : sockets_) {
    const SocketAddress bound = BoundAddress(socket);
    const auto includes = [&bound](const SocketAddress& each) {
      return each.ip.IsUnspecified() && each.ip.is_v4() == bound.ip.is_v4() &&
             each.port == bound.port;
    };
    const bool is_listed = std::ranges::count(wanted, bound) + std::ranges::count(found, bound) > 0;
    if (!is_listed && std::ranges::any_of(wanted, includes)) found.push_back(bound);
  }
  return found;
}

HandedSockets HandedSockets::Copy() const {
  HandedSockets copy;
  for (const Socket& socket : sockets_) copy.Add(socket.fd());
  return copy;
}

std::vector<int> HandedSockets::descriptors() const {
  std::vector<int> all;
  all.reserve(sockets_.size());
  for (const Socket& socket : sockets_) all.push_back(socket.fd());
  return all;
}

}  // namespace pharos
