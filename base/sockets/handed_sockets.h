// Listening sockets that a process keeps open for the program that takes its place (execve(2)):
// what clients send meanwhile waits in the kernel's queues, and nobody is refused.
#pragma once

#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"

namespace pharos {

// One thread at a time.
class HandedSockets {
 public:
  static constexpr char kVariable[] = "PHAROS_SOCKETS";

  HandedSockets() = default;
  // Those that the program before left, named in PHAROS_SOCKETS, which is removed from the
  // environment: they are not for the processes that this one starts.
  static HandedSockets FromEnvironment();

  bool empty() const { return sockets_.empty(); }
  // Keeps a copy of the descriptor, which stays open when `fd` is closed. Errors of the kernel are
  // ignored: a socket that is not there is opened anew.
  void Add(int fd);
  // A socket that is bound to the address; each is given once.
  std::optional<Socket> Take(Transport transport, const SocketAddress& address);
  // The one that leads to a stand-in (base/lifecycle/stand_in.h).
  std::optional<Socket> TakeChannel();
  bool Has(Transport transport, const SocketAddress& address) const;
  // On any address.
  bool HasPort(Transport transport, uint16_t port) const;
  std::optional<Socket> TakeIf(absl::FunctionRef<bool(const Socket&)> fits);
  // The specific addresses of its sockets that these wildcard addresses include, each once.
  std::vector<SocketAddress> AddressesWithin(const std::vector<SocketAddress>& wanted) const;

  // The same sockets, with new descriptors.
  HandedSockets Copy() const;
  std::vector<int> descriptors() const;

 private:
  std::vector<Socket> sockets_;
};

}  // namespace pharos
