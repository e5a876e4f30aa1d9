#include "agent/local/local_agent.h"

#include <algorithm>
#include <cstdlib>
#include <latch>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "agent/local/alias.h"
#include "agent/local/body.h"
#include "agent/local/check_ids.h"
#include "agent/local/leases.h"
#include "agent/local/registration.h"
#include "agent/local/sidecars.h"
#include "base/descriptors.h"
#include "base/ip_address.h"
#include "base/log.h"
#include "base/monotonic.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/utf8.h"
#include "cluster/raft/state_full.h"
#include "config/sidecar.h"
#include "http/json/check_body.h"
#include "http/json/shapes.h"
#include "registry/check_output.h"
#include "registry/records.h"
#include "rpc/validate.h"

namespace pharos::agent {
namespace {

// Until the catalog is told what it could not be told at the start.
constexpr absl::Duration kRetry = absl::Seconds(1);
constexpr absl::Duration kReapInterval = absl::Seconds(30);
constexpr absl::Duration kDeregisterAfterMin = absl::Minutes(1);
// Output of this size is stored whole, whatever check_output_max_size says.
constexpr size_t kHeldOutputBytes = 4096;
// Without a leader, a report of health waits only to take effect at this agent.
constexpr absl::Duration kReportWaitWithoutLeader = absl::Milliseconds(250);

// The addresses of a service as each family's tagged ones, unless they were given.
void FillTaggedAddresses(ServiceDefinition& service) {
  const std::optional<IpAddress> ip = IpAddress::Parse(service.address);
  if (!ip) return;
  for (const char* side : {"lan", "wan"}) {
    const std::string tag = absl::StrFormat("%s_%s", side, ip->is_v4() ? "ipv4" : "ipv6");
    auto& tagged = service.tagged_addresses;
    const bool given = std::any_of(tagged.begin(), tagged.end(),
                                   [&tag](const auto& address) { return address.tag == tag; });
    if (!given) tagged.push_back({.tag = tag, .address = service.address, .port = service.port});
  }
}

// The first command of a node: that it is there and alive, before anything is known of it.
catalog::v1::Command Announce(const catalog::v1::Register& node) {
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change = node;
  change.mutable_node()->clear_tagged_addresses();
  change.mutable_node()->clear_meta();
  return command;
}

bool IsKnown(cluster::CatalogAccess& catalog, const std::string& node) {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  return snapshot->FindNode(registry::LowerCase(node)) != nullptr;
}

catalog::v1::Command DeregisterOf(const std::string& node, const std::string& service_id,
                                  const std::string& check_id) {
  catalog::v1::Command command;
  catalog::v1::Deregister& change = *command.mutable_deregister();
  change.set_node(node);
  change.set_service_id(service_id);
  change.set_check_id(check_id);
  return command;
}

constexpr absl::Duration kFirstOutputDelay = absl::Seconds(3);
constexpr size_t kOutputBytesPerChange = size_t{256} << 10;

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

// Nothing is done by halves: what the data directory does not take is not registered either.
absl::Status NotKept(const std::string& what, const absl::Status& why) {
  return absl::InternalError(absl::StrFormat("%s is unchanged: cannot write to data_dir: %s", what,
                                             std::string(why.message())));
}

std::string ServiceText(const std::string& id) { return absl::StrFormat("service \"%s\"", id); }
std::string CheckText(const std::string& id) { return absl::StrFormat("check \"%s\"", id); }

// Of what goes away with something else, and comes back at a restart at worst.
void LogLeft(const char* what, const std::string& id, const absl::Status& status) {
  if (status.ok()) return;
  PHAROS_LOG(kError, "agent",
             "%s \"%s\" was removed but is still in data_dir and will return after a restart: %s",
             what, id, std::string(status.message()));
}

// What the catalog does not take now is tried again, and no reason not to run.
void LogNotTaken(const absl::Status& status) {
  if (status.ok() || absl::IsUnavailable(status) || absl::IsUnknown(status)) return;
  PHAROS_LOG(kError, "agent", "Cannot register this node in the catalog, retrying: %s",
             std::string(status.message()));
}

}  // namespace

absl::StatusOr<std::unique_ptr<LocalAgent>> LocalAgent::Start(
    const Config& config, const std::string& node_id, cluster::CatalogAccess& catalog,
    const Clock& clock, const acl::AccessControl* access, bool goes_on) {
  std::unique_ptr<LocalAgent> agent(new LocalAgent(config, node_id, catalog, clock, access));
  agent->goes_on_ = goes_on;
  // Without a leader there is nobody to tell yet; the sync does it later.
  if (catalog.has_leader() && !IsKnown(catalog, config.node_name)) {
    LogNotTaken(
        catalog.ProposeAndWait(Announce(agent->node_), agent->tokens_.MakeAuthor()).status());
  }
  agent->loop_->PostAndWait([&] { agent->Open(); });
  agent->Reload(config);
  agent->loop_->PostAndWait([&] { agent->starting_ = false; });
  // It may have missed something while this agent was cut off.
  agent->caught_up_ = catalog.OnCaughtUp([&agent = *agent] {
    LoopMailbox::Post(agent.mailbox_, [&agent] { agent.sync_->OnCaughtUp(); });
  });
  return agent;
}

LocalAgent::LocalAgent(const Config& config, const std::string& node_id,
                       cluster::CatalogAccess& catalog, const Clock& clock,
                       const acl::AccessControl* access)
    : catalog_(catalog),
      clock_(clock),
      access_(access),
      keeps_nothing_(config.data_dir.empty()),
      is_on_demand_(IsOnDemand(config)),
      remote_scripts_(config.enable_script_checks),
      node_id_(node_id),
      node_(MakeNodeRegistration(config, node_id)),
      runner_options_(MakeRunnerOptions(config)),
      store_(config.data_dir),
      tokens_(catalog, access, clock, state_, config.server || config.dev_mode),
      loop_(std::make_unique<Loop>("checks")),
      service_waits_(*loop_),
      mailbox_(std::make_shared<LoopMailbox>(*loop_)) {}

LocalAgent::~LocalAgent() { Stop(); }

void LocalAgent::Stop() {
  if (std::exchange(stopped_, true)) return;
  caught_up_.End();
  subscription_.End();
  loop_->PostAndWait([this] { Close(); });
  loop_->Stop();
}

void LocalAgent::Open() {
  runner_ = std::make_unique<CheckRunner>(
      *loop_, clock_, runner_options_, [this](CheckReport report) { OnReport(std::move(report)); },
      [this](const CheckDefinition& definition) { return ReadAlias(definition); });
  sync_ = std::make_unique<CatalogSync>(
      CatalogSync::Parts{.loop = *loop_,
                         .catalog = catalog_,
                         .clock = clock_,
                         .node = node_,
                         .state = state_,
                         .tokens = tokens_,
                         .adopt = [this](const registry::NodeEntry& entry) { AdoptTags(entry); }},
      mailbox_);
  output_timer_ = std::make_unique<LoopTimer>(loop_->uv());
  reap_timer_ = std::make_unique<LoopTimer>(loop_->uv());
  reap_timer_->Every(kReapInterval, [this] {
    DeregisterLongCritical();
    ForgetOldMaintenance();
  });
  leases_ = std::make_unique<Leases>(*this, store_, *loop_, SecureRandomU64());
  LoadKeptMaintenance();
  LoadKeptServices();
  leases_->Restore();
  subscription_ = catalog_.Subscribe([this, name = registry::LowerCase(node_name())](
                                         const registry::Changes& changes) {
    if (changes.replaced) LoopMailbox::Post(mailbox_, [this] { sync_->OnCatalogReplaced(); });
    // What access control has kept out, it may let in now.
    if (changes.acl || std::ranges::find(changes.node_names, name) != changes.node_names.end()) {
      LoopMailbox::Post(mailbox_, [this] { sync_->OnEntryChanged(); });
    }
    if (alias_checks_.load() == 0 || !(changes.checks || changes.services)) return;
    LoopMailbox::Post(mailbox_, [this] { runner_->AliasesChanged(); });
  });
}

void LocalAgent::Close() {
  mailbox_->Close();
  service_waits_.Clear();
  sync_.reset();
  leases_.reset();
  runner_.reset();
  output_timer_.reset();
  reap_timer_.reset();
}

void LocalAgent::SyncSoon() {
  LoopMailbox::Post(mailbox_, [this] {
    if (sync_ != nullptr) sync_->SyncIn(absl::ZeroDuration());
  });
}

void LocalAgent::Leave() {
  loop_->PostAndWait([this] {
    sync_->Leave();
    output_timer_->Cancel();
  });
}

Subscription LocalAgent::Every(absl::Duration interval, std::function<void()> tick) {
  auto timer = std::make_shared<std::unique_ptr<LoopTimer>>();
  loop_->PostAndWait([&] {
    tick();
    *timer = std::make_unique<LoopTimer>(loop_->uv());
    (*timer)->Every(interval, std::move(tick));
  });
  return Subscription([this, timer] { loop_->PostAndWait([&] { timer->reset(); }); });
}

void LocalAgent::Reload(const Config& config) {
  std::latch finished(1);
  loop_->PostAndWait([&] {
    node_ = MakeNodeRegistration(config, node_id_);
    output_delay_ = config.checks_config.update_interval;
    discard_output_ = config.checks_config.discard_output;
    runner_->SetTlsFiles(MakeRunnerOptions(config).tls);
    TakeDefinitions(config);
    // Once the services of the files are there, too.
    if (!std::exchange(has_kept_checks_, true)) LoadKeptChecks();
    if (!catalog_.has_leader()) {
      sync_->SyncIn(kRetry);
      return finished.count_down();
    }
    sync_->Sync([&](const absl::Status&) { finished.count_down(); });
  });
  finished.wait();
}

void LocalAgent::TakeDefinitions(const Config& config) {
  const auto goes = [this](Source source, bool named) {
    if (named || source == Source::kLease) return false;
    return source == Source::kConfig || keeps_nothing_;
  };
  CheckIds ids;
  for (const auto& [id, check] : state_.checks) {
    if (!goes(check.source, false)) ids.Take(id, check.definition.service_id);
  }
  absl::flat_hash_set<std::string> services, checks;
  std::vector<ServiceDefinition> given = WithSidecars(config, state_);
  for (ServiceDefinition& service : given) {
    services.insert(service.id);
    for (CheckDefinition& check : service.checks) {
      ids.KeepApart(check);
      checks.insert(check.id);
    }
  }
  file_checks_ = config.checks;
  for (CheckDefinition& check : file_checks_) {
    ids.KeepApart(check);
    checks.insert(check.id);
  }

  std::vector<std::string> gone;
  for (const auto& [id, check] : state_.checks) {
    if (goes(check.source, checks.contains(id))) gone.push_back(id);
  }
  for (const std::string& id : gone) RemoveCheck(id);
  gone.clear();
  for (const auto& [id, service] : state_.services) {
    if (goes(service.source, services.contains(id))) gone.push_back(id);
  }
  for (const std::string& id : gone) RemoveService(id);

  for (ServiceDefinition& service : given) AddService(std::move(service), Source::kConfig);
  for (const CheckDefinition& check : file_checks_) {
    const bool has_owner = check.service_id.empty() || state_.FindService(check.service_id);
    if (has_owner) AddCheck(check, Source::kConfig);
  }
}

void LocalAgent::LoadKeptServices() {
  CheckIds ids;
  for (const KeptRegistration& kept : store_.Load(Kept::kService)) {
    absl::StatusOr<ServiceDefinition> service = ParseServiceBody(kept.body, remote_scripts_);
    if (service.ok()) {
      for (CheckDefinition& check : service->checks) ids.KeepApart(check);
      AddService(*std::move(service), Source::kApi);
    } else {
      PHAROS_LOG(kError, "agent", "Skipping stored service \"%s\": %s", kept.id,
                 std::string(service.status().message()));
    }
  }
}

void LocalAgent::LoadKeptChecks() {
  CheckIds ids;
  for (const auto& [id, check] : state_.checks) ids.Take(id, check.definition.service_id);
  std::set<std::string> damaged;
  for (const KeptRegistration& kept : store_.Load(Kept::kCheck, &damaged)) {
    absl::StatusOr<CheckDefinition> check = ParseCheckBody(kept.body, remote_scripts_);
    const bool has_service =
        check.ok() && (check->service_id.empty() || state_.FindService(check->service_id));
    if (!has_service) {
      PHAROS_LOG(kError, "agent", "Skipping stored check \"%s\": %s", kept.id,
                 check.ok() ? "its service is no longer registered"
                            : std::string(check.status().message()));
      continue;
    }
    const auto there = state_.checks.find(check->id);
    if (there != state_.checks.end() && there->second.source == Source::kConfig) {
      LogLeft("API registration of check", kept.id, store_.Remove(Kept::kCheck, kept.id));
      continue;
    }
    ids.KeepApart(*check);
    AddCheck(*check, Source::kApi);
  }
  for (const std::string& name : damaged) ReplaceDamagedCheck(name);
  ResumeMaintenance();
}

// The replacement is a critical TTL check. Only the catalog can tell which check the file held; if
// it cannot, the replacement applies to the whole node.
void LocalAgent::ReplaceDamagedCheck(const std::string& file_name) {
  CheckDefinition check;
  check.id = "damaged-check:" + file_name.substr(0, 8);
  check.name = "Damaged check";
  check.ttl = absl::Minutes(1);
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    if (const auto* const node = snapshot->FindNode(registry::LowerCase(node_name()))) {
      for (const auto& known : node->checks) {
        if (Store::FileName(std::string(known->id)) != file_name) continue;
        check.id = std::string(known->id);
        check.service_id = std::string(known->service_id);
      }
    }
  }
  check.notes = "The stored definition of this check was damaged. Register it again";
  if (Store::FileName(check.id) != file_name) {
    check.notes += ", and then remove this one: PUT /v1/agent/check/deregister/" + check.id;
  }
  const bool has_owner = check.service_id.empty() || state_.FindService(check.service_id);
  if (!has_owner || state_.checks.contains(check.id)) return;
  PHAROS_LOG(kError, "agent", "Check \"%s\" is critical: %s", check.id, check.notes);
  absl::Status stored = store_.Put(Kept::kCheck, check.id, http::CheckDefinitionJson(check));
  if (stored.ok() && Store::FileName(check.id) != file_name) {
    stored = store_.RemoveFile(Kept::kCheck, file_name);
  }
  LogLeft("Damaged check", file_name, stored);
  AddCheck(check, Source::kApi);
}

