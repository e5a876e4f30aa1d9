#include "agent/agent.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <future>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "agent/data_dir.h"
#include "agent/dnssec/key_holder.h"
#include "agent/dnssec/key_keeper.h"
#include "agent/listen/absent_addresses.h"
#include "agent/listen/grpc_setup.h"
#include "agent/listen/http_setup.h"
#include "agent/local/standing.h"
#include "agent/local/state/registration.h"
#include "agent/node_id.h"
#include "agent/open_settings.h"
#include "agent/role/cluster_setup.h"
#include "agent/start_check.h"
#include "agent/startup_wait.h"
#include "agent/tokens/access_options.h"
#include "agent/tokens/own_tokens.h"
#include "base/files/file.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cluster/catalog/freshness_stamp.h"
#include "config/keys/default_address.h"
#include "http/api/forward.h"
#include "http/routes/routes.h"
#include "registry/records/records.h"
#include "rpc/tls_failures.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kLeaveMax = absl::Seconds(10);
// What keeps a node from being healthy is said once a minute.
constexpr int kStandingTicks = 6;

TelemetryOptions MakeTelemetryOptions(const Config& config) {
  TelemetryOptions options;
  options.prefix = config.telemetry.metrics_prefix;
  if (!config.telemetry.disable_hostname) options.host_name = ReadMachine().host_name;
  options.prefix_filter = config.telemetry.prefix_filter;
  options.filter_default = config.telemetry.filter_default;
  options.node_name = config.node_name;
  options.datacenter = config.datacenter;
  options.server = config.server;
  return options;
}

// After a restart, queries wait in the sockets. Those for other datacenters would fail until the
// server is back in the WAN pool.
void WaitForDatacenters(const cluster::PartCache& remote) {
  const MonotonicTime until = MonotonicTime::Now() + absl::Milliseconds(500);
  using Guard = Published<registry::RemoteCatalogs>::ReadGuard;
  while (!Guard(remote.published())->complete && MonotonicTime::Now() < until) {
    absl::SleepFor(absl::Milliseconds(5));
  }
}

// Whether a change of this key can lock out a client of the HTTP API.
bool AffectsHttpClients(const std::string& key) {
  constexpr std::string_view kPrefixes[] = {
      "ports.http", "addresses.http", "client_addr", "unix_sockets", "tls", "verify_incoming"};
  return std::ranges::any_of(kPrefixes,
                             [&key](std::string_view each) { return key.starts_with(each); });
}

}  // namespace

absl::StatusOr<std::unique_ptr<Agent>> Agent::Start(LoadedConfig loaded, HandedSockets* sockets,
                                                    const Opened& opened) {
  std::unique_ptr<Agent> agent(new Agent);
  agent->loaded_ = std::move(loaded);
  RETURN_IF_ERROR(agent->StartParts(sockets, opened));
  return agent;
}

Agent::Agent() { stops_.AddStopOf(network_); }

Agent::~Agent() { StopParts(); }

// Work in these mailboxes may use any part, so they close before `stops_` stops the first.
void Agent::StopParts() {
  if (to_control_ != nullptr) to_control_->Close();
  if (to_gossip_ != nullptr) to_gossip_->Close();
  stops_.StopAll();
  control_.Stop();
}

