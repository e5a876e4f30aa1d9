#include "rpc/server.h"

#include <google/protobuf/stubs/logging.h>
#include <grpcpp/ext/channelz_service_plugin.h>
#include <grpcpp/ext/proto_server_reflection_plugin.h>
#include <grpcpp/resource_quota.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <chrono>
#include <mutex>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/log/log.h"
#include "base/machine/descriptors.h"
#include "base/memory/usable_memory.h"
#include "base/random.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "base/threads/work_queue.h"
#include "cluster/peer/peer_tls.h"
#include "http/api/api.h"
#include "http/server/unix_socket.h"
#include "net/grpc/arriving_messages.h"
#include "net/grpc/grpc_ports.h"
#include "rpc/admin_service.h"
#include "rpc/calls/context.h"
#include "rpc/calls/token_verifier.h"
#include "rpc/dataplane_service.h"
#include "rpc/discovery/discovery_service.h"
#include "rpc/health_service.h"
#include "rpc/registration/registration_service.h"
#include "rpc/requests/validate.h"
#include "rpc/tls_failures.h"
#include "rpc/xds/xds_service.h"

namespace pharos::rpc {
namespace {

constexpr int kStreamsPerConnectionMax = 10'000;
constexpr int kMetadataOctetsMax = 16 * 1024;
// A connection that does not get as far as HTTP/2, and one without any call, are closed.
constexpr int kHandshakeMs = 10'000;
constexpr int kIdleMs = 600'000;
constexpr absl::Duration kSweepInterval = absl::Seconds(1);
// What gRPC holds for an idle connection.
constexpr size_t kPlainConnectionBytes = size_t{20} << 10;
constexpr size_t kTlsConnectionBytes = size_t{96} << 10;
constexpr std::string_view kUnix = "unix:";

int Milliseconds(absl::Duration duration) {
  return static_cast<int>(absl::ToInt64Milliseconds(duration));
}

void SetLimits(const ServerOptions& options, ::grpc::ServerBuilder& builder) {
  static_assert(kMessageOctetsMax == net::kExpandedBytesMax);
  builder.SetMaxReceiveMessageSize(kMessageOctetsMax);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, kStreamsPerConnectionMax);
  builder.AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE, kMetadataOctetsMax);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, Milliseconds(options.keepalive_interval));
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS,
                             Milliseconds(options.keepalive_timeout));
  builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, kHandshakeMs);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONNECTION_IDLE_MS, kIdleMs);
  // Not without calls: many clients look at an idle connection only when they next need it.
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 0);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  // Clients may ping as often as they like, with calls and without: that costs less than to have
  // sent one away (GOAWAY, too_many_pings). What waits for one that does not read is bounded.
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
}

// Of the whole process: the plugins register themselves with every builder. Channelz tells
// everybody who is connected, and knows no tokens: it is there only where everybody may know
// everything.
void InitGrpc(bool is_open) {
  static std::once_flag once;
  std::call_once(once, [is_open] {
    TakeGrpcLog();
    // It would complain of each message that is no UTF-8; whoever sent it is told.
    google::protobuf::SetLogHandler(nullptr);
    ::grpc::reflection::InitProtoReflectionServerBuilderPlugin();
    if (is_open) ::grpc::channelz::experimental::InitChannelzService();
  });
}

absl::StatusOr<Socket> Bind(const std::string& address, const http::UnixSocketOptions& options) {
  if (address.starts_with(kUnix)) {
    return http::BindUnixSocket(address.substr(kUnix.size()), options);
  }
  ASSIGN_OR_RETURN(const SocketAddress parsed, ParseSocketAddress(address, 0));
  absl::StatusOr<Socket> bound =
      OpenListeningSocket(Transport::kTcp, parsed, false, AbsentAddress::kAccept);
  if (bound.ok()) return bound;
  return absl::UnavailableError(absl::StrFormat(
      "cannot listen on tcp %s for gRPC: the port is in use, or permission was denied", address));
}

