// The gRPC server: its ports, its services, and the thread `grpc`. Start reading here.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/threads/loop.h"
#include "cluster/catalog/catalog_access.h"
#include "http/server/server.h"
#include "net/grpc/grpc_ports.h"
#include "net/tls/tls_source.h"
#include "rpc/admin_source.h"
#include "rpc/calls/counters.h"
#include "rpc/calls/streams.h"
#include "rpc/requests/registrar.h"

namespace grpc {
class ResourceQuota;
class Server;
}  // namespace grpc

namespace pharos::http {
struct ApiContext;
}

namespace pharos::rpc {

class AdminService;
class CallMemory;
class ClusterContact;
class DataplaneService;
class DiscoveryService;
class HealthService;
class RegistrationService;
class TokenVerifier;
class TopicHub;
class Watches;
class XdsResources;
class XdsService;
struct Context;

struct ServerOptions {
  // As gRPC names them: `127.0.0.1:8502`, `[::1]:8502`, `unix:/run/pharos.sock`.
  std::vector<std::string> addresses, tls_addresses;
  TlsSettings tls;
  bool verify_clients = false;  // A TLS client without a certificate of the authorities is refused.
  std::string datacenter;       // Lower case.
  std::vector<std::string> domains;  // Of DNS: lower case, with the final dot.
  http::UnixSocketOptions unix_sockets;
  // A connection that is silent for so long is pinged, and given up when the ping is not answered
  // in time: how soon a holder is missed whose machine has vanished, or that hangs.
  absl::Duration keepalive_interval = absl::Seconds(10);
  absl::Duration keepalive_timeout = absl::Seconds(30);
};

// What is wrong with the TLS settings, as far as that can be told before a handshake.
absl::Status CheckTls(const ServerOptions& options);

class Server {
 public:
  // What is borrowed outlives this; `api` is copied. Errors are for the operator: which address
  // or file, and why.
  static absl::StatusOr<std::unique_ptr<Server>> Start(const ServerOptions& options,
                                                       const http::ApiContext& api,
                                                       Registrar& registrar, AdminSource admin);
  // Ends every stream with Unavailable; what they hold stays with the registrar.
  void Stop();
  ~Server();

  // Any thread: keeps a copy of `token` until the thread `grpc` has handled what waits for it.
  void HoldUntilDrained(const std::shared_ptr<void>& token) {
    loop_->Post([token] {});
  }

  // Null without TLS.
  TlsSource* tls() const { return tls_.get(); }
  const RpcCounters& counters() const { return counters_; }
  net::GrpcPorts::Counts connections() const { return ports_->counts(); }

 private:
  Server(const ServerOptions& options, const http::ApiContext& api, Registrar& registrar,
         AdminSource admin);
  absl::Status Listen(const ServerOptions& options);
  void Sweep();
  void ResizeQuota();

  RpcCounters counters_;
  std::atomic<bool> stopping_ = false;
  std::unique_ptr<CallMemory> memory_;
  std::unique_ptr<::grpc::ResourceQuota> quota_;
  std::unique_ptr<Loop> loop_;
  Streams streams_;
  std::unique_ptr<ClusterContact> contact_;
  std::unique_ptr<TopicHub> hub_;
  std::unique_ptr<TokenVerifier> tokens_;
  std::unique_ptr<Context> context_;
  std::unique_ptr<Watches> watches_;
  std::unique_ptr<LoopTimer> timer_;
  std::unique_ptr<RegistrationService> registration_;
  std::unique_ptr<DiscoveryService> discovery_;
  std::unique_ptr<HealthService> health_;
  std::unique_ptr<AdminService> admin_;
  std::unique_ptr<DataplaneService> dataplane_;
  std::unique_ptr<XdsResources> xds_resources_;
  std::unique_ptr<XdsService> xds_;
  std::unique_ptr<::grpc::Server> server_;
  std::shared_ptr<TlsSource> tls_;
  std::unique_ptr<net::GrpcPorts> ports_;
  std::vector<std::string> unix_paths_;  // Removed at the end.
  uint64_t idle_sweeps_ = 0;
  bool stopped_ = false;
};

}  // namespace pharos::rpc