void LocalAgent::ReplaceDamagedMaintenance(const std::string& service_id) {
  if (damaged_maintenance_.empty() || damaged_maintenance_.erase(Store::FileName(service_id)) == 0)
    return;
  const std::string reason = "The stored reason for this maintenance was damaged";
  // If this fails, the damaged file has the same effect at the next start.
  store_.Put(Kept::kMaintenance, service_id, reason).IgnoreError();
  past_maintenance_[service_id] = {reason, clock_.Monotonic()};
}

void LocalAgent::LoadKeptMaintenance() {
  for (const KeptRegistration& kept : store_.Load(Kept::kMaintenance, &damaged_maintenance_)) {
    past_maintenance_[kept.id] = {kept.body, clock_.Monotonic()};
  }
  ReplaceDamagedMaintenance("");
  const auto of_node = past_maintenance_.extract("");
  if (of_node.empty()) return;
  AddMaintenance("", of_node.mapped().reason);
  // Ahead of any instance that leases restore.
  PushCheck(state_.checks[MaintenanceCheckId("")], [](const absl::Status&) {});
}

// The catalog on disk lacks what changed while no leader was reached. The first sync is a second
// away, so maintenance is corrected ahead of it.
void LocalAgent::ResumeMaintenance() {
  std::erase_if(past_maintenance_, [this](const auto& past) {
    if (state_.FindService(past.first) == nullptr) return false;
    AddMaintenance(past.first, past.second.reason);
    return true;
  });
  if (catalog_.has_leader()) return;
  catalog::v1::Command command;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    const registry::NodeEntry* const entry = snapshot->FindNode(registry::LowerCase(node_name()));
    if (entry != nullptr) command = MakeMaintenanceSync(*entry, node_.node(), state_);
  }
  if (command.has_batch()) Push(std::move(command), [](const absl::Status&) {});
}