absl::Status Agent::StartParts(HandedSockets* sockets, const Opened& opened) {
  const Config& config = loaded_.config;
  rpc::TakeGrpcLog();
  PrepareDataDir(config.data_dir);
  RETURN_IF_ERROR(CheckCanStart(config));
  const std::string own_id = LoadNodeId(config.node_id, config.data_dir, config.node_name);
  // In the pool or the catalog, a substitute for an unreadable ID would replace the real one.
  node_id_ = CurrentFaults().contains(FaultKind::kNodeIdUnknown) ? "" : own_id;
  acl::AccessOptions access = MakeAccessOptions(config);
  access.follows_servers = MayJoinCluster(config);
  access_ = std::make_unique<acl::AccessControl>(std::move(access));
  TakeOwnTokens(config, *access_);
  const auto while_starting_or_stopping = [](const acl::State&) { return false; };
  access_->SetCompletenessTest(while_starting_or_stopping);
  ASSIGN_OR_RETURN(role_, Role::Start(config, own_id, clock_, *access_));
  stops_.AddStopOf(*role_);
  // A remembered policy enforces what the configuration does not.
  if (config.closed.api_is_for_acls && access_->policy() == acl::Policy::kDeny)
    loaded_.config.closed.api.clear();
  cluster::CatalogAccess& catalog = role_->catalog();
  const bool goes_on = sockets != nullptr && !sockets->empty();
  ASSIGN_OR_RETURN(
      local_, LocalAgent::Start(control_, config, node_id_, catalog, clock_, access_.get(), goes_on,
                                role_->is_on_demand() ? &role_->remote() : nullptr));
  stops_.AddStopOf(*local_);
  to_control_ = std::make_shared<LoopMailbox>(control_);
  if (role_->replica() == nullptr) {
    acl_replication_ = std::make_unique<AclReplication>(
        catalog, role_->remote(), *access_, clock_,
        AclReplication::Options{.tokens_stay = config.acl.replicate_tokens});
    stops_.AddResetOf(acl_replication_);
  }
  access_->SetCompletenessTest(
      [this, creates_token = config.server && !config.acl.initial_management_token.empty()](
          const acl::State& state) {
        const cluster::CatalogAccess& own = role_->catalog();
        const bool replicates = acl_replication_ != nullptr && acl_replication_->is_active();
        if (!own.has_leader() || (creates_token && !replicates && state.index() == 0)) return false;
        if (role_->is_on_demand()) return state.index() != 0;
        // The agent may have caught up after the caller took `state`.
        return own.freshness().was_current() &&
               (!replicates || acl_replication_->status().index != 0) &&
               state.index() >=
                   Published<registry::Snapshot>::ReadGuard(own.published())->acl().index();
      });
  stops_.Add(Subscription([this, while_starting_or_stopping] {
    access_->SetCompletenessTest(while_starting_or_stopping);
  }));
  metrics_ = std::make_unique<Metrics>(catalog, *local_, clock_, MakeTelemetryOptions(config));
  if (access_->may_be_enabled()) {
    visible_ = std::make_unique<VisibleCatalog>(
        catalog, whole_catalog(), *access_, clock_,
        role_->is_on_demand() ? &role_->remote().published() : nullptr);
    stops_.AddStopOf(*visible_);
    local_->AcknowledgeVia(visible_->queue());
  }
  expiry_ = std::make_unique<ExpiryWatch>(control_, config, catalog.published(), *access_, clock_,
                                          [this] { return dns_.answer_config(); });
  stops_.AddResetOf(expiry_);
  web_ = std::make_unique<WebInterface>(
      config, WebInterface::Parts{.catalog = catalog,
                                  .clock = clock_,
                                  .access = *access_,
                                  .dns_cache = dns_.cache(),
                                  .metrics = *metrics_,
                                  .answer_config = [this] { return dns_.answer_config(); }});
  stops_.AddStopOf(*web_);
  RETURN_IF_ERROR(StartGossip());
  stops_.Add(role_->Begin(config, *local_, gossip_.get()));
  stops_.Add(ReportOpenSettings(config, *access_, IsGossipEncrypted()));
  RETURN_IF_ERROR(CheckListenersHaveAnAddress(config));
  stops_.AddStopOf(dns_);
  // Scripts wait for DNS or for HTTP, and then use the other. So the DNS ports open first, and the
  // queries that arrive there are answered last.
  RETURN_IF_ERROR(dns_.Open(loaded_, {.catalog = catalog,
                                      .whole = whole_catalog(),
                                      .visible = visible_.get(),
                                      .remote = role_->remote(),
                                      .on_demand = role_->is_on_demand(),
                                      .clock = clock_,
                                      .network = network_,
                                      .round_trips = RoundTripsByGossip(),
                                      .handed = sockets}));
  PrepareDnssec();
  WatchListenAddresses();
  heartbeat_ = std::make_unique<LoopHeartbeat>(control_);
  stops_.AddStopOf(*heartbeat_);
  RETURN_IF_ERROR(StartGrpc());
  RETURN_IF_ERROR(StartHttp());
  local_->SetDrain([this](std::function<void()> done) { DrainRequests(std::move(done)); });
  if (opened) RETURN_IF_ERROR(opened(*this));
  if (goes_on && config.server) WaitForDatacenters(role_->remote());
  RETURN_IF_ERROR(dns_.Serve(config));
  key_holder_->Start();
  Metrics::Sources sources = {
      .dns = dns_.server(),
      .resolver = dns_.resolver(),
      .http = http_.get(),
      .grpc = grpc_.get(),
      .taps = dns_.taps(),
      .zones = dns_.zones(),
      .xdp = dns_.xdp(),
      .kernel_cache = dns_.kernel_cache(),
      .parts = &role_->remote().counters(),
      .logins = role_->replica() == nullptr ? &verifiers_.counters() : nullptr};
  if (gossip_ != nullptr) sources.pools = [this] { return gossip_->figures(); };
  sources.credentials = [this] { return expiry_->credentials(); };
  stops_.Add(metrics_->Start(std::move(sources), config.telemetry.statsd));
  stops_.Add(local_->Every(Metrics::kInterval, [this] {
    metrics_->Tick();
    web_->Tick(dns_.EndInterval());
    WatchStanding();
    if (role_->replica() == nullptr) ReportServerName(role_->tls());
    access_->SetDown((role_->replica() != nullptr && !role_->catalog().has_leader()) ||
                     (acl_replication_ != nullptr && acl_replication_->IsPrimaryLost()));
  }));
  if (http_ != nullptr) {
    watches_ = std::make_unique<Watches>(control_, *http_);
    stops_.AddResetOf(watches_);
    watches_->Set(config.watches);
  } else if (!config.watches.empty()) {
    PHAROS_LOG(kWarn, "agent", "Watches are disabled: they require the HTTP API, which is off");
  }
  // After a restart in place, DNS has waited already.
  if (!goes_on) WaitForCurrentCatalog(*local_, *access_, visible_.get(), dns_);
  return absl::OkStatus();
}

