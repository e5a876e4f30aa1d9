// Listening sockets that a process keeps open for the program that takes its place (execve(2)):
// what clients send meanwhile waits in the kernel's queues, and nobody is refused.
#pragma once

#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "base/ip_address.h"
#include "base/socket.h"

namespace pharos {

// One thread at a time.
class HandedSockets {
 public:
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
  // The one that leads to a stand-in (base/stand_in.h).
  std::optional<Socket> TakeChannel();
  bool Has(Transport transport, const SocketAddress& address) const;
  // On any address.
  bool HasPort(Transport transport, uint16_t port) const;

  // Fails if ReplaceProcess would find no program.
  static absl::Status CheckProgram();

  // Runs the program of this process once more, with its arguments, its environment and these
  // sockets; every other descriptor from 3 is closed. `program` is what /proc/self/exe names, or
  // what has been installed in its place. Returns only with an error.
  absl::Status ReplaceProcess();

 private:
  std::optional<Socket> TakeIf(absl::FunctionRef<bool(const Socket&)> fits);

  std::vector<Socket> sockets_;
};

}  // namespace pharos