bool LocalAgent::IsOfFiles(const std::string& check_id) const {
  return std::any_of(file_checks_.begin(), file_checks_.end(),
                     [&](const CheckDefinition& check) { return check.id == check_id; });
}

absl::Status LocalAgent::CheckOwner(const CheckDefinition& check) const {
  const LocalCheck* const there = state_.FindCheckLike(check.id);
  if (there == nullptr || there->definition.service_id == check.service_id) return absl::OkStatus();
  return IdTaken(*there, check);
}

absl::Status LocalAgent::TakeCheckIds(ServiceDefinition& service) const {
  RETURN_IF_ERROR(ValidateId("Service ID", service.id));
  RETURN_IF_ERROR(ValidateId("Service name", service.name));
  RETURN_IF_ERROR(ValidateService(node_.node(), service));
  const auto owner_of = [this](const std::string& id) {
    const LocalCheck* const check = state_.FindCheckLike(id);
    return check == nullptr ? nullptr : &check->definition.service_id;
  };
  for (CheckDefinition& check : service.checks) {
    RETURN_IF_ERROR(ValidateId("CheckID", check.id));
    RETURN_IF_ERROR(ValidateCheck(node_.node(), check));
    if (check.ttl > absl::ZeroDuration()) {
      // Who tells it goes by the id.
      RETURN_IF_ERROR(CheckOwner(check));
      continue;
    }
    const std::string id = FreeCheckId(check, owner_of);
    if (id != check.id) LogKeptApart(check, id);
    check.id = id;
  }
  return absl::OkStatus();
}