// gRPC does not report that a connection is closed, so connections cannot hold shares. They get at
// most a third of the memory.
size_t ConnectionsMax(const ServerOptions& options) {
  const size_t each = options.tls_addresses.empty() ? kPlainConnectionBytes : kTlsConnectionBytes;
  return std::min<size_t>(static_cast<size_t>(DescriptorsForClients(DescriptorLimit())),
                          UsableMemoryBytes() / 3 / each);
}

uint64_t NewEpoch() {
  const uint64_t epoch = SecureRandomU64();
  return epoch == 0 ? 1 : epoch;
}

}  // namespace

absl::Status CheckTls(const ServerOptions& options) {
  if (options.tls_addresses.empty()) return absl::OkStatus();
  if (options.verify_clients && !options.tls.has_authorities()) {
    return absl::InvalidArgumentError(
        "tls.grpc.verify_incoming is set but ca_file is not; expected the CA that signs client "
        "certificates");
  }
  return CheckTlsFiles(options.tls);
}

absl::StatusOr<std::unique_ptr<Server>> Server::Start(const ServerOptions& options,
                                                      const http::ApiContext& api,
                                                      Registrar& registrar, AdminSource admin) {
  RETURN_IF_ERROR(CheckTls(options));
  std::unique_ptr<Server> server(new Server(options, api, registrar, std::move(admin)));
  RETURN_IF_ERROR(server->Listen(options));
  return server;
}

Server::Server(const ServerOptions& options, const http::ApiContext& api, Registrar& registrar,
               AdminSource admin)
    : quota_(std::make_unique<::grpc::ResourceQuota>()),
      loop_(std::make_unique<Loop>("grpc")),
      contact_(std::make_unique<ClusterContact>(api.catalog)) {
  loop_->PostAndWait([&] {
    const auto mailbox = std::make_shared<LoopMailbox>(*loop_);
    memory_ = std::make_unique<CallMemory>(mailbox, MemoryBudget::Shared());
    ResizeQuota();
    hub_ = std::make_unique<TopicHub>(*loop_, mailbox, api.catalog, *api.remote, streams_);
    tokens_ = std::make_unique<TokenVerifier>(*loop_, mailbox, api, counters_);
    context_ = std::make_unique<Context>(Context{.catalog = api.catalog,
                                                 .remote = *api.remote,
                                                 .registrar = registrar,
                                                 .access = api.access,
                                                 .guard = api.router.guard,
                                                 .names = {.datacenter = options.datacenter,
                                                           .domains = options.domains,
                                                           .translate = api.defaults.translate},
                                                 .epoch = NewEpoch(),
                                                 .contact = *contact_,
                                                 .mailbox = mailbox,
                                                 .tokens = *tokens_,
                                                 .memory = *memory_,
                                                 .hub = *hub_,
                                                 .streams = streams_,
                                                 .counters = counters_,
                                                 .stopping = stopping_});
    watches_ = std::make_unique<Watches>(*context_);
    timer_ = std::make_unique<LoopTimer>(loop_->uv());
    timer_->Every(kSweepInterval, [this] { Sweep(); });
  });
  registration_ = std::make_unique<RegistrationService>(*context_);
  discovery_ = std::make_unique<DiscoveryService>(*context_, *watches_, SecureRandomU64());
  health_ = std::make_unique<HealthService>(*context_);
  admin_ = std::make_unique<AdminService>(*context_, std::move(admin));
  dataplane_ = std::make_unique<DataplaneService>();
  xds_resources_ = std::make_unique<XdsResources>(context_->names);
  xds_ = std::make_unique<XdsService>(*context_, *xds_resources_);
}

// gRPC's quota counts connections and calls, including those whose request has not begun to arrive,
// but not messages (net/grpc/arriving_messages.h). When it is exceeded, gRPC closes idle
// connections and then cancels streams at random. It is therefore a last resort, and always has
// room for the streams that are open.
void Server::ResizeQuota() {
  const MemoryBudget::Figures figures = memory_->Measure();
  const uint64_t bytes = figures.max_bytes[static_cast<size_t>(MemoryPart::kReserve)] +
                         figures.max_bytes[static_cast<size_t>(MemoryPart::kLarge)];
  quota_->Resize(bytes + counters_.open_streams() * (kCallBytes + kPlainConnectionBytes));
  // Each call of reflection or channelz has a thread, and may hold a message.
  quota_->SetMaxThreads(static_cast<int>(std::max<uint64_t>(bytes / kMessageOctetsMax, 16)));
}

