// `pharos sync kubernetes`: its flags, signals and HTTP listener.

#include <pthread.h>
#include <signal.h>

#include <atomic>
#include <memory>
#include <thread>
#include <utility>

#include "base/log/log.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "cli/client/api_command.h"
#include "cli/sync/syncer.h"
#include "http/server/exchange.h"
#include "http/server/server.h"
#include "net/discover/kubeconfig.h"

namespace pharos::agent {
namespace k8s {
namespace {

constexpr size_t kSyncNodeBytesMax = 128;

absl::Status ReadNamespaces(const ParsedFlags& parsed, std::string_view flag,
                            std::set<std::string>& names) {
  std::set<std::string> given;
  for (const auto& [name, value] : parsed.values) {
    if (name != flag) continue;
    if (value != "*" && !IsAlphanumericOr("-", value)) {
      return BadFlag(flag, value, "one namespace or *; repeat the flag for more");
    }
    given.insert(value);
  }
  if (!given.empty()) names = std::move(given);
  return absl::OkStatus();
}

absl::StatusOr<MappingOptions> ReadMappingOptions(const ParsedFlags& parsed) {
  MappingOptions options;
  options.syncs_by_default = parsed.Last("k8s-default-sync") != "false";
  options.syncs_cluster_ip_services = parsed.Last("sync-clusterip-services") != "false";
  options.adds_namespace = parsed.Last("add-k8s-namespace-suffix") != "false";
  options.syncs_balancer_endpoints = parsed.Has("sync-lb-services-endpoints");
  options.uses_ingress = parsed.Has("enable-ingress");
  options.uses_ingress_balancer = parsed.Has("loadBalancer-ips");
  options.prefix = parsed.Last("consul-service-prefix");
  options.tag = parsed.Last("consul-k8s-tag", "k8s");
  RETURN_IF_ERROR(ReadNamespaces(parsed, "allow-k8s-namespace", options.allowed));
  RETURN_IF_ERROR(ReadNamespaces(parsed, "deny-k8s-namespace", options.denied));
  const std::string_view type = parsed.Last("node-port-sync-type", "ExternalFirst");
  if (type == "ExternalOnly") {
    options.node_address = NodeAddress::kExternalOnly;
  } else if (type == "InternalOnly") {
    options.node_address = NodeAddress::kInternalOnly;
  } else if (type != "ExternalFirst") {
    return BadFlag(parsed, "node-port-sync-type", "ExternalFirst, ExternalOnly or InternalOnly");
  }
  return options;
}

absl::StatusOr<SyncOptions> ReadSyncOptions(const ParsedFlags& parsed) {
  if (parsed.Has("to-k8s")) {
    return BadFlag(parsed, "to-k8s", "false: pods resolve the catalog through a stub domain");
  }
  if (parsed.Last("to-consul") == "false") return BadFlag(parsed, "to-consul", "true");
  SyncOptions options;
  options.kubeconfig = parsed.Last("kubeconfig");
  options.has_strict_readiness = parsed.Has("strict-readiness");
  options.cluster_id = parsed.Last("cluster-id");
  if (!IsAlphanumericOr("-_.", options.cluster_id)) {
    return BadFlag(parsed, "cluster-id", "letters, digits, dots, dashes and underscores");
  }
  options.node = parsed.Last("consul-node-name", "k8s-sync");
  if (options.node.empty() || options.node.size() > kSyncNodeBytesMax ||
      !IsAlphanumericOr("-_.", options.node)) {
    return BadFlag(parsed, "consul-node-name",
                   "1 to 128 letters, digits, dots, dashes and underscores");
  }
  if (!absl::ParseDuration(std::string(parsed.Last("consul-write-interval", "30s")),
                           &options.reconcile_interval) ||
      options.reconcile_interval <= absl::ZeroDuration()) {
    return BadFlag(parsed, "consul-write-interval", "a positive duration such as 30s");
  }
  options.reconcile_interval = std::max(options.reconcile_interval, absl::Seconds(1));
  ASSIGN_OR_RETURN(options.mapping, ReadMappingOptions(parsed));
  options.read_api_options = [parsed] { return ReadApiOptions(parsed, ReadProcessEnvironment); };
  return options;
}

class StatusHandler : public http::ThreadHandler {
 public:
  explicit StatusHandler(const Syncer& syncer) : syncer_(syncer) {}

  void Handle(std::shared_ptr<http::Exchange> exchange) override {
    exchange->Respond(Answer(exchange->request().path));
  }

 private:
  http::Response Answer(const std::string& path) const {
    if (path == "/metrics") return http::TextResponse(200, syncer_.Metrics());
    if (path != "/health/ready") {
      return http::TextResponse(404, "expected /health/ready or /metrics\n");
    }
    const absl::Status health = syncer_.Health();
    return health.ok() ? http::TextResponse(200, "ready\n" + syncer_.Problems())
                       : http::TextResponse(503, std::string(health.message()) + "\n");
  }