void Agent::DrainRequests(std::function<void()> done) {
  // Requests reach the control loop in order, so `done` follows those that the servers have passed
  // on.
  const auto token = std::make_shared<Subscription>(
      [mailbox = to_control_, done = std::move(done)] { LoopMailbox::Post(mailbox, done); });
  if (http_ != nullptr) http_->HoldUntilDrained(token);
  if (grpc_ != nullptr) grpc_->HoldUntilDrained(token);
}

void Agent::PrepareDnssec() {
  if (role_->catalog().keys() != nullptr) {
    key_keeper_ = std::make_unique<KeyKeeper>(control_, loaded_.config, role_->catalog(),
                                              role_->remote(), *access_, clock_);
    stops_.AddResetOf(key_keeper_);
  }
  key_holder_ = std::make_unique<KeyHolder>(
      loaded_.config,
      KeyHolder::Parts{.loop = control_,
                       .keeper = key_keeper_.get(),
                       .remote = role_->remote(),
                       .access = *access_,
                       .clock = clock_,
                       .serves_dns = dns_.answer_config() != nullptr,
                       .use = [this](auto keys) { dns_.SetSigningKeys(std::move(keys)); }});
  stops_.AddResetOf(key_holder_);
}

void Agent::WatchListenAddresses() {
  // Behind NAT, the machine never has the address that it advertises.
  const bool had_advertised = gossip_ != nullptr && !IsAbsentAddress(loaded_.config.advertise_addr);
  const auto report = [this, config = loaded_.config, had_advertised] {
    ReportFault(FaultKind::kAdvertisedAddressLost,
                had_advertised && IsAbsentAddress(config.advertise_addr)
                    ? absl::UnavailableError(absl::StrFormat(
                          "this machine no longer has %s, so other agents cannot reach this one. "
                          "Check bind_addr and advertise_addr, and restart the agent",
                          config.advertise_addr.ToString()))
                    : absl::OkStatus());
    const std::string absent = DescribeAbsentAddresses(config, network_.interfaces());
    ReportFault(FaultKind::kListenAddress,
                absent.empty() ? absl::OkStatus() : absl::UnavailableError(absent));
    // After a rollback, another attempt would follow at once, and so on forever.
    if (HasBetterDefaultAddress(config, network_.interfaces()) && !config.dev_mode &&
        !CurrentFaults().contains(FaultKind::kRestartFailed)) {
      PHAROS_LOG(kInfo, "agent", "This machine now has a better address to advertise than %s",
                 config.advertise_addr.ToString());
      Request(Action::kRestart, [](const absl::Status&) {});
    }
  };
  stops_.Add(network_.OnChange(report));
  control_.PostAndWait(report);
}