void LocalAgent::AddService(ServiceDefinition definition, Source source) {
  FillTaggedAddresses(definition);
  const std::string id = definition.id;
  ReplaceDamagedMaintenance(id);
  if (source != Source::kLease) TakeFromLease(id);
  if (source != Source::kLease && has_kept_checks_) ForgetMaintenance(id);
  service_waits_.OnChange(id);
  const std::vector<CheckDefinition> checks = definition.checks;
  state_.service_spellings[registry::LowerCase(id)].insert(id);
  LocalService& service = state_.services[id];
  // What the files say takes the place of a request, for good.
  if (source == Source::kConfig && service.source == Source::kApi) {
    LogLeft("API registration of service", id, store_.Remove(Kept::kService, id));
  }
  service = {.definition = std::move(definition), .source = source};
  for (const CheckDefinition& check : checks) AddCheck(check, source);
  // Those of the files that have waited for it.
  for (const CheckDefinition& check : file_checks_) {
    if (check.service_id == id && !state_.checks.contains(check.id)) {
      AddCheck(check, Source::kConfig);
    }
  }
}

void LocalAgent::AddCheck(const CheckDefinition& definition, Source source) {
  const std::string id = definition.id;
  // To the catalog the same one, in another spelling.
  const LocalCheck* const like = state_.FindCheckLike(id);
  if (like != nullptr && like->definition.id != id) RemoveCheck(std::string(like->definition.id));
  const auto before = state_.checks.find(id);
  LocalCheck check;
  check.source = source;
  check.type = registry::TypeWordOf(definition);
  check.status = InitialStatus(definition);
  MonotonicTime ttl_deadline = MonotonicTime::InfinitePast();
  bool was_healthy = false;  // In this agent's last life.
  if (before != state_.checks.end()) {
    // As AddService.
    if (source == Source::kConfig)
      LogLeft("API registration of check", id, RemoveKept(before->second));
    // It goes on where it was: registering a service again is no news of its health.
    check.status = before->second.status;
    check.output = before->second.output;
    ttl_deadline = runner_->TtlDeadline(id).value_or(MonotonicTime::InfinitePast());
    alias_checks_ -= before->second.type == "alias" ? 1 : 0;
  } else if (check.type == "ttl") {
    const std::optional<KeptTtl> kept = store_.LoadTtl(id);
    if (kept && kept->deadline > clock_.Now()) {
      check.status = kept->status;
      check.output = kept->output;
      ttl_deadline = clock_.FromDate(kept->deadline);
    }
  } else if (const auto known = starting_ ? FindInCatalog(id) : std::nullopt) {
    if (goes_on_) {
      check.status = known->status;
      check.output = known->output.get();
    }
    was_healthy = known->status != registry::Health::kCritical;
  }
  if (check.status == registry::Health::kCritical) check.critical_since = clock_.Monotonic();
  alias_checks_ += check.type == "alias" ? 1 : 0;
  check.definition = definition;
  const registry::Health initial = check.status;
  state_.SetCheck(std::move(check));
  const absl::Status started = runner_->Set(definition, initial, ttl_deadline);
  if (!started.ok()) {
    PHAROS_LOG(kError, "agent", "Cannot start check \"%s\": %s", id,
               std::string(started.message()));
  }
  if (was_healthy && initial == registry::Health::kCritical) runner_->RunNow(id);
}

