#include "agent/local/local_agent.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <future>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "agent/local/alias.h"
#include "agent/local/leases/tcp_port_tester.h"
#include "agent/local/state/check_ids.h"
#include "agent/local/state/registration.h"
#include "agent/local/stored_registrations.h"
#include "base/check.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/machine/descriptors.h"
#include "base/random.h"
#include "base/storage/store_later.h"
#include "base/text/utf8.h"
#include "cluster/raft/state/state_full.h"
#include "config/sidecar.h"
#include "registry/make_records.h"
#include "registry/records/records.h"
#include "registry/snapshot/server_service.h"
#include "rpc/requests/validate.h"

namespace pharos::agent {
namespace {

// Until the catalog is told what it could not be told at the start.
constexpr absl::Duration kRetry = absl::Seconds(1);
constexpr absl::Duration kReadRetry = absl::Seconds(2);
constexpr absl::Duration kReapInterval = absl::Seconds(30);
// Output of this size is stored whole, whatever check_output_max_size says.
constexpr size_t kHeldOutputBytes = 4096;
// Without a leader, a report of health waits only to take effect at this agent.
constexpr absl::Duration kReportWaitWithoutLeader = absl::Milliseconds(250);

// The first command of a node: that it is there and alive, before anything is known of it.
catalog::v1::Command Announce(const catalog::v1::Register& node) {
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change = node;
  change.mutable_node()->clear_tagged_addresses();
  change.mutable_node()->clear_meta();
  change.set_skip_node_update(node.node().id().empty());
  return command;
}

bool IsKnown(cluster::CatalogAccess& catalog, const std::string& node) {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  return snapshot->FindNode(registry::LowerCase(node)) != nullptr;
}

// Whether the start may wait for a write. A write completes only once this agent has caught up,
// and DNS must not wait for that.
bool CanWriteAtStart(const cluster::CatalogAccess& catalog) {
  return catalog.is_leader() || (catalog.has_leader() && catalog.freshness().was_current());
}

RunnerOptions MakeRunnerOptions(const Config& config) {
  RunnerOptions options;
  options.output_octets_max = static_cast<size_t>(config.checks_config.output_octets_max);
  if (config.checks_config.agent_tls) options.tls = config.tls;
  // Each run takes a descriptor or two, and checks that hang must leave room for the others.
  const auto descriptors = static_cast<size_t>(DescriptorLimit());
  options.network_runs_max = std::clamp<size_t>(descriptors / 8, options.network_runs_max, 8192);
  options.process_runs_max = std::clamp<size_t>(descriptors / 64, options.process_runs_max, 512);
  options.seed = SecureRandomU64();
  // As Docker's own programs are told where the daemon is.
  const char* const docker_host = std::getenv("DOCKER_HOST");
  if (docker_host != nullptr && *docker_host != '\0') {
    options.docker_socket = std::string(absl::StripPrefix(docker_host, "unix://"));
  }
  return options;
}

absl::Status HeldCheck(const std::string& id) {
  return absl::AlreadyExistsError(
      absl::StrFormat("check \"%s\" belongs to an instance held by a gRPC client (Hold); only that "
                      "client can change it",
                      id));
}

absl::Status NotStored(const std::string& what, const absl::Status& why) {
  return absl::InternalError(absl::StrFormat(
      "The change to %s is in effect but not stored, so a restart would undo it. %s: %s", what,
      absl::IsAborted(why) ? "Repeat it later" : "The agent keeps trying to write to data_dir",
      why.message()));
}

std::string ServiceText(const std::string& id) { return absl::StrFormat("service \"%s\"", id); }

std::string CheckText(const std::string& id) { return absl::StrFormat("check \"%s\"", id); }

// What the catalog does not take now is tried again, and no reason not to run.
void LogNotTaken(const absl::Status& status) {
  if (status.ok() || absl::IsUnavailable(status) || absl::IsUnknown(status)) return;
  PHAROS_LOG(kError, "agent", "Cannot register this node in the catalog, retrying: %s",
             std::string(status.message()));
}

}  // namespace

absl::StatusOr<std::unique_ptr<LocalAgent>> LocalAgent::Start(
    Loop& loop, const Config& config, const std::string& node_id, cluster::CatalogAccess& catalog,
    const Clock& clock, const acl::AccessControl* access, bool goes_on,
    cluster::PartCache* on_demand) {
  std::unique_ptr<LocalAgent> agent(new LocalAgent(loop, config, node_id, catalog, clock, access));
  if (on_demand != nullptr) {
    agent->aliased_nodes_.emplace(*on_demand, registry::LowerCase(config.datacenter),
                                  [&agent = *agent, mailbox = agent->mailbox_] {
                                    LoopMailbox::Post(
                                        mailbox, [&agent] { agent.runner_->AliasesChanged(); });
                                  });
  }
  // Otherwise the sync does it later.
  if (CanWriteAtStart(catalog) && !IsKnown(catalog, config.node_name)) {
    const auto announced = std::make_shared<std::promise<void>>();
    const std::future<void> written = announced->get_future();
    catalog.Propose(Announce(agent->node_), agent->tokens_.MakeAuthor(),
                    [announced](const absl::StatusOr<uint64_t>& outcome) {
                      LogNotTaken(outcome.status());
                      announced->set_value();
                    });
    written.wait();
  }
  agent->loop_.PostAndWait([&] { agent->Open(goes_on); });
  agent->Reload(config);
  agent->loop_.PostAndWait([&] {
    agent->registry_->SetEarlierChecks(nullptr);
    agent->ReadStoreLater();
  });
  // It may have missed something while this agent was cut off.
  agent->caught_up_ = catalog.OnCaughtUp([&agent = *agent] {
    LoopMailbox::Post(agent.mailbox_, [&agent] { agent.sync_->OnCaughtUp(); });
  });
  return agent;
}

LocalAgent::LocalAgent(Loop& loop, const Config& config, const std::string& node_id,
                       cluster::CatalogAccess& catalog, const Clock& clock,
                       const acl::AccessControl* access)
    : catalog_(catalog),
      clock_(clock),
      access_(access),
      remote_scripts_(config.enable_script_checks),
      node_id_(node_id),
      node_(MakeNodeRegistration(config, node_id)),
      runner_options_(MakeRunnerOptions(config)),
      store_(config.data_dir),
      tokens_(access, state_, config.server || config.dev_mode),
      loop_(loop),
      mailbox_(std::make_shared<LoopMailbox>(loop_)) {}

LocalAgent::~LocalAgent() { Stop(); }

void LocalAgent::Stop() {
  if (std::exchange(stopped_, true)) return;
  caught_up_.End();
  subscription_.End();
  loop_.PostAndWait([this] { Close(); });
  FlushWritesAtStop();
}

void LocalAgent::Open(bool goes_on) {
  state_.is_complete = !store_.has_unread();
  read_timer_ = std::make_unique<LoopTimer>(loop_.uv());
  reports_ = std::make_unique<CheckReports>(
      loop_, clock_, state_, [this] { sync_->Wake(); },
      [this] {
        return CountAgents(*Published<registry::Snapshot>::ReadGuard(catalog_.published()));
      });
  runner_ = std::make_unique<CheckRunner>(
      loop_, clock_, runner_options_,
      [this](CheckReport report) {
        registry_->ForgetCarriedResult(report.id);
        if (report.has_answered) registry_->StoreAnswered(report.id);
        reports_->OnReport(std::move(report));
      },
      [this](const CheckDefinition& definition) { return ReadAlias(definition); });
  registry_ = std::make_unique<LocalRegistry>(LocalRegistry::Parts{
      .state = state_,
      .store = store_,
      .maintenance = maintenance_,
      .runner = *runner_,
      .clock = clock_,
      .on_service = [this](const std::string& id) { OnServiceChanged(id); },
      .on_taken_from_lease = [this](const std::string& id) { leases_->OnTaken(id); },
      .find_checked = [this](const std::string& name) { return leases_->FindChecked(name); }});
  using enum LocalRegistry::Earlier;
  const auto earlier = catalog_.freshness().was_current() ? kCurrent : kUnconfirmed;
  registry_->SetEarlierChecks([this](const std::string& id) { return FindInCatalog(id); },
                              goes_on ? kAdopted : earlier);
  sync_ = std::make_unique<CatalogSync>(
      CatalogSync::Parts{.loop = loop_,
                         .catalog = catalog_,
                         .clock = clock_,
                         .node = node_,
                         .state = state_,
                         .tokens = tokens_,
                         .adopt = [this](const registry::Service& there) { AdoptTags(there); }},
      mailbox_);
  reap_timer_ = std::make_unique<LoopTimer>(loop_.uv());
  reap_timer_->Every(kReapInterval, [this] {
    DeregisterLongCritical();
    maintenance_.ForgetOld();
    if (aliased_nodes_) aliased_nodes_->DropUnused(state_);
  });
  OpenLeases();
  const auto node_reasons = maintenance_.Load();
  maintenance_.Resume("");
  for (ServiceDefinition& service : LoadStoredServices(store_, remote_scripts_)) {
    registry_->AddService(std::move(service), Source::kApi);
  }
  state_.changed.clear();  // The first comparison finds what the catalog lacks of it.
  leases_->Restore(node_reasons);
  subscription_ = catalog_.Subscribe([this, name = registry::LowerCase(node_name())](
                                         const registry::Changes& changes) {
    if (changes.replaced ||
        std::ranges::count(changes.service_names, registry::kServerService) > 0) {
      LoopMailbox::Post(mailbox_, [this, replaced = changes.replaced] {
        const bool is_misnamed = NameServerService(
            *Published<registry::Snapshot>::ReadGuard(catalog_.published()), node_);
        if (replaced || is_misnamed) sync_->SyncIn(absl::ZeroDuration());
      });
    }
    // What access control has kept out, it may let in now.
    if (changes.acl || std::ranges::find(changes.node_names, name) != changes.node_names.end()) {
      LoopMailbox::Post(mailbox_, [this] { sync_->Wake(); });
    }
    if (!registry_->has_alias_checks() || !(changes.checks || changes.services || changes.nodes))
      return;
    LoopMailbox::Post(mailbox_, [this] { runner_->AliasesChanged(); });
  });
}

void LocalAgent::OpenLeases() {
  lease_timer_ = std::make_unique<LoopTimer>(loop_.uv());
  const auto set_timer = [this](absl::Duration delay) {
    lease_timer_->Once(std::max(delay, absl::ZeroDuration()), [this] { leases_->OnTimer(); });
  };
  leases_ = std::make_unique<Leases>(
      Leases::Parts{.state = state_,
                    .store = store_,
                    .maintenance = maintenance_,
                    .clock = clock_,
                    .node_address = node().address(),
                    .catalog_index = std::bind_front(&LocalAgent::catalog_index, this),
                    .change = std::bind_front(&LocalAgent::ChangeHeld, this),
                    .publish = std::bind_front(&LocalAgent::PublishHeld, this),
                    .report_health = std::bind_front(&LocalAgent::ReportHeld, this),
                    .set_timer = set_timer},
      SecureRandomU64());
  port_tester_ = std::make_unique<TcpPortTester>(loop_);
  addresses_ = std::make_unique<AddressChooser>(*leases_, *port_tester_);
}

void LocalAgent::Close() {
  mailbox_->Close();
  sync_.reset();
  if (leases_ != nullptr) leases_->Flush();
  port_tester_.reset();
  addresses_.reset();
  lease_timer_.reset();
  leases_.reset();
  registry_.reset();
  runner_.reset();
  aliased_nodes_.reset();
  reports_.reset();
  reap_timer_.reset();
  read_timer_.reset();
}

void LocalAgent::SyncSoon() {
  LoopMailbox::Post(mailbox_, [this] {
    if (sync_ != nullptr) sync_->SyncIn(absl::ZeroDuration());
  });
}

void LocalAgent::Leave() {
  loop_.PostAndWait([this] { sync_->Leave(); });
}

Subscription LocalAgent::Every(absl::Duration interval, std::function<void()> tick) {
  auto timer = std::make_shared<std::unique_ptr<LoopTimer>>();
  loop_.PostAndWait([&] {
    tick();
    *timer = std::make_unique<LoopTimer>(loop_.uv());
    (*timer)->Every(interval, std::move(tick));
  });
  return Subscription([this, timer] { loop_.PostAndWait([&] { timer->reset(); }); });
}

void LocalAgent::Reload(const Config& config) {
  const auto finished = std::make_shared<std::promise<void>>();
  const std::future<void> written = finished->get_future();
  loop_.PostAndWait([&] {
    const catalog::v1::Node before = node_.node();
    node_ = MakeNodeRegistration(config, node_id_);
    if (!SameContent(*registry::MakeNode(before, ""), *registry::MakeNode(node_.node(), ""))) {
      state_.changed.insert(RecordKey::Node());
    }
    reports_->Configure(config.checks_config);
    runner_->SetTlsFiles(MakeRunnerOptions(config).tls);
    registry_->TakeDefinitions(config);
    using Catalog = Published<registry::Snapshot>;
    const Catalog::Pin snapshot{Catalog::ReadGuard(catalog_.published())};
    NameServerService(*snapshot, node_);
    const registry::NodeEntry* const entry = FindOwnNode(*snapshot, node_);
    // Tags that may be overridden do not return to those of the files.
    for (const ServiceDefinition& service : config.services) {
      if (const registry::Service* const there = acl::FindService(entry, service.id))
        AdoptTags(*there);
    }
    // Once the services of the files are there, too.
    const bool is_starting = !std::exchange(has_kept_checks_, true);
    if (is_starting) RestoreChecks(entry);
    sync_->Start();
    if (!(is_starting ? CanWriteAtStart(catalog_) : catalog_.has_leader())) {
      sync_->SyncIn(kRetry);
      return finished->set_value();
    }
    sync_->Sync([finished](const absl::Status&) { finished->set_value(); });
  });
  written.wait();
}

void LocalAgent::RestoreChecks(const registry::NodeEntry* entry) {
  for (const CheckDefinition& check : LoadStoredChecks(store_, state_, entry, remote_scripts_)) {
    registry_->AddCheck(check, Source::kApi);
  }
  maintenance_.ResumeAll();
  state_.changed.clear();
  // The catalog on disk lacks what changed while no leader was reached. Without a leader the first
  // comparison is a second away, so maintenance is corrected ahead of it.
  if (entry != nullptr) state_.changed = FindWrongMaintenance(*entry, state_);
}

void LocalAgent::ReadStoreLater() {
  if (!store_.has_unread()) return;
  read_timer_->Once(kReadRetry, [this] {
    const auto texts = std::make_shared<Store::Texts>();
    const auto take = [this, texts](const absl::Status& read) {
      if (read.ok() && store_.AddRead(*texts)) RestoreLate();
      state_.is_complete = !store_.has_unread();
      if (state_.is_complete) sync_->SyncIn(absl::ZeroDuration());
      ReadStoreLater();
    };
    ReadLater(
        store_.Path(Kept::kService, ""), [texts, read = store_.UnreadReader()] { *texts = read(); },
        [mailbox = mailbox_, take](const absl::Status& read) {
          LoopMailbox::Post(mailbox, [take, read] { take(read); });
        });
  });
}

void LocalAgent::RestoreLate() {
  // Until a check has run, it keeps its status in the catalog.
  registry_->SetEarlierChecks([this](const std::string& id) { return FindInCatalog(id); },
                              LocalRegistry::Earlier::kAdopted);
  const auto node_reasons = maintenance_.Load();
  maintenance_.Resume("");
  for (ServiceDefinition& service : LoadStoredServices(store_, remote_scripts_)) {
    if (state_.FindService(service.id) != nullptr) continue;
    // First, because a service that is added now would count as new, and lose its maintenance.
    maintenance_.OnServiceAdded(service.id);
    maintenance_.Resume(service.id);
    registry_->AddService(std::move(service), Source::kApi);
  }
  leases_->Restore(node_reasons);
  const Published<registry::Snapshot>::Pin snapshot{
      Published<registry::Snapshot>::ReadGuard(catalog_.published())};
  for (const CheckDefinition& check :
       LoadStoredChecks(store_, state_, FindOwnNode(*snapshot, node_), remote_scripts_)) {
    registry_->AddCheck(check, Source::kApi);
  }
  maintenance_.ResumeAll();
  registry_->SetEarlierChecks(nullptr);
  sync_->Wake();
}

absl::Status LocalAgent::Unknown(const std::string& message) const {
  if (state_.is_complete) return absl::NotFoundError(message);
  return absl::UnavailableError(
      absl::StrFormat("%s, so this agent cannot tell whether it has that ID",
                      Fault(FaultKind::kRegistrationsUnread).title()));
}

std::optional<registry::HealthCheck> LocalAgent::FindInCatalog(const std::string& check_id) const {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  const registry::NodeEntry* const node = snapshot->FindNode(registry::LowerCase(node_name()));
  if (node == nullptr) return std::nullopt;
  const auto* const known = node->FindCheck(check_id);
  if (known == nullptr || (*known)->id != check_id) return std::nullopt;
  return **known;
}

LocalAgent::Done LocalAgent::AfterStoring(std::string what, Done done) {
  CHECK(loop_.IsOwner());
  return [mailbox = mailbox_, writes = store_.TakeWrites(), what = std::move(what),
          done = std::move(done)](const absl::Status& status) {
    const auto respond = [writes, what, done, status] {
      const absl::Status stored = writes->Result().value_or(absl::OkStatus());
      done(status.ok() && !stored.ok() ? NotStored(what, stored) : status);
    };
    if (writes->Result([mailbox, respond] { LoopMailbox::Post(mailbox, respond); })) respond();
  };
}

template <typename Result>
std::function<void(Result)> LocalAgent::AfterTrying(absl::Duration limit,
                                                    std::function<void(Result)> done) {
  return [this, writes = store_.TakeWrites(), until = MonotonicTime::Now() + limit,
          done = std::move(done)](const std::decay_t<Result>& result) {
    if (writes->Result()) return done(result);
    const TimedWaits::Id wait =
        sync_->waits().Add(until - MonotonicTime::Now(), [done, result] { done(result); });
    const auto end = [this, wait] { sync_->waits().End(wait); };
    if (writes->Result([mailbox = mailbox_, end] { LoopMailbox::Post(mailbox, end); })) end();
  };
}

void LocalAgent::RegisterService(ServiceDefinition definition, std::string_view body,
                                 bool replace_checks, Done done) {
  if (sync_->leaving()) return done(Leaving());
  const std::string id = definition.id;
  if (const absl::Status free = leases_->CheckFree(id); !free.ok()) return done(free);
  if (const absl::Status valid = TakeCheckIds(state_, node_.node(), definition); !valid.ok())
    return done(valid);
  const std::vector<std::string> replaced = registry_->ReplacedChecks(definition, replace_checks);
  store_.BeginRequest();
  StoreService(store_, state_, definition, body, replaced);
  for (const std::string& check : replaced) registry_->RemoveCheck(check);
  const bool is_new = state_.FindService(id) == nullptr;
  registry_->AddService(std::move(definition), Source::kApi);
  // Also if it is as before: the response says that the catalog has it.
  state_.changed.insert(RecordKey::Service(id));
  const auto acknowledge =
      [this, id, is_new,
       done = AfterStoring(ServiceText(id), std::move(done))](const absl::Status& status) {
        if (is_new && cluster::IsStateFull(status))
          DeregisterService(id, [](const absl::Status&) {});
        if (!status.ok()) return done(status);
        sync_->WhenResolvable(id, [done] { done(absl::OkStatus()); });
      };
  sync_->Push(acknowledge);
}

void LocalAgent::DeregisterService(const std::string& id, Done done) {
  if (sync_->leaving()) return done(Leaving());
  if (const absl::Status free = leases_->CheckFree(id); !free.ok()) return done(free);
  const LocalService* const service = state_.FindService(id);
  if (service == nullptr) {
    return done(Unknown(absl::StrFormat(
        "Unknown service ID \"%s\". Ensure that the service ID is passed, not the service name.",
        id)));
  }
  // Its sidecar goes with it.
  const std::string sidecar_id = SidecarName(id);
  const LocalService* const sidecar = state_.FindService(sidecar_id);
  if (sidecar != nullptr && sidecar->definition.is_sidecar) {
    DeregisterService(sidecar_id, [](const absl::Status&) {});
  }
  store_.BeginRequest();
  registry_->TakeFromLease(id);
  registry_->RemoveService(id);
  sync_->Push(AfterStoring(ServiceText(id), std::move(done)));
}

bool LocalAgent::IsOfLease(const std::string& check_id) const {
  const auto found = state_.checks.find(check_id);
  return found != state_.checks.end() && found->second.source == Source::kLease;
}

void LocalAgent::RegisterCheck(const CheckDefinition& definition, std::string_view body,
                               Done done) {
  if (sync_->leaving()) return done(Leaving());
  const std::string id = definition.id;
  if (!definition.service_id.empty() && state_.FindService(definition.service_id) == nullptr) {
    return done(absl::NotFoundError(
        absl::StrFormat("ServiceID \"%s\" does not exist", definition.service_id)));
  }
  if (IsOfLease(id)) return done(HeldCheck(id));
  absl::Status valid = ValidateId("CheckID", id);
  valid.Update(ValidateCheck(node_.node(), definition));
  valid.Update(CheckOwner(state_, definition));
  if (!valid.ok()) return done(valid);
  store_.BeginRequest();
  store_.Put(Kept::kCheck, id, body);
  const bool is_new = state_.FindCheckLike(id) == nullptr;
  registry_->AddCheck(definition, Source::kApi);
  state_.changed.insert(RecordKey::Check(id));
  sync_->Push([this, id, is_new,
               done = AfterStoring(CheckText(id), std::move(done))](const absl::Status& status) {
    if (is_new && cluster::IsStateFull(status)) DeregisterCheck(id, [](const absl::Status&) {});
    done(status);
  });
}

void LocalAgent::DeregisterCheck(const std::string& id, Done done) {
  if (sync_->leaving()) return done(Leaving());
  const auto found = state_.checks.find(id);
  if (found == state_.checks.end()) {
    return done(Unknown(absl::StrFormat(
        "Unknown check ID \"%s\". Ensure that the check ID is passed, not the check name.", id)));
  }
  if (IsOfLease(id)) return done(HeldCheck(id));
  if (found->second.type == "maintenance")
    return SetMaintenance(std::string(found->second.definition.service_id), false, "",
                          std::move(done));
  store_.BeginRequest();
  StoreServiceWithout(store_, state_, found->second);
  registry_->RemoveCheck(id);
  sync_->Push(AfterStoring(CheckText(id), std::move(done)));
}

void LocalAgent::UpdateTtl(const std::string& id, registry::Health status, std::string output,
                           Done done) {
  const auto before = state_.checks.find(id);
  const bool is_news = before != state_.checks.end() && before->second.status != status;
  // The report that follows from it pushes a change of status.
  if (const absl::Status updated = runner_->UpdateTtl(id, status, std::move(output));
      !updated.ok()) {
    return done(updated);
  }
  const LocalCheck& check = state_.checks[id];
  store_.PutTtl(id, {.status = check.status,
                     .output = check.output,
                     .deadline = clock_.ToDate(
                         runner_->TtlDeadline(id).value_or(MonotonicTime::InfinitePast()))});
  done = AfterTrying(check.definition.ttl / 4, std::move(done));
  if (!is_news) return done(absl::OkStatus());
  const TimedWaits::Id wait = sync_->waits().Add(
      ReportWait(check.definition.ttl), [done = std::move(done)] { done(absl::OkStatus()); });
  sync_->Push([this, wait](const absl::Status&) { sync_->waits().End(wait); });
}

absl::Duration LocalAgent::ReportWait(absl::Duration ttl) const {
  return catalog_.has_leader() ? ttl / 4 : std::min(ttl / 4, kReportWaitWithoutLeader);
}

std::string LocalAgent::LimitHeldOutput(std::string_view output) const {
  return ToUtf8(output, std::max(runner_options_.output_octets_max, kHeldOutputBytes));
}

void LocalAgent::ReportHeld(HeldInstance held, Indexed done) {
  const LocalCheck* const check = state_.FindCheckLike(LeaseCheckId(held.service.id));
  if (check != nullptr && check->status == held.health && check->output == held.output) {
    return done(catalog_index());
  }
  // The holder's next request is not read before this one is answered.
  const TimedWaits::Id wait =
      sync_->waits().Add(ReportWait(absl::Milliseconds(rpc::kLeaseTtlDefaultMs)),
                         [this, done = std::move(done)] { done(catalog_index()); });
  const std::string id = held.service.id;
  ChangeHeld({.set = {std::move(held)}});
  PublishHeld({id}, [this, wait](const absl::StatusOr<uint64_t>&) { sync_->waits().End(wait); });
}

void LocalAgent::WhenServed(const std::string& service_id, Indexed done) {
  WhenInStep([this, service_id, done = std::move(done)](const absl::StatusOr<uint64_t>&) {
    sync_->WhenResolvable(service_id, [this, done] { done(catalog_index()); });
  });
}

void LocalAgent::WhenFirstSynced(std::function<void()> done) {
  const auto on_synced = [this, done = std::move(done)](const absl::Status& status) {
    status.ok() ? sync_->WhenResolvable("", done) : done();
  };
  LoopMailbox::Post(mailbox_, [this, on_synced] {
    if (last_sync() == MonotonicTime::InfinitePast()) return sync_->Sync(on_synced);
    on_synced(absl::OkStatus());
  });
}

void LocalAgent::NoteToken(const std::string& service_id, const std::string& token) {
  tokens_.Note(service_id, token);
  if (tokens_.WhyRefused(service_id).empty()) return;
  // The response to this request then waits for the new attempt.
  state_.changed.insert(RecordKey::Service(service_id));
  for (const LocalCheck* check : state_.ChecksOf(service_id))
    state_.changed.insert(RecordKey::Check(check->definition.id));
  sync_->Wake();
}

void LocalAgent::SetMaintenance(const std::string& service_id, bool enable,
                                const std::string& reason, Done done) {
  if (sync_->leaving()) return done(Leaving());
  if (!service_id.empty() && state_.FindService(service_id) == nullptr &&
      (enable || maintenance_.Find(service_id) == nullptr)) {
    return done(Unknown(absl::StrFormat("No service registered with ID \"%s\"", service_id)));
  }
  const CheckDefinition check = MakeMaintenanceCheck(service_id, reason).definition;
  if (const absl::Status valid = ValidateCheck(node_.node(), check); enable && !valid.ok())
    return done(valid);
  store_.BeginRequest();
  const auto found = state_.checks.find(check.id);
  if (!enable && found != state_.checks.end() && found->second.type != "maintenance")
    registry_->RemoveCheck(check.id);
  leases_->SetMaintenance(service_id, enable ? check.notes : "");
  done = AfterStoring(
      "maintenance mode for " + (service_id.empty() ? "this node" : ServiceText(service_id)),
      std::move(done));
  // The catalog may have it from a file that could not be read.
  if (!state_.is_complete) state_.changed.insert(RecordKey::Check(check.id));
  if (!state_.changed.contains(RecordKey::Check(check.id))) return done(absl::OkStatus());
  sync_->Push(std::move(done));
}

void LocalAgent::ChangeHeld(HeldChanges changes) {
  // First, because a service's checks are removed with it.
  for (const auto& [from, to] : changes.renamed) registry_->MoveChecks(from, to);
  for (const std::string& id : changes.removed) {
    registry_->RemoveService(id);
    if (!leases_->holdings().Has(id)) tokens_.Note(id, "");
  }
  for (HeldInstance& held : changes.set) {
    LocalCheck check;
    check.definition.id = LeaseCheckId(held.service.id);
    check.definition.name = "Lease";
    check.definition.service_id = held.service.id;
    check.source = Source::kLease;
    check.type = "lease";
    check.status = held.health;
    check.output = std::move(held.output);
    if (check.status == registry::Health::kCritical) check.critical_since = clock_.Monotonic();
    registry_->AddService(std::move(held.service), Source::kLease);
    state_.changed.insert(RecordKey::Check(check.definition.id));
    state_.SetCheck(std::move(check));
  }
  registry_->PlaceFileChecks(changes.names);
}

void LocalAgent::PublishHeld(std::vector<std::string> ids, Indexed done) {
  done = AfterTrying(absl::Milliseconds(rpc::kLeaseTtlDefaultMs) / 4, std::move(done));
  sync_->Push([this, ids = std::move(ids), done = std::move(done)](const absl::Status& status) {
    if (status.ok()) return ids.empty() ? WhenInStep(done) : WhenServed(ids.back(), done);
    if (absl::IsInvalidArgument(status)) {
      for (const std::string& id : ids) registry_->RemoveService(id);
    }
    done(status);
  });
}

std::optional<AliasResult> LocalAgent::ReadAlias(const CheckDefinition& definition) {
  const std::string node =
      registry::LowerCase(definition.alias_node.empty() ? node_name() : definition.alias_node);
  const bool is_own = node == registry::LowerCase(node_name());
  const bool has_acls = access_ != nullptr && access_->enabled();
  if (aliased_nodes_ && !is_own) return aliased_nodes_->Judge(definition, has_acls);
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  const registry::NodeEntry* const entry = snapshot->FindNode(node);
  CheckDefinition resolved = definition;
  std::string& service = resolved.alias_service;
  if (const std::vector<std::string> ids = leases_->FindIds(service); is_own && !ids.empty())
    service = ids.front();
  const bool is_on_its_way =
      is_own ? (service.empty() ? entry == nullptr
                                : state_.FindService(service) != nullptr &&
                                      acl::FindService(entry, service) == nullptr)
             : entry == nullptr && !catalog_.freshness().is_whole();
  if (is_on_its_way) return std::nullopt;
  return JudgeAlias(resolved, entry, has_acls);
}

void LocalAgent::DeregisterLongCritical() {
  for (const std::string& id : state_.LongCritical(clock_.Monotonic())) {
    PHAROS_LOG(kInfo, "agent", "Deregistering a service that was critical for too long: service=%s",
               id);
    DeregisterService(id, [](const absl::Status& status) {
      if (!status.ok()) WriteLog(LogLevel::kError, "agent", std::string(status.message()));
    });
  }
}

void LocalAgent::WaitForService(const std::string& id, absl::Duration wait,
                                std::function<void()> tell) {
  const auto waiter = service_waits_.emplace(id, 0);
  waiter->second = sync_->waits().Add(wait, [this, waiter, tell = std::move(tell)] {
    service_waits_.erase(waiter);
    tell();
  });
}

void LocalAgent::OnServiceChanged(const std::string& id) {
  sync_->Wake();
  // The change that is under way is complete by the next turn.
  const auto [first, last] = service_waits_.equal_range(id);
  for (auto waiter = first; waiter != last; ++waiter) sync_->waits().EndInNextTurn(waiter->second);
}

// What the catalog has of a service whose tags others may change, we take over.
void LocalAgent::AdoptTags(const registry::Service& there) {
  const auto ours = state_.services.find(there.id.str());
  if (ours == state_.services.end() || !ours->second.definition.enable_tag_override) return;
  if (ours->second.definition.tags == there.tags) return;
  ours->second.definition.tags = there.tags;
  OnServiceChanged(ours->first);
}

}  // namespace pharos::agent
