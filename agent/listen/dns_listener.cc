#include "agent/listen/dns_listener.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "agent/listen/dns_setup.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/threads/loop_mailbox.h"

namespace pharos::agent {
namespace {

// Clients ask again, or give up, after five seconds; to start takes a part of them.
constexpr absl::Duration kQuestionsWaitMax = absl::Seconds(3);
constexpr absl::Duration kStandInWaitMax = absl::Seconds(20);
constexpr absl::Duration kLookEvery = absl::Milliseconds(10);
// Its main thread, the resolver, the query logs, and those of the pool and liburcu.
constexpr size_t kOtherStandInThreads = 16;

std::string FindObserver(const Config& config) {
  if (MakeWorkerOptions(config).rate_limit.IsOn()) return "dns_config.rate_limit";
  if (!config.dns.dnstap.socket.empty()) return "dnstap";
  return config.dns.query_log.file.empty() ? "" : "query_log";
}

}  // namespace

// What a reload changes, made but not in use yet.
struct DnsListener::Prepared {
  Config config;
  ZoneConfig zone;
  dns::AnswerConfig answers;
  dns::WorkerOptions worker;
  QueryTaps::Prepared taps;
};

absl::Status DnsListener::Open(const LoadedConfig& loaded, Sources sources) {
  const Config& config = loaded.config;
  dns::ServerOptions options = MakeServerOptions(config);
  wants_zone_ = loaded.config.zone.enabled();
  std::optional<Predecessor> predecessor;
  if (sources.handed != nullptr) predecessor = Predecessor::Find(*sources.handed);
  if (options.addresses.empty()) return absl::OkStatus();
  predecessor_ = std::move(predecessor);
  sources_ = std::make_unique<Sources>(std::move(sources));
  options.handed = std::exchange(sources_->handed, nullptr);
  has_predecessor_ = options.handed != nullptr && !options.handed->empty();
  network_ = std::make_unique<DnsNetwork>(sources_->network, options.addresses);
  // Before the ports open: a lookup that is sent to this agent then fails at once.
  network_->LookUpRecursors(config);
  DnsNetwork::Settings network;
  network_->Configure(config, [&network](const DnsNetwork::Settings& now) { network = now; });
  ASSIGN_OR_RETURN(sockets_, dns::Server::Bind(options));
  SecureRandom(cookie_seed_);
  ASSIGN_OR_RETURN(dns::AnswerConfig answers, MakeAnswerConfig(config));
  answers = Complete(std::move(answers));
  answers.may_recurse = network.may_recurse;
  VisibleCatalog* const visible = sources_->visible;
  if (!sources_->on_demand) {
    zones_ = std::make_unique<ZonePublisher>(
        ZonePublisher::Sources{.catalog = sources_->catalog,
                               .remote = sources_->remote.published(),
                               .clock = sources_->clock,
                               .listening = options.addresses,
                               .sees_everything =
                                   [visible, whole = sources_->whole.catalog] {
                                     return visible == nullptr ||
                                            visible->source().catalog == whole;
                                   },
                               .visible = visible},
        config.data_dir);
    zones_->Set(loaded.config.zone, answers);
  }
  SetAnswerConfig(std::make_shared<const dns::AnswerConfig>(std::move(answers)));
  taps_ = std::make_unique<QueryTaps>(options.threads);
  RETURN_IF_ERROR(OpenTaps(config.dns));
  const bool has_own_thread = options.threads > 1 && answer_config()->recursion_available;
  resolver_ =
      std::make_unique<dns::SharedResolver>(network.resolver, options.threads, has_own_thread);
  unresolved_hosts_ =
      std::make_unique<UnresolvedHosts>(sources_->catalog, [this] { return answer_config(); });
  if (!config.dns.xdp.interfaces.empty()) xdp_ = dns::XdpFrontEnd::Create(config.dns.xdp);
  return absl::OkStatus();
}

absl::Status DnsListener::OpenTaps(DnsConfig config) {
  absl::StatusOr<QueryTaps::Prepared> taps = taps_->Prepare(config);
  const bool is_full = absl::IsResourceExhausted(taps.status());
  ReportFault(FaultKind::kQueryLogOff, is_full ? taps.status() : absl::OkStatus());
  if (is_full) {
    config.query_log.file.clear();
    taps = taps_->Prepare(config);
  }
  RETURN_IF_ERROR(taps.status());
  taps_->Change(*std::move(taps), config, [] {});  // There are no workers yet.
  return absl::OkStatus();
}

absl::Status DnsListener::Serve(const Config& config) {
  if (sources_ == nullptr) return absl::OkStatus();
  HandedSockets sockets = std::move(sockets_);
  dns::ServerOptions options = MakeServerOptions(config);
  options.handed = &sockets;
  certificates_ = options.encryption.certificates;
  // Read now, so that there is a pair to fall back on, and a reload knows what to check.
  for (const SocketAddress& address : options.addresses) {
    const Transport transport = options.encryption.StreamTransportAt(address.port);
    if (!dns::IsEncrypted(transport)) continue;
    RETURN_IF_ERROR(certificates_->ContextFor(options.encryption.RoleFor(transport)).status());
  }
  if (has_predecessor_) WaitForCatalog();
  // A change of the source waits until the threads are there to take it.
  const auto starting = std::make_shared<Mutex>();
  const auto take = [this, starting](const VisibleCatalog::Source& next) {
    const MutexLock started(*starting);
    if (server_ == nullptr) return;
    if (kernel_cache_ != nullptr) kernel_cache_->SetCatalog(KernelCatalogOf(next));
    ChangeWorkers([&next](dns::WorkerSettings& settings) {
      settings.catalog = next.catalog;
      settings.freshness = next.freshness;
      settings.rights = next.rights;
    });
  };
  if (sources_->visible != nullptr) source_ = sources_->visible->OnSource(take);
  MutexLock lock(*starting);
  const VisibleCatalog::Source source = ShownSource();
  serves_since_ = MonotonicTime::Now();
  ASSIGN_OR_RETURN(server_, dns::Server::Start(options, [&](Loop& loop, int thread) {
                     return MakeWorker(config, source, loop, thread);
                   }));
  if (predecessor_) std::exchange(predecessor_, std::nullopt)->Dismiss();
  has_predecessor_ = false;
  observer_ = FindObserver(config);
  if (!config.dns.kernel_cache.interfaces.empty()) {
    kernel_cache_ =
        dns::KernelCache::Start(config.dns.kernel_cache, {.server = *server_,
                                                          .resolver = *resolver_,
                                                          .clock = sources_->clock,
                                                          .counts_names = config.ui.count_names,
                                                          .catalog = KernelCatalogOf(source),
                                                          .config = {answer_config(), observer_}});
  }
  // Other loops may be waiting for a change of the source, and the next steps wait for loops.
  lock.Unlock();
  shown_cache_ = cache_.Serve(*server_, *resolver_, kernel_cache_.get());
  FollowNetwork();
  if (xdp_ == nullptr) return absl::OkStatus();
  xdp_->Start(*server_, [this, options = config.dns.kernel_cache](const std::string& name) {
    if (!options.Includes(name)) return dns::XdpCache();
    return dns::XdpCache{.maps = kernel_cache_->maps(),
                         .report = [&cache = *kernel_cache_, name](const dns::XdpProblem& problem) {
                           cache.SetXdpProblem(name, problem);
                         }};
  });
  return absl::OkStatus();
}

void DnsListener::AnswerHeldQueries(MonotonicTime held_before) {
  if (server_ == nullptr || held_before < serves_since_) return;
  server_->ForEachThread([held_before](dns::ThreadHandler& handler, int) {
    WorkerOf(handler).pending().AnswerHeld(held_before);
  });
}

void DnsListener::StopHoldingQueries() {
  if (server_ == nullptr) return;
  ChangeWorkers([](dns::WorkerSettings& settings) { settings.is_starting = false; });
  AnswerHeldQueries(MonotonicTime::InfiniteFuture());
}

dns::KernelCatalog DnsListener::KernelCatalogOf(const VisibleCatalog::Source& source) const {
  return {
      .catalog = source.catalog, .freshness = source.freshness, .is_whole = !sources_->on_demand};
}

void DnsListener::UseAnswerConfig(const std::shared_ptr<const dns::AnswerConfig>& answers) {
  SetAnswerConfig(answers);
  if (kernel_cache_ != nullptr) kernel_cache_->SetConfig({answers, observer_});
  ChangeWorkers([&answers](dns::WorkerSettings& settings) { settings.config = answers; });
}

void DnsListener::ChangeWorkers(const std::function<void(dns::WorkerSettings&)>& change) {
  server_->ForEachThread(
      [&](dns::ThreadHandler& handler, int) { WorkerOf(handler).Change(change); });
}

void DnsListener::SetSigningKeys(std::shared_ptr<const dns::SigningKeys> keys) {
  if (sources_ == nullptr) return;
  const auto answers = std::make_shared<dns::AnswerConfig>(*answer_config());
  answers->dnssec = std::move(keys);
  server_ == nullptr ? SetAnswerConfig(answers) : UseAnswerConfig(answers);
}

void DnsListener::FollowNetwork() {
  network_->Follow(
      {.set_resolver =
           [this](const dns::ResolverOptions& options) {
             resolver_changes_.Post([this, options] { resolver_->Reconfigure(options); });
           },
       .set_may_recurse =
           [this](const std::vector<Cidr>& networks) {
             const auto answers = std::make_shared<dns::AnswerConfig>(*answer_config());
             answers->may_recurse = networks;
             UseAnswerConfig(answers);
           },
       .listen = [this](const SocketAddress& address) { return server_->AddAddress(address); }});
}

VisibleCatalog::Source DnsListener::ShownSource() const {
  return sources_->visible == nullptr ? sources_->whole : sources_->visible->source();
}

void DnsListener::WaitForCatalog() const {
  const MonotonicTime began = MonotonicTime::Now();
  const auto has_stand_in = [this] { return predecessor_ && predecessor_->is_serving(); };
  // A stored part cannot deny a name until it has caught up, but the stand-in can.
  while (ShownSource().freshness->load() != registry::Freshness::kFresh ||
         (sources_->remote.is_catching_up() && has_stand_in())) {
    // The stand-in's answers are better than those of a catalog that is still being loaded.
    const registry::Freshness whole = sources_->whole.freshness->load();
    const bool is_loading =
        whole == registry::Freshness::kAbsent || whole == registry::Freshness::kCatchingUp;
    const bool has_time = is_loading && has_stand_in();
    if (MonotonicTime::Now() - began >= (has_time ? kStandInWaitMax : kQuestionsWaitMax)) return;
    absl::SleepFor(kLookEvery);
  }
}

void DnsListener::Stop() {
  shown_cache_.End();
  unresolved_hosts_.reset();
  network_.reset();
  resolver_changes_.Stop();
  xdp_.reset();
  const absl::Duration stand_in_time =
      has_room_for_stand_in_
          ? DnsStandIn::TimeAllowed(hand_over_->config, ShownSource().freshness->load(),
                                    sources_->catalog.last_contact())
          : absl::ZeroDuration();
  const bool can_stand_in = stand_in_time > absl::ZeroDuration();
  if (hand_over_ && !can_stand_in) {
    PHAROS_LOG(kWarn, "agent.dns", "DNS queries wait for the restart: %s",
               has_room_for_stand_in_ ? "there is no usable catalog, or too little memory"
                                      : "the task limit is too low for a second process");
    server_->Drain(DrainLimit(hand_over_->config));
  }
  source_.End();
  kernel_cache_.reset();
  if (!can_stand_in) return Close();
  stand_in_.emplace(*hand_over_, stand_in_time);
  zones_.reset();
}

void DnsListener::Close() {
  server_.reset();
  zones_.reset();
  resolver_.reset();
  taps_.reset();
}

void DnsListener::HandOver(HandedSockets& sockets, const Config& config) {
  if (server_ == nullptr) return;
  server_->HandOver(sockets);
  has_room_for_stand_in_ = StandIn::HasRoomFor(server_->loops().size() + kOtherStandInThreads);
  hand_over_.emplace(DnsStandIn::Parts{.server = *server_,
                                       .resolver = *resolver_,
                                       .config = config.dns,
                                       .remote = sources_->remote.published(),
                                       .on_demand = sources_->on_demand,
                                       .sockets = sockets});
}

void DnsListener::FinishHandOver() {
  if (!stand_in_) return;
  if (stand_in_->Fork()) {
    std::ignore = server_.release();
    std::ignore = resolver_.release();
  } else {
    server_->Drain(DrainLimit(hand_over_->config));
  }
  Close();
}

std::vector<dns::SampledName> DnsListener::EndInterval() {
  if (server_ == nullptr) return {};
  std::vector<dns::SampledName> names;
  if (kernel_cache_ != nullptr) names = kernel_cache_->TakeNames();
  server_->ForEachThread([&names](dns::ThreadHandler& handler, int) {
    const std::vector<dns::SampledName> sampled = dns::WorkerOf(handler).EndInterval();
    names.insert(names.end(), sampled.begin(), sampled.end());
  });
  return names;
}

std::unique_ptr<dns::Worker> DnsListener::MakeWorker(const Config& config,
                                                     const VisibleCatalog::Source& source,
                                                     Loop& loop, int thread) {
  auto worker = std::make_unique<dns::Worker>(
      dns::WorkerSettings{.catalog = source.catalog,
                          .config = answer_config(),
                          .freshness = source.freshness,
                          .rights = source.rights,
                          .remote = MakeRemoteSource(loop),
                          .options = MakeWorkerOptions(config),
                          .counts_names = config.ui.count_names,
                          .is_starting = !has_predecessor_},
      std::make_unique<dns::ResolverClient>(*resolver_, loop), sources_->clock, SecureRandomU64());
  worker->pending().DeferSigningOn(loop.uv());
  worker->SetObservers(taps_->MakeObservers(thread));
  return worker;
}

dns::RemoteSource DnsListener::MakeRemoteSource(Loop& loop) {
  auto mailbox = std::make_shared<LoopMailbox>(loop);
  cluster::PartCache& remote = sources_->remote;
  return {
      .published = &remote.published(),
      .own = sources_->on_demand,
      .want =
          [&remote, mailbox](const dns::NeededPart& part, std::function<void(bool there)> done) {
            remote.Want(part.datacenter, part.part,
                        [mailbox, done = std::move(done)](const absl::Status& status) {
                          LoopMailbox::Post(mailbox, [done, there = status.ok()] { done(there); });
                        });
          },
      .mailbox = mailbox};
}

dns::AnswerConfig DnsListener::Complete(dns::AnswerConfig answers) const {
  answers.cookies.seed = cookie_seed_;
  answers.round_trips = sources_->round_trips;
  return answers;
}

absl::StatusOr<std::function<void()>> DnsListener::Prepare(const LoadedConfig& next) {
  auto prepared = std::make_shared<Prepared>();
  const Config& config = next.config;
  ASSIGN_OR_RETURN(prepared->answers, MakeAnswerConfig(config));
  const dns::ServerOptions options = MakeServerOptions(config);
  RETURN_IF_ERROR(CheckUpstreams(MakeResolverOptions(config), options.addresses, LocalAddresses()));
  prepared->zone = next.config.zone;
  if (server_ == nullptr) {
    return std::function<void()>([this, prepared] { wants_zone_ = prepared->zone.enabled(); });
  }
  ASSIGN_OR_RETURN(prepared->taps, taps_->Prepare(config.dns));
  prepared->answers = Complete(std::move(prepared->answers));
  prepared->config = config;
  prepared->worker = MakeWorkerOptions(config);
  // While the recursors that are in use may still help to resolve them.
  network_->LookUpRecursors(config);
  return std::function<void()>([this, prepared] {
    network_->Configure(prepared->config,
                        [&](const DnsNetwork::Settings& network) { Take(*prepared, network); });
    unresolved_hosts_->ExamineAll();
  });
}

void DnsListener::Take(Prepared& prepared, const DnsNetwork::Settings& network) {
  prepared.answers.may_recurse = network.may_recurse;
  wants_zone_ = prepared.zone.enabled();
  if (zones_ != nullptr) zones_->Set(prepared.zone, prepared.answers);
  // First, as what it forgets must not be given again.
  resolver_changes_.PostAndWait([&] { resolver_->Reconfigure(network.resolver); });
  // On the control loop, so that the signing keys cannot change meanwhile.
  sources_->network.loop().PostAndWait([&] {
    prepared.answers.dnssec = answer_config()->dnssec;
    observer_ = FindObserver(prepared.config);
    UseAnswerConfig(std::make_shared<const dns::AnswerConfig>(std::move(prepared.answers)));
  });
  ChangeWorkers([&](dns::WorkerSettings& settings) { settings.options = prepared.worker; });
  server_->SetTrustedProxies(prepared.config.dns.trusted_proxies);
  taps_->Change(std::move(prepared.taps), prepared.config.dns, [this] {
    server_->ForEachThread([this](dns::ThreadHandler& handler, int thread) {
      WorkerOf(handler).SetObservers(taps_->MakeObservers(thread));
    });
  });
  ReportFault(FaultKind::kQueryLogOff, absl::OkStatus());
}

std::shared_ptr<const dns::AnswerConfig> DnsListener::answer_config() const {
  const MutexLock lock(mutex_);
  return answer_config_;
}

std::vector<dns::ZoneProblem> DnsListener::ZoneProblems() const {
  if (zones_ != nullptr) return zones_->figures().problems;
  if (!wants_zone_) return {};
  return {NoZone(sources_ == nullptr ? "ports.dns is off"
                                     : "an on-demand agent has only parts of the catalog")};
}

void DnsListener::SetAnswerConfig(std::shared_ptr<const dns::AnswerConfig> config) {
  const MutexLock lock(mutex_);
  answer_config_ = std::move(config);
}

std::vector<SocketAddress> DnsListener::addresses(Transport transport) const {
  return server_ == nullptr ? std::vector<SocketAddress>() : server_->addresses(transport);
}

void DnsListener::WaitForThreads() {
  if (server_ != nullptr) server_->ForEachThread([](dns::ThreadHandler&, int) {});
}

}  // namespace pharos::agent