void Agent::WatchStanding() {
  std::string why;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(role_->catalog().published());
    why = WhyNotInStanding(*snapshot, local_->node());
  }
  if (why.empty()) {
    out_of_standing_ = 0;
    return;
  }
  // An agent that has just started may be about to join.
  if (out_of_standing_++ % kStandingTicks != 1) return;
  const auto say = [why](const std::string& cause) {
    PHAROS_LOG(kError, "agent",
               "This node is unhealthy, so its services are excluded from DNS: %s%s%s", why,
               cause.empty() ? "" : ". Last join attempt: ", cause);
  };
  if (gossip_ == nullptr) return say("");
  LoopMailbox::Post(to_gossip_, [pool = gossip_->lan(), say] {
    say(pool->join_error());
    pool->JoinAgain();
  });
}

absl::Status Agent::StartGossip() {
  Pools::Events events;
  role_->Hear(events);
  events.user_event = [this](const gossip::UserEvent& event) { OnUserEvent(event); };
  events.failed = [this](const absl::Status& why) {
    const MutexLock lock(mutex_);
    failure_ = why;
    kill(getpid(), SIGTERM);
  };
  ASSIGN_OR_RETURN(gossip_, Pools::Start(loaded_.config, node_id_, events));
  if (gossip_ == nullptr) return absl::OkStatus();
  stops_.AddStopOf(*gossip_);
  to_gossip_ = std::make_shared<LoopMailbox>(gossip_->lan()->loop());
  return absl::OkStatus();
}

void Agent::OnUserEvent(const gossip::UserEvent& user_event) {
  std::optional<AgentEvent> event = ParseEvent(user_event);
  if (!event) return;
  LoopMailbox::Post(to_control_, [this, event = *std::move(event)] {
    if (!IsFor(event, local_->node_name(), local_->state())) return;
    if (events_.Add(event)) {
      PHAROS_LOG(kDebug, "agent", "new event: event_name=%s event_id=%s", event.name, event.id);
    }
  });
}

void Agent::Leave() {
  local_->Leave();
  // First from the servers' cluster, while the pool still knows us as alive.
  const absl::Status removed = role_->Leave(kLeaveMax);
  if (gossip_ != nullptr)
    gossip_->Leave(leave_wanted_ ? gossip::LeaveReason::kCommand : gossip::LeaveReason::kStop);
  left_ = true;
  is_retired_ = leave_wanted_ && removed.ok();
  for (const Done& done : TakeRequests(Action::kLeave)) done(removed);
}

absl::Status Agent::failure() {
  const MutexLock lock(mutex_);
  return failure_;
}

SocketAddress Agent::lan_address() const {
  return gossip_ == nullptr ? SocketAddress{} : gossip_->lan()->address();
}

SocketAddress Agent::wan_address() const {
  const gossip::Pool* const wan = gossip_ == nullptr ? nullptr : gossip_->wan();
  return wan == nullptr ? SocketAddress{} : wan->address();
}