void Server::Sweep() {
  // Measuring reads several files, which an idle agent need not do each second.
  if (!streams_.empty() || counters_.views > 0 || ++idle_sweeps_ % 10 == 0) ResizeQuota();
  watches_->Sweep(uv_hrtime());
  streams_.CheckProgress(uv_hrtime());
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(context_->catalog.published());
    contact_->SetNodeFault(context_->registrar.NodeFault(*snapshot), MonotonicTime::Now());
    if (context_->access != nullptr && context_->access->enabled()) streams_.CheckAccess(*snapshot);
  }
  hub_->CheckDatacenters();
  streams_.ReportState();
}

absl::Status Server::Listen(const ServerOptions& options) {
  InitGrpc((context_->access == nullptr || !context_->access->enabled()) &&
           context_->guard.CheckOpen().ok());
  ::grpc::ServerBuilder builder;
  SetLimits(options, builder);
  builder.SetResourceQuota(*quota_);
  ports_ = std::make_unique<net::GrpcPorts>(
      *loop_, net::GrpcPorts::Options{.connections_max = ConnectionsMax(options),
                                      .silence_max = options.keepalive_timeout,
                                      .message_bytes_max = kMessageOctetsMax});
  const auto listen = [&](const std::string& address,
                          const std::shared_ptr<::grpc::ServerCredentials>& credentials) {
    ASSIGN_OR_RETURN(Socket bound, Bind(address, options.unix_sockets));
    if (address.starts_with(kUnix)) unix_paths_.push_back(address.substr(kUnix.size()));
    return ports_->Add(std::move(bound), credentials, builder);
  };
  for (const std::string& address : options.addresses) {
    RETURN_IF_ERROR(listen(address, ::grpc::InsecureServerCredentials()));
  }
  if (!options.tls_addresses.empty()) {
    tls_ = std::make_shared<TlsSource>("gRPC", options.tls);
    const TlsRole role = {
        .verify = options.verify_clients ? TlsRole::Verify::kAlways : TlsRole::Verify::kNever,
        .http2 = true};
    ASSIGN_OR_RETURN(const auto credentials, cluster::ServerCredentialsOf(tls_, role));
    for (const std::string& address : options.tls_addresses) {
      RETURN_IF_ERROR(listen(address, credentials));
    }
  }
  builder.RegisterService(registration_.get());
  builder.RegisterService(discovery_.get());
  builder.RegisterService(health_.get());
  builder.RegisterService(admin_.get());
  builder.RegisterService(dataplane_.get());
  builder.RegisterService(xds_.get());
  server_ = builder.BuildAndStart();
  if (server_ == nullptr) return absl::UnavailableError("cannot start the gRPC server");
  ports_->Start();
  return absl::OkStatus();
}

Server::~Server() { Stop(); }

void Server::Stop() {
  if (std::exchange(stopped_, true)) return;
  stopping_ = true;
  ports_.reset();
  for (const std::string& path : unix_paths_) unlink(path.c_str());
  if (server_ != nullptr) {
    // Clients are told to go (GOAWAY) before their streams end, so that none comes back to this
    // server. What is not answered by the deadline is cancelled.
    WorkQueue stopper;
    stopper.Post([this] {
      server_->Shutdown(std::chrono::system_clock::now() + std::chrono::milliseconds(200));
    });
    loop_->PostAndWait([this] { streams_.StopAll(); });
    stopper.Stop();
    server_->Wait();
  }
  loop_->Stop([this] {
    timer_.reset();
    watches_.reset();
    hub_.reset();
    tokens_.reset();
    context_->mailbox->Close();
  });
}

}  // namespace pharos::rpc
