#include "endpoint_server.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/impl/server_builder_option.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <grpcpp/support/channel_arguments.h>

#include <algorithm>
#include <array>
#include <limits>
#include <random>
#include <set>
#include <vector>

#include "base/mutex.h"
#include "wire_format.h"

// Messages and their field numbers are those of Envoy's v3 API; proto/xds has most of them.
namespace pharos::client {
namespace {

constexpr char kListenerType[] = "type.googleapis.com/envoy.config.listener.v3.Listener";
constexpr char kClusterType[] = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
constexpr char kEndpointsType[] =
    "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
constexpr char kManagerType[] =
    "type.googleapis.com/"
    "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";
constexpr char kRouterType[] = "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router";

// How soon an instance that refused a connection is tried again. An attempt has gRPC's own 20 s.
constexpr int kInstanceRetryFirstMs = 50;
constexpr int kInstanceRetryMaxMs = 1000;
// gRPC adds up the weights of localities in 32 bits.
constexpr uint64_t kWeightSumMax = uint64_t{1} << 30;

std::string EncodeAny(const std::string& type, const std::string& message) {
  return BytesField(1, type) + BytesField(2, message);
}

// Routes every call to the cluster `name`.
std::string EncodeListener(const std::string& name) {
  const std::string any_path = BytesField(1, ""), to_cluster = BytesField(1, name);
  const std::string route = BytesField(1, any_path) + BytesField(2, to_cluster);
  const std::string host = BytesField(1, name) + BytesField(2, "*") + BytesField(3, route);
  const std::string routes = BytesField(1, name) + BytesField(2, host);
  const std::string router = BytesField(1, "router") + BytesField(4, EncodeAny(kRouterType, ""));
  const std::string manager = BytesField(4, routes) + BytesField(5, router);
  return BytesField(1, name) + BytesField(19, BytesField(1, EncodeAny(kManagerType, manager)));
}

std::string EncodeCluster(const std::string& name) {
  constexpr uint32_t kEds = 3;
  const std::string from_this_server = BytesField(1, BytesField(3, ""));
  // By default, gRPC fails calls beyond 1,024 in flight (gRFC A32).
  const std::string max_requests =
      BytesField(4, NumberField(1, std::numeric_limits<uint32_t>::max()));
  return BytesField(1, name) + NumberField(2, kEds) + BytesField(3, from_this_server) +
         BytesField(10, BytesField(1, max_requests));
}

// gRPC looks at the weights of localities only, so endpoints of one weight form a locality. It
// keeps a removed locality for 15 minutes, and fails calls if that returns alone after its old
// endpoints have died. So localities are named by rank, and the first is always there.
std::string EncodeEndpoints(const std::string& name, const Endpoints& endpoints) {
  struct Locality {
    std::string endpoints;
    uint64_t weight = 0;
  };
  std::map<uint32_t, Locality> localities;
  uint64_t sum = 0;
  for (const auto& [address, weight] : endpoints) {
    const std::string socket = BytesField(2, address.first) + NumberField(3, address.second);
    const std::string endpoint = BytesField(1, BytesField(1, socket));
    localities[weight].endpoints += BytesField(2, BytesField(1, endpoint));
    localities[weight].weight += weight;
    sum += weight;
  }
  std::string assignment = BytesField(1, name);
  size_t rank = localities.size();
  for (const auto& [weight, locality] : localities) {
    const std::string sub_zone = BytesField(3, "rank-" + std::to_string(rank--));
    const uint64_t share = std::max<uint64_t>(locality.weight / (sum / kWeightSumMax + 1), 1);
    assignment += BytesField(
        2, BytesField(1, sub_zone) + locality.endpoints + BytesField(3, NumberField(1, share)));
  }
  return assignment;
}

std::string RandomName() {
  std::random_device random;
  std::string name;
  for (int i = 0; i < 4; ++i) name += std::to_string(random());
  return name;
}

// Of the channel from gRPC's xDS client to this server, which would otherwise obey http_proxy.
grpc_channel_args* XdsClientArguments() {
  static char proxy[] = GRPC_ARG_ENABLE_HTTP_PROXY;
  static char size[] = GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH;
  static std::array<grpc_arg, 2> list = {
      {{GRPC_ARG_INTEGER, proxy, {.integer = 0}}, {GRPC_ARG_INTEGER, size, {.integer = -1}}}};
  static grpc_channel_args arguments = {list.size(), list.data()};
  return &arguments;
}

// A program's reflection or channelz plugin would add itself to this server, too.
class WithoutPlugins final : public grpc::ServerBuilderOption {
  void UpdateArguments(grpc::ChannelArguments*) override {}
  void UpdatePlugins(std::vector<std::unique_ptr<grpc::ServerBuilderPlugin>>* plugins) override {
    plugins->clear();
  }
};

}  // namespace

class EndpointServer::Impl final : public grpc::CallbackGenericService {
 public:
  explicit Impl(std::string name) : name_(std::move(name)) {
    Set(kListenerType, EncodeListener(name_));
    Set(kClusterType, EncodeCluster(name_));
    Set(kEndpointsType, EncodeEndpoints(name_, {}));
    grpc::ServerBuilder builder;
    builder.SetOption(std::make_unique<WithoutPlugins>());
    builder.AddListeningPort(address_, grpc::InsecureServerCredentials());
    builder.RegisterCallbackGenericService(this);
    server_ = builder.BuildAndStart();
  }