std::optional<registry::HealthCheck> LocalAgent::FindInCatalog(const std::string& check_id) const {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  const registry::NodeEntry* const node = snapshot->FindNode(registry::LowerCase(node_name()));
  if (node == nullptr) return std::nullopt;
  const auto* const known = node->FindCheck(check_id);
  if (known == nullptr || (*known)->id != check_id) return std::nullopt;
  return **known;
}

void LocalAgent::AddMaintenance(const std::string& service_id, const std::string& reason) {
  LocalCheck check = MakeMaintenanceCheck(service_id, reason);
  check.critical_since = clock_.Monotonic();
  state_.SetCheck(std::move(check));
}

absl::Status LocalAgent::RemoveKept(const LocalCheck& check) {
  if (check.type == "maintenance") {
    return store_.Remove(Kept::kMaintenance, check.definition.service_id);
  }
  if (check.source != Source::kApi) return absl::OkStatus();
  return store_.Remove(Kept::kCheck, check.definition.id);
}

absl::Status LocalAgent::KeepUnnamedChecks(const ServiceDefinition& definition,
                                           bool replace_checks) {
  absl::flat_hash_set<std::string> named;
  for (const CheckDefinition& check : definition.checks) named.insert(check.id);
  for (std::string& id : ReplacedChecks(definition, replace_checks)) named.insert(std::move(id));
  for (const LocalCheck* check : state_.ChecksOf(definition.id)) {
    const std::string& id = check->definition.id;
    const bool stays = check->source == Source::kApi && check->type != "maintenance" &&
                       !named.contains(id) && !store_.Find(Kept::kCheck, id);
    if (stays)
      RETURN_IF_ERROR(store_.Put(Kept::kCheck, id, http::CheckDefinitionJson(check->definition)));
  }
  return absl::OkStatus();
}

absl::Status LocalAgent::KeepServiceWithout(const LocalCheck& check) {
  const std::string& service_id = check.definition.service_id;
  if (check.source != Source::kApi || service_id.empty()) return absl::OkStatus();
  const std::optional<KeptRegistration> kept = store_.Find(Kept::kService, service_id);
  const std::optional<std::string> body = kept ? WithoutChecks(kept->body) : std::nullopt;
  if (!body) return absl::OkStatus();
  // The others are kept by themselves from now on.
  for (const LocalCheck* other : state_.ChecksOf(service_id)) {
    if (other == &check || other->source != Source::kApi || other->type == "maintenance") continue;
    RETURN_IF_ERROR(store_.Put(Kept::kCheck, other->definition.id,
                               http::CheckDefinitionJson(other->definition)));
  }
  return store_.Put(Kept::kService, service_id, *body);
}

void LocalAgent::RemoveCheck(const std::string& id) {
  const auto found = state_.checks.find(id);
  if (found == state_.checks.end()) return;
  if (found->second.type == "alias") --alias_checks_;
  LogLeft("Check", id, RemoveKept(found->second));
  if (found->second.type == "ttl") store_.RemoveTtl(id);
  runner_->Remove(id);
  state_.changed_outputs.erase(id);
  state_.EraseCheck(id);
}

void LocalAgent::RemoveService(const std::string& id) {
  const auto found = state_.services.find(id);
  if (found == state_.services.end()) return;
  if (found->second.source == Source::kApi) {
    LogLeft("Service", id, store_.Remove(Kept::kService, id));
  }
  std::vector<std::string> checks;
  for (const LocalCheck* check : state_.ChecksOf(id)) checks.push_back(check->definition.id);
  for (const std::string& check : checks) RemoveCheck(check);
  const auto spellings = state_.service_spellings.find(registry::LowerCase(id));
  spellings->second.erase(id);
  if (spellings->second.empty()) state_.service_spellings.erase(spellings);
  tokens_.Forget(id);
  state_.services.erase(found);
  service_waits_.OnChange(id);
}

std::vector<std::string> LocalAgent::ReplacedChecks(const ServiceDefinition& definition,
                                                    bool all) const {
  absl::flat_hash_set<std::string> named, once_apart;
  for (const CheckDefinition& check : definition.checks) {
    named.insert(check.id);
    if (check.ttl > absl::ZeroDuration()) once_apart.insert(SeparateCheckId(check));
  }
  std::vector<std::string> gone;
  for (const LocalCheck* check : state_.ChecksOf(definition.id)) {
    const std::string& id = check->definition.id;
    if (named.contains(id) || check->type == "maintenance" || IsOfFiles(id)) continue;
    if (all || once_apart.contains(id)) gone.push_back(id);
  }
  return gone;
}