bool Agent::IsGossipEncrypted() const {
  if (gossip_ == nullptr) return false;
  bool encrypted = false;
  gossip_->lan()->loop().PostAndWait([&] { encrypted = !gossip_->lan()->keyring().empty(); });
  return encrypted;
}

VisibleCatalog::Source Agent::whole_catalog() const {
  return {.catalog = &role_->dns_catalog().published(), .freshness = &role_->catalog().freshness()};
}

std::function<dns::RoundTrips(const std::string&)> Agent::RoundTripsByGossip() {
  if (gossip_ == nullptr) return nullptr;
  return [this](const std::string& from) -> dns::RoundTrips {
    const http::Distances distances(from, gossip_->coordinates());
    return [distances](const registry::Node& to) { return distances.To(to); };
  };
}

http::ApiContext Agent::MakeApiContext() {
  const Config& config = loaded_.config;
  cluster::PartCache& remote = role_->remote();
  const auto prepare = [this, defaults = MakeReadDefaults(config)](peer::v1::HttpRequest& request) {
    if (access_->enabled()) {
      const Published<registry::Snapshot>::ReadGuard snapshot(role_->catalog().published());
      // This copy may lack a new local token. Servers that name their primary forward the
      // rest.
      const bool servers_decide = access_->is_primary_learned() &&
                                  request.datacenter() == access_->options().datacenter &&
                                  NamesUnknownToken(request, snapshot->acl());
      if (access_->is_secondary() && !servers_decide && IsForPrimary(request, snapshot->acl())) {
        request.set_datacenter(access_->primary_datacenter());
      }
      if (!absl::EqualsIgnoreCase(request.datacenter(), access_->options().datacenter)) {
        RemoveLocalToken(snapshot->acl(), request);
      }
    }
    return http::HoldOf(request, defaults);
  };
  return {.catalog = role_->catalog(),
          .clock = clock_,
          .defaults = MakeReadDefaults(config),
          .router = MakeRouterOptions(config),
          .cache_marks = cache_marks_,
          .node_name = registry::LowerCase(config.node_name),
          .access = access_.get(),
          .answers = role_->answers(),
          .datacenters = [&remote] { return remote.paths().Datacenters(); },
          .forward =
              [&remote, prepare](peer::v1::HttpRequest request, cluster::PartCache::HttpDone done) {
                const cluster::Hold hold = prepare(request);
                return remote.Http(std::move(request), std::move(done), hold);
              },
          .prepare_forward = prepare,
          .remote = &remote,
          .coordinates = [this] { return gossip_ == nullptr ? nullptr : gossip_->coordinates(); },
          .keys = MakeKeyOptions(config),
          .spool_directory = config.data_dir};
}

void Agent::AddCatalogRoutes(http::Api& api) const {
  http::AddStatusRoutes(api);
  http::AddCatalogRoutes(api);
  http::AddHealthRoutes(api);
  http::AddSummaryRoutes(api);
  http::AddQueryRoutes(api);
  http::AddConfigEntryRoutes(api);
  http::AddOperatorRoutes(api);
  http::AddSnapshotRoutes(api);
  AddRestoreRoute(api, *api_);
  AddDefaultPolicyRoute(api, *api_);
  http::AddKvRoutes(api);
  http::AddSessionRoutes(api);
  http::AddTxnRoutes(api);
  AddAclRoutes(api, *api_);
  AddAuthorizeRoute(api);
  AddEventRoutes(api, *api_);
  AddCoordinateRoutes(api, *api_);
  AddTargetRoutes(api);
  web_->AddCatalogRoutes(api);
  AddDatacenterRoutes(api);
  AddKeyringRoutes(api, *api_);
  AddAuthorityRoutes(api, *api_);
  AddDnssecRoutes(api, *api_);
}