  ~Impl() override {
    if (server_ != nullptr) server_->Shutdown(gpr_inf_past(GPR_CLOCK_MONOTONIC));
  }

  const std::string& name() const { return name_; }
  bool listening() const { return server_ != nullptr; }

  std::string Bootstrap() const {
    return R"({"xds_servers": [{"server_uri": ")" + address_ +
           R"(", "channel_creds": [{"type": "insecure"}], "server_features": ["xds_v3"]}],)" +
           R"( "node": {"id": ")" + secret_ + R"("}})";
  }

  void Set(const std::string& type, const std::string& resource) {
    const MutexLock lock(mutex_);
    const std::string version = std::to_string(++version_);
    // A DiscoveryResponse, whose nonce is its version.
    responses_[type] = {version_,
                        ToBuffer(BytesField(1, version) + BytesField(2, EncodeAny(type, resource)) +
                                 BytesField(4, type) + BytesField(5, version))};
    for (Stream* const stream : streams_) SendNext(*stream);
  }

 private:
  struct Response {
    uint64_t version = 0;
    grpc::ByteBuffer message;
  };

  // The aggregated discovery stream of one channel. Deletes itself.
  struct Stream final : grpc::ServerGenericBidiReactor {
    explicit Stream(Impl& owner) : server(owner) { StartRead(&request); }
    void OnReadDone(bool ok) override {
      const MutexLock lock(server.mutex_);
      if (ok && server.Take(*this)) return StartRead(&request);
      server.streams_.erase(this);
      ended = true;
      if (!writing) Finish(grpc::Status::CANCELLED);
    }
    void OnWriteDone(bool ok) override {
      const MutexLock lock(server.mutex_);
      writing = false;
      if (ended) return Finish(grpc::Status::CANCELLED);
      if (ok) server.SendNext(*this);
    }
    void OnDone() override { delete this; }

    Impl& server;
    grpc::ByteBuffer request, response;
    std::map<std::string, uint64_t> sent;  // The version of each subscribed type.
    bool writing = false, ended = false;
  };

  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext*) override {
    return new Stream(*this);
  }

  // Handles a DiscoveryRequest. False if it is from another process.
  bool Take(Stream& stream) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const std::string request = FromBuffer(stream.request);
    const std::string node_id = FindField(FindField(request, 2), 1);  // In the first one only.
    if (node_id != secret_ && !streams_.contains(&stream)) return false;
    streams_.insert(&stream);
    const std::string resource_name = FindField(request, 3), type = FindField(request, 4);
    if (resource_name.empty()) {
      stream.sent.erase(type);
    } else if (responses_.contains(type)) {
      stream.sent.try_emplace(type, 0);
    }
    SendNext(stream);
    return true;
  }

  void SendNext(Stream& stream) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    for (auto& [type, version] : stream.sent) {
      const Response& newest = responses_.at(type);
      if (stream.writing || version == newest.version) continue;
      version = newest.version;
      stream.response = newest.message;
      stream.writing = true;
      stream.StartWrite(&stream.response);
    }
  }

  const std::string name_;
  // Every user of the machine can see this name and connect to it, hence the secret.
  const std::string address_ = "unix-abstract:pharos-" + RandomName();
  const std::string secret_ = RandomName();
  Mutex mutex_;
  uint64_t version_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<std::string, Response> responses_ ABSL_GUARDED_BY(mutex_);  // By type.
  std::set<Stream*> streams_ ABSL_GUARDED_BY(mutex_);                  // That know the secret.
  std::unique_ptr<grpc::Server> server_;
};

EndpointServer::EndpointServer(const std::string& name) : impl_(std::make_unique<Impl>(name)) {}
EndpointServer::~EndpointServer() = default;

bool EndpointServer::listening() const { return impl_->listening(); }

void EndpointServer::Set(const Endpoints& endpoints) {
  impl_->Set(kEndpointsType, EncodeEndpoints(impl_->name(), endpoints));
}

std::shared_ptr<grpc::Channel> EndpointServer::MakeChannel(
    const std::shared_ptr<grpc::ChannelCredentials>& credentials, const std::string& authority) {
  grpc::ChannelArguments arguments;
  // gRPC discourages this argument because it gives each channel its own xDS client. That is wanted
  // here: the program's own xds: channels and their bootstrap are not affected.
  arguments.SetString(GRPC_ARG_TEST_ONLY_DO_NOT_USE_IN_PROD_XDS_BOOTSTRAP_CONFIG,
                      impl_->Bootstrap());
  arguments.SetPointer("grpc.xds_client_channel_args", XdsClientArguments());
  arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, authority);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kInstanceRetryFirstMs);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kInstanceRetryMaxMs);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  struct Owners {
    std::shared_ptr<EndpointServer> server;
    std::shared_ptr<grpc::Channel> channel;
  };
  const auto owners = std::make_shared<Owners>(
      Owners{shared_from_this(),
             grpc::CreateCustomChannel("xds:///" + impl_->name(), credentials, arguments)});
  return {owners, owners->channel.get()};
}

}  // namespace pharos::client