void LocalAgent::RegisterService(ServiceDefinition definition, std::string_view body,
                                 bool replace_checks, Done done) {
  if (sync_->leaving()) return done(Leaving());
  const std::string id = definition.id;
  if (const absl::Status free = leases_->CheckFree(id); !free.ok()) return done(free);
  if (const absl::Status valid = TakeCheckIds(definition); !valid.ok()) return done(valid);
  absl::Status put = KeepUnnamedChecks(definition, replace_checks);
  if (put.ok()) put = store_.Put(Kept::kService, id, body);
  if (!put.ok()) return done(NotKept(ServiceText(id), put));
  // They are part of the service again.
  for (const CheckDefinition& check : definition.checks) {
    if (state_.checks.contains(check.id)) {
      LogLeft("Previous check", check.id, store_.Remove(Kept::kCheck, check.id));
    }
  }
  catalog::v1::Command command;
  catalog::v1::Batch& batch = *command.mutable_batch();
  for (const std::string& check : ReplacedChecks(definition, replace_checks)) {
    RemoveCheck(check);
    *batch.add_commands() = DeregisterOf(node_name(), "", check);
  }
  if (state_.checks.contains(LeaseCheckId(id))) {
    // What was said of the one before says nothing of this one.
    *batch.add_commands() = DeregisterOf(node_name(), "", LeaseCheckId(id));
  }
  const bool is_new = state_.FindService(id) == nullptr;
  AddService(std::move(definition), Source::kApi);

  catalog::v1::Register& change = *batch.add_commands()->mutable_register_();
  *change.mutable_node() = node_.node();
  *change.add_services() = MakeServiceRecord(state_.services[id].definition);
  for (const LocalCheck* check : state_.ChecksOf(id))
    *change.add_checks() = MakeCheckRecord(*check);
  const auto acknowledge = [this, id, is_new, done = std::move(done)](const absl::Status& status) {
    if (is_new && cluster::IsStateFull(status)) DeregisterService(id, [](const absl::Status&) {});
    if (!status.ok()) return done(status);
    sync_->WhenResolvable(id, [done] { done(absl::OkStatus()); });
  };
  Push(std::move(command), acknowledge, absl::StrFormat("Synced service: service=%s", id));
}

void LocalAgent::DeregisterService(const std::string& id, Done done) {
  if (sync_->leaving()) return done(Leaving());
  if (const absl::Status free = leases_->CheckFree(id); !free.ok()) return done(free);
  const LocalService* const service = state_.FindService(id);
  if (service == nullptr) {
    return done(absl::NotFoundError(absl::StrFormat(
        "Unknown service ID \"%s\". Ensure that the service ID is passed, not the service name.",
        id)));
  }
  if (service->source == Source::kApi) {
    if (const absl::Status removed = store_.Remove(Kept::kService, id); !removed.ok()) {
      return done(NotKept(ServiceText(id), removed));
    }
  }
  // Its sidecar goes with it.
  const std::string sidecar_id = SidecarName(id);
  const LocalService* const sidecar = state_.FindService(sidecar_id);
  if (sidecar != nullptr && sidecar->definition.is_sidecar) {
    DeregisterService(sidecar_id, [](const absl::Status&) {});
  }
  TakeFromLease(id);
  RemoveService(id);
  Push(DeregisterOf(node_name(), id, ""), std::move(done),
       absl::StrFormat("Deregistered service: service=%s", id));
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
  valid.Update(CheckOwner(definition));
  if (!valid.ok()) return done(valid);
  if (const absl::Status put = store_.Put(Kept::kCheck, id, body); !put.ok()) {
    return done(NotKept(CheckText(id), put));
  }
  const bool is_new = state_.FindCheckLike(id) == nullptr;
  AddCheck(definition, Source::kApi);
  PushCheck(state_.checks[id],
            [this, id, is_new, done = std::move(done)](const absl::Status& status) {
              if (is_new && cluster::IsStateFull(status))
                DeregisterCheck(id, [](const absl::Status&) {});
              done(status);
            });
}

void LocalAgent::DeregisterCheck(const std::string& id, Done done) {
  if (sync_->leaving()) return done(Leaving());
  const auto found = state_.checks.find(id);
  if (found == state_.checks.end()) {
    return done(absl::NotFoundError(absl::StrFormat(
        "Unknown check ID \"%s\". Ensure that the check ID is passed, not the check name.", id)));
  }
  if (IsOfLease(id)) return done(HeldCheck(id));
  absl::Status removed = KeepServiceWithout(found->second);
  if (removed.ok()) removed = RemoveKept(found->second);
  if (!removed.ok()) return done(NotKept(CheckText(id), removed));
  RemoveCheck(id);
  Push(DeregisterOf(node_name(), "", id), std::move(done));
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
  if (!is_news) return done(absl::OkStatus());
  // Behind that change, so that who was told knows the catalog has it.
  sync_->AfterProposed(ReportWait(check.definition.ttl),
                       [done = std::move(done)] { done(absl::OkStatus()); });
}

absl::Duration LocalAgent::ReportWait(absl::Duration ttl) const {
  return catalog_.has_leader() ? ttl / 4 : std::min(ttl / 4, kReportWaitWithoutLeader);
}

void LocalAgent::ReportHeld(Held held, Indexed done) {
  held.output = ToUtf8(held.output, std::max(runner_options_.output_octets_max, kHeldOutputBytes));
  const LocalCheck* const check = state_.FindCheckLike(LeaseCheckId(held.service.id));
  if (check != nullptr && check->status == held.health && check->output == held.output) {
    return done(catalog_index());
  }
  // The holder's next request is not read before this one is answered.
  const TimedWaits::Id wait =
      sync_->waits().Add(ReportWait(absl::Milliseconds(rpc::kLeaseTtlDefaultMs)),
                         [this, done = std::move(done)] { done(catalog_index()); });
  ChangeHeld({std::move(held)}, {},
             [this, wait](const absl::StatusOr<uint64_t>&) { sync_->waits().End(wait); });
}

