// Where a gRPC server takes its clients. gRPC's own listening sockets stop for good once the
// process has had no file descriptor left; these wait until there is one. Clients have a bound, so
// that the rest of the process keeps some.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/mutex.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "net/grpc/open_connections.h"

namespace grpc {
class ServerBuilder;
class ServerCredentials;
}  // namespace grpc

namespace pharos::net {

class FirstOctet;
class HandshakeQueue;

class GrpcPorts {
 public:
  struct Options {
    size_t connections_max = 0;  // Open at once, of all ports together; who comes then is refused.
    // What was sent to a client and is not acknowledged for so long ends its connection
    // (TCP_USER_TIMEOUT).
    absl::Duration silence_max;
    // Whether somebody at the address may connect; null: everybody may. On the thread.
    std::function<bool(const IpAddress&)> admits = nullptr;
    size_t connections_per_client_max = 0;  // Of one address; 0: no limit.
    // Null, or set to the number of connections that wait for their handshake.
    std::atomic<uint64_t>* waiting = nullptr;
    // If set, connections whose first byte `is_other` go to `take_other`, on the thread.
    std::function<bool(uint8_t)> is_other = nullptr;
    std::function<void(Socket)> take_other = nullptr;
    // For the first byte, where that is awaited. At most FirstOctet::kPatience.
    absl::Duration first_byte_timeout = absl::InfiniteDuration();
    // As in ArrivalLimits (net/grpc/arriving_messages.h).
    size_t message_bytes_max = SIZE_MAX;
    bool has_exempt_calls = false;
  };
  struct Counts {
    uint64_t accepted = 0, refused = 0;
    std::optional<uint64_t> open;  // Nullopt: they cannot be counted here.
  };

  // Accepts on `loop`. Created and destroyed on another thread.
  GrpcPorts(Loop& loop, Options options);
  // Takes no more clients, and must end before the server that they are handed to.
  ~GrpcPorts();
  GrpcPorts(const GrpcPorts&) = delete;
  GrpcPorts& operator=(const GrpcPorts&) = delete;

  // Has the server that `builder` makes serve the clients of a bound socket. Before Start.
  // With `plain`, the credentials are those of TLS, and clients without TLS are served with
  // `plain`.
  absl::Status Add(Socket bound, const std::shared_ptr<grpc::ServerCredentials>& credentials,
                   grpc::ServerBuilder& builder,
                   const std::shared_ptr<grpc::ServerCredentials>& plain = nullptr);
  // Once the server is built.
  void Start();

  // From any thread.
  Counts counts() const;

 private:
  struct Port;

  void Accept(const Port& port, Socket client, const sockaddr_storage& peer);
  // `first` is nullopt if the port has only one protocol.
  void HandOn(const Port& port, Socket client, std::optional<uint8_t> first);
  void StartHandshakes();
  // Counts the connection, or logs which limit refuses it.
  bool Admit(const Socket& client, const IpAddress& address);

  const Options options_;
  std::vector<std::unique_ptr<Port>> ports_;
  std::unique_ptr<LoopTimer> handshake_timer_;
  uint64_t recounted_ms_ = 0;  // A burst of refused clients causes one recount.
  std::unique_ptr<HandshakeQueue> handshakes_;
  std::unique_ptr<FirstOctet> first_octet_;
  std::atomic<uint64_t> accepted_{0}, refused_{0};
  mutable Mutex mutex_;
  mutable absl::StatusOr<OpenConnections> connections_ ABSL_GUARDED_BY(mutex_);
  Loop& loop_;
};

}  // namespace pharos::net