  const Syncer& syncer_;
};

// Null without -listen.
absl::StatusOr<std::unique_ptr<http::Server>> Listen(const ParsedFlags& parsed,
                                                     const Syncer& syncer) {
  std::string given(parsed.Last("listen"));
  if (given.empty()) return std::unique_ptr<http::Server>();
  const bool is_any = given.starts_with(':');
  if (is_any) given = "0.0.0.0" + given;
  const absl::StatusOr<SocketAddress> address = ParseSocketAddress(given, 8080);
  if (!address.ok()) return BadFlag(parsed, "listen", "an IP address and port, or :PORT");
  http::ServerOptions options;
  options.listen.emplace_back().address = *address;
  // The kernel may lack IPv6.
  const IpAddress any_v6 = IpAddress::V6({});
  if (is_any && OpenListeningSocket(Transport::kTcp, {.ip = any_v6}, false).ok()) {
    options.listen.emplace_back().address = {.ip = any_v6, .port = address->port};
  }
  options.threads = 1;
  options.connections_max = 64;
  options.head_octets_max = options.body_octets_max = size_t{16} << 10;
  return http::Server::Start(
      options, [&syncer](Loop&, int) { return std::make_unique<StatusHandler>(syncer); });
}

absl::Status SyncUntilSignal(SyncOptions options, const ParsedFlags& parsed) {
  const std::optional<LogLevel> level = ParseLogLevel(parsed.Last("log-level", "info"));
  if (!level) return BadFlag(parsed, "log-level", "trace, debug, info, warn or error");
  RETURN_IF_ERROR(net::FindKubernetesServer(options.kubeconfig, [] { return true; }).status());
  sigset_t signals;
  sigemptyset(&signals);
  for (const int each : {SIGTERM, SIGINT, SIGPIPE}) sigaddset(&signals, each);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  sigdelset(&signals, SIGPIPE);
  LogOptions log;
  log.level = *level;
  log.json = parsed.Has("log-json");
  RETURN_IF_ERROR(SetUpLog(log));

  Syncer syncer(std::move(options));
  ASSIGN_OR_RETURN(const std::unique_ptr<http::Server> server, Listen(parsed, syncer));
  absl::Status result;
  std::atomic<bool> has_ended = false;
  std::jthread writer([&](const std::stop_token& stop) {
    pthread_setname_np(pthread_self(), "sync-write");
    result = syncer.Run(stop);
    has_ended = true;
  });
  const timespec poll = absl::ToTimespec(absl::Milliseconds(200));
  while (!has_ended) {
    if (sigtimedwait(&signals, nullptr, &poll) > 0) break;
  }
  writer.request_stop();
  writer.join();
  return result;
}

absl::StatusOr<int> SyncKubernetes(const ApiClient& client, const ParsedFlags& parsed,
                                   std::ostream& out) {
  ASSIGN_OR_RETURN(SyncOptions options, ReadSyncOptions(parsed));
  if (parsed.Has("purge")) {
    const absl::StatusOr<uint64_t> count = Purge(client, options);
    if (absl::IsAlreadyExists(count.status())) {
      out << "Nothing to remove: " << count.status().message() << "\n";
    } else {
      RETURN_IF_ERROR(count.status());
    }
    out << "Deregistered instances: " << count.value_or(0) << "\n";
    return kExitOk;
  }
  const absl::Status status = SyncUntilSignal(std::move(options), parsed);
  FlushLog();
  RETURN_IF_ERROR(status);
  return kExitOk;
}

}  // namespace
}  // namespace k8s

int RunSync(Arguments arguments, const Streams& streams) {
  const Runner kubernetes = ApiCommand(
      "Usage: pharos sync kubernetes [options]\n\n"
      "  Registers the Services of a Kubernetes cluster in the catalog, and keeps them\n"
      "  current until it is stopped. Several replicas elect one writer.",
      {{"add-k8s-namespace-suffix", "", "Name services NAME-NAMESPACE. Default: true."},
       {"allow-k8s-namespace", "name", "A namespace to sync. Can be repeated. Default: *."},
       {"cluster-id", "text", "Identifies the node's owner, to take it over. Default: detected."},
       {"consul-k8s-tag", "tag", "Tag of all instances. Default: k8s."},
       {"consul-node-name", "name", "Node of all instances. Default: k8s-sync."},
       {"consul-service-prefix", "text", "Prefix of service names."},
       {"consul-write-interval", "duration", "How often to undo others' changes. Default: 30s."},
       {"deny-k8s-namespace", "name", "A namespace to skip. Default: kube-system, kube-public."},
       {"enable-ingress", "", "Register a ClusterIP Service at the host of its Ingress."},
       {"k8s-default-sync", "", "Sync Services without an annotation. Default: true."},
       {"kubeconfig", "path", "Default: KUBECONFIG, ~/.kube/config, or the pod's account."},
       {"listen", "address", "Serve /health/ready and /metrics, for example at :8080."},
       {"loadBalancer-ips", "", "Use the address of an Ingress instead of its host."},
       {"log-json", "", "Write the log as JSON."},
       {"log-level", "level", "trace, debug, info, warn or error. Default: info."},
       {"node-port-sync-type", "type", "ExternalFirst (default), ExternalOnly or InternalOnly."},
       {"purge", "", "Wait for this sync to stop, deregister what it wrote, and exit."},
       {"strict-readiness", "", "Report not ready while a Service or namespace is not synced."},
       {"sync-clusterip-services", "", "Sync ClusterIP Services. Default: true."},
       {"sync-lb-services-endpoints", "", "Register the endpoints of LoadBalancer Services."},
       {"to-consul", "", "Must be true, the default."},
       {"to-k8s", "", "Must be false, the default."}},
      "Error", k8s::SyncKubernetes);
  return Subcommands("sync", {{"kubernetes", "Registers Kubernetes Services in the catalog",
                               kubernetes}})(arguments, streams);
}

}  // namespace pharos::agent