void LocalAgent::WhenServed(const std::string& service_id, Indexed done) {
  WhenInStep([this, service_id, done = std::move(done)](const absl::StatusOr<uint64_t>&) {
    sync_->WhenResolvable(service_id, [this, done] { done(catalog_index()); });
  });
}

void LocalAgent::SetMaintenance(const std::string& service_id, bool enable,
                                const std::string& reason, Done done) {
  if (sync_->leaving()) return done(Leaving());
  if (!service_id.empty() && state_.FindService(service_id) == nullptr) {
    ForgetMaintenance(service_id);
    return done(
        absl::NotFoundError(absl::StrFormat("No service registered with ID \"%s\"", service_id)));
  }
  const std::string id = MaintenanceCheckId(service_id);
  const auto found = state_.checks.find(id);
  if (enable == (found != state_.checks.end())) return done(absl::OkStatus());
  const std::string what = "maintenance mode for " + (service_id.empty() ? std::string("this node")
                                                                         : ServiceText(service_id));
  if (!enable) {
    if (const absl::Status removed = RemoveKept(found->second); !removed.ok()) {
      return done(NotKept(what, removed));
    }
    RemoveCheck(id);
    PHAROS_LOG(kInfo, "agent", "Left maintenance mode: %s", id);
    return Push(DeregisterOf(node_name(), "", id), std::move(done));
  }
  const CheckDefinition check = MakeMaintenanceCheck(service_id, reason).definition;
  if (const absl::Status valid = ValidateCheck(node_.node(), check); !valid.ok()) {
    return done(valid);
  }
  if (const absl::Status put = store_.Put(Kept::kMaintenance, service_id, check.notes); !put.ok()) {
    return done(NotKept(what, put));
  }
  AddMaintenance(service_id, reason);
  PHAROS_LOG(kInfo, "agent", "Entered maintenance mode: %s", id);
  PushCheck(state_.checks[id], std::move(done));
}

void LocalAgent::ChangeHeld(std::vector<Held> set, const std::vector<std::string>& removed,
                            Indexed done) {
  std::vector<catalog::v1::Command> commands;
  std::vector<std::string> ids;  // Of what is set.
  for (const std::string& id : removed) {
    RemoveHeld(id);
    commands.push_back(DeregisterOf(node_name(), id, ""));
  }
  if (!set.empty()) {
    catalog::v1::Register& change = *commands.emplace_back().mutable_register_();
    *change.mutable_node() = node_.node();
    for (Held& held : set) {
      const std::string id = held.service.id;
      AddService(std::move(held.service), Source::kLease);
      LocalCheck check;
      check.definition.id = LeaseCheckId(id);
      check.definition.name = "Lease";
      check.definition.service_id = id;
      check.source = Source::kLease;
      check.type = "lease";
      check.status = held.health;
      check.output = std::move(held.output);
      if (check.status == registry::Health::kCritical) check.critical_since = clock_.Monotonic();
      *change.add_services() = MakeServiceRecord(state_.services[id].definition);
      *change.add_checks() = MakeCheckRecord(state_.SetCheck(std::move(check)));
      RenewMaintenance(id, change);
      ids.push_back(id);
    }
  }
  if (commands.empty()) return WhenInStep(std::move(done));
  held_changes_.Add(std::move(commands), [this, ids = std::move(ids),
                                          done = std::move(done)](const absl::Status& status) {
    if (status.ok()) return ids.empty() ? WhenInStep(done) : WhenServed(ids.back(), done);
    if (!cluster::IsStateFull(status)) {
      for (const std::string& id : ids) RemoveService(id);
    }
    done(status);
  });
}

void LocalAgent::RemoveHeld(const std::string& service_id) {
  const auto check = state_.checks.find(MaintenanceCheckId(service_id));
  if (check != state_.checks.end()) {
    ForgetOldMaintenance();
    if (past_maintenance_.size() < kMaintenanceKeptMax) {
      past_maintenance_[service_id] = {check->second.definition.notes, clock_.Monotonic()};
      // Its file stays in the data directory, in case the agent restarts as well.
      state_.EraseCheck(MaintenanceCheckId(service_id));
    }
  }
  RemoveService(service_id);
}

void LocalAgent::ForgetMaintenance(const std::string& service_id) {
  if (past_maintenance_.erase(service_id) == 0) return;
  LogLeft("Maintenance mode for service", service_id,
          store_.Remove(Kept::kMaintenance, service_id));
}

void LocalAgent::ForgetOldMaintenance() {
  std::vector<std::string> old;
  for (const auto& [id, past] : past_maintenance_) {
    if (clock_.Monotonic() - past.end > kMaintenanceKept) old.push_back(id);
  }
  for (const std::string& id : old) ForgetMaintenance(id);
}

void LocalAgent::RenewMaintenance(const std::string& service_id, catalog::v1::Register& change) {
  if (!past_maintenance_.contains(service_id)) return;
  ForgetOldMaintenance();
  const auto past = past_maintenance_.extract(service_id);
  if (past.empty()) return;
  const std::string id = MaintenanceCheckId(service_id);
  AddMaintenance(service_id, past.mapped().reason);
  PHAROS_LOG(kInfo, "agent", "Still in maintenance mode: %s", id);
  *change.add_checks() = MakeCheckRecord(state_.checks[id]);
}