void Agent::AddRoutes(http::Api& api) const {
  AddCatalogRoutes(api);
  AddLocalRoutes(api, *api_);
  AddRegistrationRoutes(api, *api_);
  AddAgentRoutes(api, *api_);
  AddTokenRoutes(api, *api_);
  AddHostRoute(api, *api_);
  AddMonitorRoute(api);
  AddDnsRoutes(api, *api_);
  AddMetricsRoutes(api, *api_);
  AddExplainRoute(api, *api_);
  AddReadyRoute(api, *api_);
  web_->AddAgentRoutes(api, *api_);
  AddGossipRoutes(api, *api_);
}

absl::Status Agent::StartHttp() {
  const Config& config = loaded_.config;
  const http::ApiContext context = MakeApiContext();
  api_ = std::make_unique<AgentApi>(AgentApi{
      .local = *local_,
      .to_control = to_control_,
      .to_gossip = to_gossip_,
      .control_heartbeat = *heartbeat_,
      .access = *access_,
      .config = config,
      .node_id = node_id_,
      .metrics_text = [this] { return metrics_->Text(); },
      .metrics_json = [this](JsonWriter json) { return metrics_->Json(std::move(json)); },
      .answer_config = [this] { return dns_.answer_config(); },
      .unresolved_hosts = dns_.unresolved_hosts(),
      .zone_problems = [this] { return dns_.ZoneProblems(); },
      .xdp = dns_.xdp(),
      .dns_has_predecessor = [this] { return dns_.has_predecessor(); },
      .freshness = &role_->catalog().freshness(),
      .visible = visible_.get(),
      .replica = role_->replica(),
      .acl_replication = acl_replication_.get(),
      .key_keeper = key_keeper_.get(),
      .verifiers = verifiers_,
      .follow_metrics =
          [this](auto listener) {
            LoopMailbox::Post(to_control_, [this, listener = std::move(listener)] {
              metrics_->Follow(listener);
            });
          },
      .peer_tls = role_->tls().source,
      .dns_cache = dns_.cache(),
      .gossip = gossip_.get(),
      .events = events_,
      .take_tokens =
          [this](std::function<void()> done) {
            local_->SyncSoon();
            LoopMailbox::Post(to_control_, [this] { expiry_->Look(); });
            if (visible_ == nullptr) return done();
            visible_->LookAgain(std::move(done));
          },
      .reload = [this](auto done) { Request(Action::kReload, std::move(done)); },
      .restart =
          [this](const auto& done) {
            Request(Action::kRestart,
                    [this, done](const absl::Status& status) { done(status, restart_keeps_api_); });
          },
      .leave = [this](auto done) { Request(Action::kLeave, std::move(done)); }});
  stops_.AddStopOf(verifiers_);
  stops_.Add(role_->Answer(context, [this](http::Api& api) { AddCatalogRoutes(api); }));
  http::ServerOptions options = MakeHttpOptions(config);
  options.changing_headers = MakeResponseHeaders(config, *access_);
  if (options.listen.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(http_, http::Server::Start(options, [&](Loop& loop, int) {
                     auto api = std::make_unique<http::Api>(loop, context);
                     AddRoutes(*api);
                     return api;
                   }));
  stops_.AddStopOf(*http_);
  return absl::OkStatus();
}

absl::Status Agent::StartGrpc() {
  const rpc::ServerOptions options = MakeGrpcOptions(loaded_.config);
  if (options.addresses.empty() && options.tls_addresses.empty()) return absl::OkStatus();
  registrar_ =
      std::make_unique<GrpcRegistrar>(*local_, loaded_.config.grpc.use_container_addresses);
  rpc::AdminSource admin;
  admin.leader = [this](const auto& done) {
    role_->catalog().WithStatus(
        cluster::CatalogAccess::View::kOwn,
        [done](const cluster::ConsensusStatus& status) { done(status.leader.address()); });
  };
  admin.metrics = [this](const std::string& prefix, const auto& done) {
    LoopMailbox::Post(to_control_, [this, prefix, done] {
      discovery::v1::GetMetricsResponse response;
      metrics_->List(prefix, response);
      done(std::move(response));
    });
  };
  ASSIGN_OR_RETURN(grpc_,
                   rpc::Server::Start(options, MakeApiContext(), *registrar_, std::move(admin)));
  stops_.AddStopOf(*grpc_);
  return absl::OkStatus();
}

void Agent::Request(Action action, Done done) {
  {
    const MutexLock lock(mutex_);
    requests_[action].push_back(std::move(done));
  }
  if (action == Action::kLeave) leave_wanted_ = true;
  kill(getpid(), action == Action::kLeave ? SIGTERM : SIGHUP);
}

absl::Status Agent::PrepareRestart(const LoadedConfig& next) {
  restart_keeps_api_ =
      std::ranges::none_of(KeysThatNeedRestart(loaded_, next), AffectsHttpClients) &&
      next.config.tls == config().tls;
  const std::string& data_dir = config().data_dir;
  // A start would take an unusable directory for a failed disk, and run without its data.
  if (const std::string& moved = next.config.data_dir; !moved.empty() && moved != data_dir) {
    RETURN_IF_ERROR(CreateDirectories(moved));
    if (access(moved.c_str(), W_OK) != 0) return FileError("write to", moved, errno);
  }
  if (data_dir.empty()) return absl::OkStatus();
  // Shared with the writer's thread, which may still be in set_value when this returns.
  const auto touched = std::make_shared<std::promise<absl::Status>>();
  std::future<absl::Status> result = touched->get_future();
  ReadLater(
      data_dir + "/", [data_dir] { cluster::WriteStamp(data_dir, WallTime::Now()); },
      [touched](const absl::Status& status) { touched->set_value(status); });
  absl::Status status = result.get();
  if (status.ok()) return status;
  return absl::UnavailableError(absl::StrFormat("Not restarting: %s", status.message()));
}

void Agent::StopForRestart(HandedSockets& sockets) {
  role_->HandOver();
  dns_.HandOver(sockets, config());
  StopParts();
}

std::vector<Agent::Done> Agent::TakeRequests(Action action) {
  const MutexLock lock(mutex_);
  return std::exchange(requests_[action], {});
}

void Agent::WaitForThreads() {
  control_.PostAndWait([] {});
  dns_.WaitForThreads();
}

void Agent::LogStarted() const {
  const acl::Policy policy = access_->policy();
  PHAROS_LOG(kInfo, "agent", "Access control is %s",
             policy == acl::Policy::kOff ? "off: anyone who can reach this agent has full read and "
                                           "write access (docs/guides/security.md)"
             : policy == acl::Policy::kDeny ? "on: requests are denied unless a token allows them"
                                            : "on: requests are allowed unless a policy denies "
                                              "them, except for token management and snapshots");
  if (policy == acl::Policy::kDeny && access_->own_token(acl::OwnToken::kDns).empty()) {
    PHAROS_LOG(kWarn, "agent.dns",
               "DNS cannot resolve catalog names until this agent has a token: set "
               "acl.tokens.default, or run pharos acl set-agent-token default");
  }
  const cluster::PeerTls& tls = role_->tls();
  if (loaded_.config.server && tls.verify_incoming && !tls.verify_server_hostname) {
    PHAROS_LOG(kWarn, "agent.tls",
               "Any machine with a certificate from the CA can act as a server; set "
               "verify_server_hostname");
  }
  for (const Transport transport :
       {Transport::kUdp, Transport::kTcp, Transport::kTls, Transport::kHttps}) {
    for (const SocketAddress& address : dns_addresses(transport)) {
      if (IsAbsentAddress(address.ip)) continue;
      PHAROS_LOG(kInfo, "agent", "Started DNS server: address=%s network=%s", address.ToString(),
                 dns::TransportName(transport));
    }
  }
  for (const http::Listen& listen : http_addresses()) {
    if (listen.unix_path.empty() && IsAbsentAddress(listen.address.ip)) continue;
    PHAROS_LOG(kInfo, "agent", "Starting server: address=%s network=%s protocol=%s",
               listen.unix_path.empty() ? listen.address.ToString() : listen.unix_path,
               listen.unix_path.empty() ? "tcp" : "unix", listen.tls ? "https" : "http");
  }
  const rpc::ServerOptions grpc = MakeGrpcOptions(loaded_.config);
  for (const std::string& address : grpc.addresses) {
    PHAROS_LOG(kInfo, "agent", "Started gRPC server: address=%s protocol=grpc", address);
  }
  for (const std::string& address : grpc.tls_addresses) {
    PHAROS_LOG(kInfo, "agent", "Started gRPC server: address=%s protocol=grpc-tls", address);
  }
}

absl::StatusOr<std::function<void()>> Agent::PrepareTls(const Config& next) {
  std::vector<std::pair<TlsSource*, TlsSettings>> sources = {
      {role_->tls().source.get(), next.cluster.tls}};
  if (grpc_ != nullptr && grpc_->tls() != nullptr)
    sources.emplace_back(grpc_->tls(), next.grpc.tls);
  if (dns_.certificates() != nullptr) sources.emplace_back(dns_.certificates(), next.dns.tls);
  // Under unchanged names, files that cannot be used are reported, and the old ones stay in use.
  for (const auto& [source, settings] : sources) {
    if (settings != source->settings()) RETURN_IF_ERROR(source->Check(settings));
  }
  if (http_ != nullptr && next.tls.has_certificate()) {
    RETURN_IF_ERROR(http_->tls().Check(next.tls));
    sources.emplace_back(&http_->tls(), next.tls);
  }
  return [sources] {
    for (const auto& [source, settings] : sources) source->Set(settings);
  };
}

absl::Status Agent::Reload(const LoadedConfig& fresh) {
  ASSIGN_OR_RETURN(LoadedConfig reloaded, ReloadedConfig(loaded_, fresh));
  const Config& next = reloaded.config;
  ASSIGN_OR_RETURN(const std::function<void()> change_dns, dns_.Prepare(reloaded));
  RETURN_IF_ERROR(ValidateRegistration(next));
  ASSIGN_OR_RETURN(const std::function<void()> change_tls, PrepareTls(next));

  // Nothing fails from here on.
  change_tls();
  ReloadOwnTokens(next, *access_);
  if (visible_ != nullptr) {
    std::promise<void> counts;
    visible_->LookAgain([&counts] { counts.set_value(); });
    counts.get_future().wait();
  }
  role_->Reload(next);
  local_->Reload(next);
  SetLogLevel(next.log.level);
  metrics_->SetFilter(next.telemetry.prefix_filter);
  change_dns();
  if (key_keeper_ != nullptr) key_keeper_->Reload(next);
  key_holder_->Reload(next);
  if (http_ != nullptr) {
    http_->SetConnectionsPerClientMax(next.http.connections_per_client_max);
    http_->ForEachThread([&next](http::ThreadHandler& handler, int) {
      static_cast<http::Api&>(handler).SetReadDefaults(MakeReadDefaults(next));
    });
    watches_->Set(next.watches);
  }
  expiry_->Reload(next);
  const std::string pending = absl::StrJoin(KeysThatNeedRestart(loaded_, fresh), ", ");
  // A fault is logged only once, and this warning belongs to every reload.
  if (!pending.empty())
    PHAROS_LOG(kWarn, "agent", "%s: %s", Fault(FaultKind::kRestartNeeded).title(), pending);
  ReportFault(FaultKind::kRestartNeeded,
              pending.empty() ? absl::OkStatus() : absl::FailedPreconditionError(pending));
  loaded_ = std::move(reloaded);
  return absl::OkStatus();
}

void Agent::LogMetrics() {
  std::string text;
  control_.PostAndWait([&] { text = metrics_->Text(); });
  for (const auto line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    if (line.front() != '#') PHAROS_LOG(kInfo, "agent.metrics", "%s", std::string(line));
  }
}

std::vector<http::Listen> Agent::http_addresses() const {
  return http_ == nullptr ? std::vector<http::Listen>() : http_->addresses();
}

}  // namespace pharos::agent