void LocalAgent::TakeFromLease(const std::string& id) {
  const LocalService* service = state_.FindService(id);
  if (service == nullptr || service->source != Source::kLease) return;
  RemoveCheck(LeaseCheckId(id));
  leases_->OnTaken(id);
}

void LocalAgent::OnReport(CheckReport report) {
  const auto found = state_.checks.find(report.id);
  if (found == state_.checks.end()) return;
  LocalCheck& check = found->second;
  if (discard_output_) report.output.clear();
  const bool new_status = check.status != report.status;
  const bool new_output = check.output != report.output;
  const bool is_first_output = !std::exchange(check.has_reported, true);
  if (new_status) {
    const bool critical = report.status == registry::Health::kCritical;
    check.critical_since = critical ? clock_.Monotonic() : MonotonicTime::InfiniteFuture();
    const std::string& service = check.definition.service_id;
    const std::string cause =
        report.status == registry::Health::kPassing ? "" : registry::CauseOf(report.output);
    WriteLog(critical ? LogLevel::kWarn : LogLevel::kInfo, "agent",
             absl::StrFormat("Check is now %s: check=%s%s%s%s%s", http::HealthName(report.status),
                             report.id, service.empty() ? "" : " service=", service,
                             cause.empty() ? "" : ": ", cause));
  }
  check.status = report.status;
  check.output = std::move(report.output);
  if (new_status) {
    state_.changed_outputs.erase(report.id);
    return PushCheck(check, [](const absl::Status&) {});
  }
  if (!new_output) return;
  PushOutputLater(report.id, is_first_output);
}

void LocalAgent::PushOutputLater(const std::string& id, bool is_first) {
  // A new check that fails from the start should soon say why.
  const absl::Duration delay =
      is_first ? std::min(output_delay_, kFirstOutputDelay) : output_delay_;
  const uint64_t due_ms = NowMs() + static_cast<uint64_t>(absl::ToInt64Milliseconds(delay));
  state_.changed_outputs.insert(id);
  if (outputs_due_ms_ != 0 && outputs_due_ms_ <= due_ms) return;
  outputs_due_ms_ = due_ms;
  output_timer_->Once(delay, [this] { PushOutputs(); });
}

AliasResult LocalAgent::ReadAlias(const CheckDefinition& definition) const {
  const std::string node =
      registry::LowerCase(definition.alias_node.empty() ? node_name() : definition.alias_node);
  if (is_on_demand_ && node != registry::LowerCase(node_name())) return {};
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
  return JudgeAlias(definition, snapshot->FindNode(node));
}

void LocalAgent::DeregisterLongCritical() {
  std::set<std::string> gone;
  for (const auto& [id, check] : state_.checks) {
    const absl::Duration after = check.definition.deregister_critical_service_after;
    if (after <= absl::ZeroDuration() || check.definition.service_id.empty()) continue;
    if (clock_.Monotonic() - check.critical_since > std::max(after, kDeregisterAfterMin)) {
      gone.insert(check.definition.service_id);
    }
  }
  for (const std::string& id : gone) {
    PHAROS_LOG(kInfo, "agent", "Deregistering a service that was critical for too long: service=%s",
               id);
    DeregisterService(id, [](const absl::Status& status) {
      if (!status.ok()) WriteLog(LogLevel::kError, "agent", std::string(status.message()));
    });
  }
}

void LocalAgent::Push(catalog::v1::Command command, Done done, std::string synced) {
  // What is told to the catalog now would bring back the node that the others are taking away.
  if (sync_->leaving()) return done(Leaving());
  held_changes_.Flush();
  sync_->Propose(std::move(command), std::move(done), std::move(synced));
}

void LocalAgent::PushCheck(const LocalCheck& check, Done done) {
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  *change.mutable_node() = node_.node();
  *change.add_checks() = MakeCheckRecord(check);
  Push(std::move(command), std::move(done));
}

void LocalAgent::PushOutputs() {
  outputs_due_ms_ = 0;
  const std::set<std::string> ids = std::exchange(state_.changed_outputs, {});
  for (auto id = ids.begin(); id != ids.end();) {
    catalog::v1::Command command;
    catalog::v1::Register& change = *command.mutable_register_();
    *change.mutable_node() = node_.node();
    for (size_t bytes = 0; id != ids.end() && bytes < kOutputBytesPerChange; ++id) {
      bytes += (*change.add_checks() = MakeCheckRecord(state_.checks[*id])).ByteSizeLong();
    }
    Push(std::move(command), [](const absl::Status&) {});
  }
}

// What the catalog has of a service whose tags others may change, we take over.
void LocalAgent::AdoptTags(const registry::NodeEntry& entry) {
  for (const auto& there : entry.services) {
    const std::string id = there->id.str();
    const auto ours = state_.services.find(id);
    if (ours == state_.services.end() || !ours->second.definition.enable_tag_override) continue;
    if (ours->second.definition.tags == there->tags) continue;
    ours->second.definition.tags = there->tags;
    service_waits_.OnChange(id);
  }
}

}  // namespace pharos::agent
