#include "cluster/catalog/server_catalog.h"

#include <malloc.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <iostream>
#include <latch>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/check.h"
#include "base/file.h"
#include "base/log.h"
#include "base/monotonic.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/trouble.h"
#include "base/utf8.h"
#include "cluster/follow/freshness_limits.h"
#include "cluster/peer/certificate_service.h"
#include "cluster/raft/cluster_id.h"
#include "cluster/raft/file_disk.h"
#include "cluster/raft/image_file.h"
#include "cluster/raft/memory_disk.h"
#include "cluster/raft/open_log.h"
#include "cluster/raft/troubles.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kLastSnapshotMax = absl::Seconds(4);
constexpr uint64_t kPulseMs = 1000;
constexpr absl::Duration kStaleAfter = absl::Milliseconds(kStaleAfterMs);
constexpr absl::Duration kOwnChangesAfter = absl::Milliseconds(kOwnChangesAfterMs);
constexpr uint64_t kRecordContactMs = 10'000;

ServerCatalogOptions InMemory(std::string datacenter) {
  ServerCatalogOptions options;
  options.datacenter = std::move(datacenter);
  return options;
}

peer::v1::Server MakeSelf(const ServerCatalogOptions& options, uint64_t raft_id) {
  peer::v1::Server self;
  self.set_raft_id(raft_id);
  self.set_name(options.node_name);
  self.set_node_id(options.node_id);
  self.set_address(options.address);
  self.set_datacenter(options.datacenter);
  self.set_version(options.version);
  self.set_log_version(kLogVersion);
  self.set_bootstrap_expect(options.bootstrap_expect);
  return self;
}

LastContact::LogPosition PositionOf(const RaftEngine& engine) {
  return {.applied = engine.last_applied(), .last = engine.last_index()};
}

}  // namespace

ServerCatalog::ServerCatalog(std::string datacenter, const Clock& clock)
    : ServerCatalog(InMemory(std::move(datacenter)), clock, nullptr) {
  CHECK(StartNode().ok());
}

absl::StatusOr<std::unique_ptr<ServerCatalog>> ServerCatalog::Start(ServerCatalogOptions options,
                                                                    const Clock& clock) {
  std::unique_ptr<DataDirectory> directory;
  if (!options.data_dir.empty()) {
    auto opened = DataDirectory::Open(options.data_dir, options.node_id);
    if (!opened.ok()) return MarkDiskFailure(opened.status());
    directory = *std::move(opened);
  }
  std::unique_ptr<ServerCatalog> catalog(
      new ServerCatalog(std::move(options), clock, std::move(directory)));
  RETURN_IF_ERROR(catalog->StartNode());
  return catalog;
}

ServerCatalog::ServerCatalog(ServerCatalogOptions options, const Clock& clock,
                             std::unique_ptr<DataDirectory> directory)
    : options_(std::move(options)),
      clock_(clock),
      directory_(std::move(directory)),
      loop_(std::make_unique<Loop>("raft")),
      proposals_(
          *loop_, clock_, counters_, [this] { Drain(); }, options_.queue_bytes) {}

void ServerCatalog::Stop() {
  if (std::exchange(stopped_, true)) return;
  proposals_.Close();
  StopNode();
  if (desk_ != nullptr) desk_->Stop();
  loop_->Stop();
}

absl::Status ServerCatalog::StartNode() {
  absl::Status started;
  loop_->PostAndWait([&] { started = MakeNode(); });
  RETURN_IF_ERROR(started);
  RETURN_IF_ERROR(membership_->CheckIsNoCopy());
  if (!options_.listen.empty()) {
    std::vector<std::unique_ptr<grpc::Service>> others;
    others.push_back(desk_->MakeService());
    if (options_.tls.issues) others.push_back(MakeIssuer());
    ASSIGN_OR_RETURN(const SocketAddress address, ParseSocketAddress(options_.listen, 0));
    auto service =
        PeerService::Start({.address = address,
                            .tls = options_.tls,
                            .admits = options_.admits,
                            .incoming_snapshot_bytes = options_.incoming_snapshot_bytes,
                            .snapshot_directory = disk_->directory(),
                            .connections_per_client_max = options_.connections_per_client_max,
                            .handshake_timeout = options_.handshake_timeout,
                            .waiting = &desk_->counters().connections_waiting},
                           *this, std::move(others));
    if (!service.ok() && !options_.alone) return service.status();
    if (service.ok()) {
      service_ = *std::move(service);
    } else {
      PHAROS_LOG(kWarn, "agent.server", "Other datacenters cannot query this agent: %s",
                 std::string(service.status().message()));
    }
  }
  // Alone, it leads by the time that this returns.
  loop_->PostAndWait([&] {
    // Also before there is a cluster: who asks for something then is not kept waiting for ever.
    ticker_ = std::make_unique<LoopTimer>(loop_->uv());
    ticker_->Every(absl::Milliseconds(options_.heartbeat_ms), [this] {
      node_->RunKeyTimers(absl::ToUnixMillis(clock_.Now()));
      node_->Tick();
      Pulse();
      if (!engine_started_) return;
      UpdateGauges();
      UpdateDirectory();
    });
    if (membership_->MayStartAtOnce()) started = StartEngine(options_.bootstrap);
    if (started.ok()) membership_->StartSeeking();
  });
  return started;
}

absl::Status ServerCatalog::MakeNode() {
  RaftNodeOptions options;
  if (directory_ != nullptr) {
    absl::StatusOr<OpenedLog> log = OpenLog(*directory_, MakeSelf(options_, directory_->raft_id()));
    if (!log.ok()) return MarkDiskFailure(log.status());
    disk_ = std::make_unique<FileDisk>(std::move(log->database), std::move(log->state),
                                       directory_->reserve_path(), *loop_);
    options.peak_size = directory_->peak_size();
    const MutexLock lock(mutex_);
    cluster_id_ = directory_->cluster_id();
  } else {
    disk_ = std::make_unique<MemoryDisk>(
        nullptr, NowMs, [this](std::function<void()> work) { loop_->Post(std::move(work)); });
  }
  raft_id_ = directory_ != nullptr ? directory_->raft_id() : NewRaftId();
  options.self = MakeSelf(options_, raft_id_);
  options.engine = {.id = raft_id_,
                    .election_timeout_ms = options_.election_timeout_ms,
                    .heartbeat_ms = options_.heartbeat_ms,
                    .snapshot_entries = options_.snapshot_entries,
                    .snapshot_bytes = options_.snapshot_bytes,
                    .trailing_entries = options_.trailing_entries,
                    .trailing_bytes = options_.trailing_bytes,
                    .inflight_bytes = options_.inflight_bytes};
  options.hold = options_.hold;
  options.autopilot = options_.autopilot;
  options.seed = SecureRandomU64();
  options.makes_images = directory_ != nullptr;
  RaftNodeHost& host = *this;
  node_ = std::make_unique<RaftNode>(options, *disk_, host);
  node_->state_machine().SetTemporaryDirectory(options_.data_dir);
  node_->state_limit().SetOwn(state_limit_watch_.OwnBytesMax());
  published_ = &node_->state_machine().published();
  keys_ = std::make_unique<KeyAccess>(node_->state_machine().published_keys(), proposals_);
  if (!options_.listen.empty() && !options_.alone) RETURN_IF_ERROR(MakeClient());
  membership_ = MakeMembership();
  admin_ = std::make_unique<ServerAdmin>(*loop_, *node_, *membership_, clock_);
  if (!options_.listen.empty()) desk_ = MakeDesk();
  return absl::OkStatus();
}

std::unique_ptr<Membership> ServerCatalog::MakeMembership() {
  const auto start = [this](bool bootstrap) {
    const absl::Status started = StartEngine(bootstrap);
    if (!started.ok()) OnDiskFailure(started);
  };
  return std::make_unique<Membership>(
      Membership::Parts{
          .loop = *loop_,
          .node = *node_,
          .claims = claims_,
          .directory = directory_.get(),
          .client = client_.get(),
          .engine = {.is_started = [this] { return engine_started_; }, .start = start}},
      options_.join, options_.bootstrap);
}

absl::Status ServerCatalog::MakeClient() {
  PeerClientOptions client;
  client.self = node_->self();
  client.tls = options_.tls;
  client.queue_bytes = options_.queue_bytes;
  client.on_lost = [this](uint64_t id) { loop_->Post([this, id] { node_->PeerLost(id); }); };
  // Whatever comes to the loop, Settle follows it.
  client.on_connected = [this](uint64_t) { loop_->Post([] {}); };
  ASSIGN_OR_RETURN(client_, PeerClient::Make(std::move(client)));
  if (directory_ != nullptr) client_->SetClusterId(directory_->cluster_id());
  return absl::OkStatus();
}

std::unique_ptr<AgentDesk> ServerCatalog::MakeDesk() {
  return std::make_unique<AgentDesk>(AgentDesk::Server{
      .datacenter = options_.datacenter,
      .catalog = *this,
      .freshness = freshness_,
      .policy = options_.access == nullptr ? acl::Policy::kOff : options_.access->policy(),
      .make_image = [this](CatalogStream::ImageDone done) { admin_->TakeImage(std::move(done)); },
      .read_index =
          [this](ReadMode mode, const std::function<void(absl::StatusOr<uint64_t>)>& done) {
            const auto answer = [this, done](const absl::Status& status) {
              if (!status.ok()) return done(status);
              done(node_->state_machine().last_index());
            };
            if (!loop_->Post([this, mode, answer] { node_->Read(mode, answer); })) {
              done(absl::UnavailableError("the agent is stopping"));
            }
          }});
}

std::unique_ptr<grpc::Service> ServerCatalog::MakeIssuer() {
  const auto may_have = [this](const std::string& token, const std::string& node) -> absl::Status {
    if (options_.access == nullptr) return absl::OkStatus();
    if (options_.access->enabled() && knowledge() == Knowledge::kNothing) {
      return absl::FailedPreconditionError("the server has not loaded the ACL tokens yet");
    }
    const Published<registry::Snapshot>::ReadGuard snapshot(*published_);
    ASSIGN_OR_RETURN(const auto holder, options_.access->Resolve(*snapshot, token, clock_.Now()));
    return holder->Check(acl::Resource::kNode, acl::Level::kWrite, node);
  };
  return MakeCertificateService(
      {.own = options_.tls.source,
       .authority = {.certificate = options_.tls.issuer, .key = options_.issuer_key},
       .lifetime = options_.issued_lifetime,
       .may_have = may_have});
}

Subscription ServerCatalog::ServeRemote(PartCache& remote) {
  return desk_ == nullptr ? Subscription() : desk_->ServeRemote(remote);
}

Subscription ServerCatalog::ServeHttp(AgentDesk::HttpHandler handler) {
  return desk_ == nullptr ? Subscription() : desk_->ServeHttp(std::move(handler));
}

absl::Status ServerCatalog::StartEngine(bool bootstrap) {
  uv_prepare_init(loop_->uv(), &prepare_);
  uv_check_init(loop_->uv(), &check_);
  prepare_.data = check_.data = this;
  uv_prepare_start(
      &prepare_, [](uv_prepare_t* handle) { static_cast<ServerCatalog*>(handle->data)->Settle(); });
  uv_check_start(&check_,
                 [](uv_check_t* handle) { static_cast<ServerCatalog*>(handle->data)->Settle(); });
  engine_started_ = true;
  // Who was part of a cluster begins no other, even when nothing is left of its log.
  const absl::Status begun =
      node_->Start(bootstrap && (directory_ == nullptr || directory_->cluster_id().empty()));
  InspectStoredCatalog();
  Settle();
  return directory_ == nullptr ? begun : MarkDiskFailure(ExplainDamage(*directory_, begun));
}

void ServerCatalog::StopNode() {
  // Ends what runs on gRPC's threads while this thread can still do what they wait for.
  service_.reset();
  if (admin_ != nullptr) admin_->Stop();
  // So that the next start has the whole catalog before it has a leader.
  if (directory_ != nullptr && engine_started_) {
    const MonotonicTime deadline = MonotonicTime::Now() + kLastSnapshotMax;
    bool pending = false;
    loop_->PostAndWait([&] {
      pending = node_->snapshot_pending();
      if (pending) node_->RequestSnapshot();
    });
    while (pending && MonotonicTime::Now() < deadline) {
      absl::SleepFor(absl::Milliseconds(5));
      loop_->PostAndWait(
          [&] { pending = node_->snapshot_pending() && node_->is_snapshot_under_way(); });
    }
  }
  std::latch closed(1);
  loop_->PostAndWait([&] {
    if (node_ == nullptr) return closed.count_down();
    Drain();
    if (caught_up_) confirmed_.StoreStop(PositionOf(node_->engine()));
    ticker_.reset();
    if (membership_ != nullptr) membership_->Stop();
    if (engine_started_) {
      uv_prepare_stop(&prepare_);
      uv_check_stop(&check_);
    }
    node_->Close([&] { closed.count_down(); });
  });
  closed.wait();
  if (elsewhere_ != nullptr) elsewhere_->Stop();
  loop_->PostAndWait([] {});  // What it has posted uses the client.
  // It waits for gRPC's threads, which post to this one.
  client_.reset();
  loop_->PostAndWait([this] {
    if (prepare_.data != nullptr) {
      uv_close(reinterpret_cast<uv_handle_t*>(&prepare_), nullptr);
      uv_close(reinterpret_cast<uv_handle_t*>(&check_), nullptr);
    }
  });
}

void ServerCatalog::Propose(catalog::v1::Command command, Author author, Done done) {
  proposals_.Add(std::move(command), std::move(author), std::move(done));
}

void ServerCatalog::Drain() {
  std::vector<ProposalQueue::Proposal> proposals = proposals_.TakeAll();
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(*published_);
    std::erase_if(proposals, [&](ProposalQueue::Proposal& proposal) {
      if (proposal.keys != nullptr) return false;
      const auto check = [&](const catalog::v1::Command& command) {
        if (!proposal.author || options_.access == nullptr) return absl::OkStatus();
        return options_.access->CheckChange(*snapshot, *proposal.author, command, clock_.Now());
      };
      const auto may_remove = [&check](const catalog::v1::Command& removal) {
        return check(removal).ok();
      };
      absl::Status may = check(proposal.command);
      const bool is_own = !proposal.author && !IsLed() && own_changes_.IsOwn(proposal.command);
      if (may.ok())
        may = claims_.Admit(*snapshot, clock_.Monotonic(), proposal.command, may_remove);
      if (!may.ok()) proposal.done(may);
      if (may.ok() && is_own && engine_started_) own_changes_.Add(proposal.command);
      return !may.ok();
    });
  }
  for (ProposalQueue::Proposal& proposal : proposals) {
    node_->Propose({.command = std::move(proposal.command),
                    .entry = std::nullopt,
                    .done = std::move(proposal.done),
                    .keys = std::move(proposal.keys)});
  }
  // Not left to the turn's end: a log in memory hands what it has written to the loop, which then
  // does it before it waits again.
  if (engine_started_) Settle();
}

void ServerCatalog::Settle() {
  if (node_ == nullptr) return;
  // The agent proposes its own changes again when it is told that the catalog is the leader's.
  const bool discards = IsLed() && own_changes_.Discard(node_->state_machine());
  node_->Settle();
  if (own_changes_.has_waiting()) ApplyOwnChanges();
  const bool leads = node_->engine().is_leader();
  is_leader_.store(leads, std::memory_order_relaxed);
  has_leader_.store(node_->engine().leader() != 0, std::memory_order_relaxed);
  lease_until_ms_.store(node_->lease_until_ms(), std::memory_order_release);
  heard_leader_ms_.store(node_->heard_leader_ms(), std::memory_order_relaxed);
  const uint64_t leader = node_->engine().leader();
  if (leader != 0 && std::exchange(last_leader_, leader) != leader) ++counters_.leader_changes;
  if (leader != 0) stored_age_ms_.store(0, std::memory_order_relaxed);
  if (freshness_.load(std::memory_order_relaxed) != registry::Freshness::kFresh) CatchUp();
  if (discards) on_caught_up_.Emit();
}

bool ServerCatalog::IsLed() const {
  return node_->engine().leader() != 0 && node_->last_contact() <= kStaleAfter;
}

void ServerCatalog::ApplyOwnChanges() {
  if (IsLed() || freshness_.load() == registry::Freshness::kAbsent)
    return own_changes_.DropWaiting();
  StateMachine& state = node_->state_machine();
  // An election takes less, and the changes are then committed as usual.
  if (state.has_unpublished() || (caught_up_ && node_->last_contact() < kOwnChangesAfter)) return;
  own_changes_.ApplyWaiting(state);
  node_->Settle();
}

void ServerCatalog::InspectStoredCatalog() {
  started_ms_ = NowMs();
  has_stored_catalog_ = node_->state_machine().last_index() > 1;
  // What is in the log beyond it is applied when a leader says so.
  kept_whole_ =
      has_stored_catalog_ && node_->engine().last_index() == node_->engine().last_applied();
  if (directory_ == nullptr) return;
  const Published<registry::Snapshot>::ReadGuard snapshot(*published_);
  confirmed_.Load(absl::FromUnixSeconds(snapshot->changed_unix_s()));
  if (!has_stored_catalog_) return;
  stored_age_ms_ =
      std::max<int64_t>(0, absl::ToInt64Milliseconds(clock_.Monotonic() - confirmed_.time()));
  // A leader that lost its majority stops with entries that were never committed.
  if (confirmed_.StoppedAt(PositionOf(node_->engine()))) kept_whole_ = true;
}

registry::Freshness ServerCatalog::FreshnessWhileBehind() const {
  using registry::Freshness;
  if (!caught_up_ && !has_stored_catalog_) {
    // A follower that replays the log from its beginning passes through states that are long gone.
    const bool leads = is_leader() && node_->state_machine().last_index() > 1;
    return leads ? Freshness::kCatchingUp : Freshness::kAbsent;
  }
  if (clock_.Monotonic() - confirmed_.time() > options_.max_stale) return Freshness::kExpired;
  const bool is_starting = !caught_up_ && (!kept_whole_ || NowMs() - started_ms_ < kFindServerMs);
  return IsLed() || is_starting ? Freshness::kCatchingUp : Freshness::kStale;
}

void ServerCatalog::OnFresh() {
  if (freshness_.Set(registry::Freshness::kFresh) == registry::Freshness::kFresh) return;
  caught_up_ = true;
  confirmed_.Set(clock_.Monotonic());
  recorded_ms_ = pulsed_ms_ = 0;  // Both are due at the next tick.
  if (desk_ != nullptr) desk_->SetStaleSince(0);
  on_caught_up_.Emit();
}

void ServerCatalog::WatchContact() {
  if (freshness_.load() != registry::Freshness::kFresh) return;
  const absl::Duration silence = node_->last_contact();
  confirmed_.Set(clock_.Monotonic() - silence);
  if (silence > kStaleAfter || NowMs() - recorded_ms_ >= kRecordContactMs) {
    recorded_ms_ = NowMs();
    confirmed_.Store();
  }
  if (silence <= kStaleAfter) return;
  // Others may have gone on without this server.
  freshness_.Set(FreshnessWhileBehind());
  if (desk_ != nullptr) desk_->SetStaleSince(node_->heard_leader_ms());
  PHAROS_LOG(kWarn, "agent.server", "The catalog is stale: no leader for %s",
             absl::FormatDuration(kStaleAfter));
}

void ServerCatalog::CatchUp() {
  if (IsReadable(ReadMode::kDefault)) return OnFresh();
  const registry::Freshness freshness = FreshnessWhileBehind();
  if (freshness_.Set(freshness) != freshness && freshness == registry::Freshness::kExpired) {
    PHAROS_LOG(kWarn, "agent.server",
               "DNS has stopped answering from the catalog: no leader has confirmed it for more "
               "than %s (dns_config.max_stale)",
               absl::FormatDuration(options_.max_stale));
  }
  if (!has_leader() || std::exchange(catching_up_, true)) return;
  node_->Read(ReadMode::kDefault, [this](const absl::Status& status) {
    catching_up_ = false;
    if (status.ok()) OnFresh();
  });
}

Knowledge ServerCatalog::knowledge() const {
  if (caught_up_ || IsReadable(ReadMode::kDefault)) return Knowledge::kAll;
  return kept_whole_ ? Knowledge::kWhatItHas : Knowledge::kNothing;
}

void ServerCatalog::Pulse() {
  const uint64_t now = NowMs();
  if (desk_ == nullptr || now - pulsed_ms_ < kPulseMs) return;
  pulsed_ms_ = now;
  const ConsensusStatus status = MakeStatus();
  peer::v1::Pulse pulse;
  pulse.set_index(node_->state_machine().last_index());
  pulse.set_fingerprint(node_->state_machine().fingerprint());
  pulse.set_why_no_election(ToUtf8(status.why_no_election));
  *pulse.mutable_leader() = status.leader;
  pulse.set_last_contact_ms(absl::ToInt64Milliseconds(status.last_contact));
  pulse.set_behind(knowledge() != Knowledge::kAll);
  for (const AutopilotServer& server : status.autopilot.servers) {
    *pulse.add_servers() = server.server;
  }
  desk_->Tell(std::move(pulse));
}

void ServerCatalog::OnApplied(uint64_t index, Octets entry) {
  if (desk_ == nullptr) return;
  desk_->OnApplied(index, entry, node_->state_machine().previous_fingerprint());
}

void ServerCatalog::OnRestored(uint64_t index) {
  if (desk_ == nullptr) return;
  desk_->SetClusterId(node_->state_machine().cluster_id());
  desk_->OnRestored(index);
}

void ServerCatalog::OnEarlierEntries(const EarlierEntries& earlier) {
  if (desk_ != nullptr) desk_->OnEarlierEntries(earlier);
}

void ServerCatalog::ReportHealth(const AutopilotState& state) {
  counters_.healthy = state.healthy;
  counters_.failure_tolerance = static_cast<uint64_t>(state.failure_tolerance);
  ReportTrouble("agent.server", "The servers need attention",
                state.faults.empty() ? absl::OkStatus()
                                     : absl::UnavailableError(absl::StrJoin(state.faults, "; ")));
}

// Only the leader hears from all servers.
void ServerCatalog::AskLeaderForHealth() {
  if (is_leader() || NowMs() - health_asked_ms_ < kPulseMs) return;
  health_asked_ms_ = NowMs();
  node_->AskAutopilot([this](AutopilotState state) {
    JudgePool(membership_->pool_view(), state);
    ReportHealth(state);
  });
}

void ServerCatalog::UpdateGauges() {
  AskLeaderForHealth();
  membership_->WatchPool();
  if (const std::string& why = membership_->why_superseded(); !why.empty()) {
    const MutexLock lock(mutex_);
    unfit_ = {.cause = UnfitServer::Cause::kSuperseded, .why = why};
  }
  WatchContact();
  const RaftEngine& engine = node_->engine();
  counters_.term = engine.term();
  counters_.commit_index = engine.commit_index();
  counters_.applied_index = engine.last_applied();
  counters_.last_index = engine.last_index();
  counters_.snapshot_index = engine.snapshot_index();
  uint64_t voters = 0;
  AutopilotState autopilot = node_->autopilot_state();
  JudgePool(membership_->pool_view(), autopilot);
  sees_pool_ = !IsOutsider(autopilot, membership_->pool_view());
  for (const AutopilotServer& server : autopilot.servers) {
    if (server.role == RaftRole::kVoter) ++voters;
  }
  counters_.voters = voters;
  if (autopilot.known) ReportHealth(autopilot);
  counters_.verified_index = node_->divergence().verified_at();
  counters_.messages_invalid = engine.counters().messages_invalid;
  counters_.forwarded = node_->counters().forwarded;
  counters_.unknown_outcomes = node_->counters().unknown_outcomes;
  counters_.expired_sessions = node_->counters().expired_sessions;
  counters_.confirm_rounds = node_->counters().confirm_rounds;
  counters_.snapshots_taken = engine.counters().snapshots_taken;
  counters_.snapshots_installed = engine.counters().snapshots_installed;
  counters_.snapshots_sent = engine.counters().snapshots_sent;
  counters_.snapshots_failed = engine.counters().snapshots_failed;
  state_limit_watch_.Tick(*node_);
  const StateLimit& limit = node_->state_limit();
  counters_.state_bytes = limit.bytes();
  counters_.state_bytes_max = limit.bytes_max();
  counters_.state_refused = limit.refused();
  counters_.log_bytes = engine.log().Bytes(0, UINT64_MAX);
  counters_.disk_full = engine.counters().disk_full;
  if (client_ != nullptr) counters_.messages_dropped = client_->counters().dropped;
}

void ServerCatalog::UpdateDirectory() {
  if (directory_ == nullptr || node_->state_machine().cluster_id().empty()) return;
  const absl::Status kept = directory_->SetPeakSize(node_->peak_size());
  if (!kept.ok()) PHAROS_LOG(kWarn, "agent.raft", "%s", std::string(kept.message()));
}

bool ServerCatalog::IsReadable(ReadMode mode) const {
  if (mode == ReadMode::kStale) return true;
  const uint64_t lease = lease_until_ms_.load(std::memory_order_acquire);
  // Alone there is nobody to ask, whatever the mode.
  return lease == UINT64_MAX || (mode == ReadMode::kDefault && NowMs() < lease);
}

void ServerCatalog::WhenReadable(ReadMode mode, StatusDone done) {
  if (IsReadable(mode)) return done(absl::OkStatus());
  auto shared = std::make_shared<StatusDone>(std::move(done));
  const auto answer = [this, shared](const absl::Status& status) {
    if (status.ok()) OnFresh();
    (*shared)(status);
  };
  if (!loop_->Post([this, mode, answer] { node_->Read(mode, answer); })) {
    (*shared)(absl::UnavailableError("the agent is stopping"));
  }
}

absl::Duration ServerCatalog::last_contact() const {
  if (is_leader()) return absl::ZeroDuration();
  const uint64_t heard = heard_leader_ms_.load(std::memory_order_relaxed);
  return absl::Milliseconds(static_cast<int64_t>(NowMs() - std::min(NowMs(), heard)) +
                            stored_age_ms_.load(std::memory_order_relaxed));
}

ConsensusStatus ServerCatalog::MakeStatus() const {
  ConsensusStatus status;
  const RaftEngine& engine = node_->engine();
  status.is_leader = engine.is_leader();
  status.is_voter = node_->is_voter();
  if (engine.leader() != 0) {
    status.leader = node_->FindServer(engine.leader()).value_or(peer::v1::Server());
    status.leader.set_raft_id(engine.leader());
  }
  status.term = engine.term();
  status.commit_index = engine.commit_index();
  status.applied_index = engine.last_applied();
  status.last_index = engine.last_index();
  status.snapshot_index = engine.snapshot_index();
  status.state = engine.state();
  status.last_contact = node_->last_contact();
  status.autopilot = node_->autopilot_state();
  JudgePool(membership_->pool_view(), status.autopilot);
  status.cluster_id = node_->state_machine().cluster_id();
  status.why_no_election = membership_->WhyNoElection();
  status.other_clusters = membership_->DescribeOtherClusters();
  status.autopilot_options = node_->autopilot();
  status.autopilot_create_index = node_->state_machine().autopilot().create_index();
  status.autopilot_modify_index = node_->state_machine().autopilot().modify_index();
  return status;
}

void ServerCatalog::WithStatus(View view, std::function<void(ConsensusStatus)> done) {
  loop_->Post([this, view, done = std::move(done)] {
    if (view == View::kOwn) return done(MakeStatus());
    node_->AskAutopilot([this, done](AutopilotState state) {
      ConsensusStatus status = MakeStatus();
      status.autopilot = std::move(state);
      JudgePool(membership_->pool_view(), status.autopilot);
      done(std::move(status));
    });
  });
}

ConsensusStatus ServerCatalog::status() {
  ConsensusStatus status;
  loop_->PostAndWait([&] { status = MakeStatus(); });
  return status;
}

bool ServerCatalog::SendTo(uint64_t to, peer::v1::Message message) {
  const std::optional<peer::v1::Server> server = node_->FindServer(to);
  if (client_ == nullptr || !server || server->address().empty()) return false;
  return client_->Send(to, server->address(), std::move(message));
}

bool ServerCatalog::Reaches(uint64_t to) {
  const std::optional<peer::v1::Server> server = node_->FindServer(to);
  if (client_ == nullptr || !server || server->address().empty()) return false;
  return client_->Reaches(to, server->address());
}

void ServerCatalog::SendSnapshotTo(uint64_t to, peer::v1::InstallSnapshot info,
                                   std::shared_ptr<const Blob> image) {
  const auto verified = std::make_shared<absl::Status>();
  const auto send = [this, to, info = std::move(info), image, verified] {
    const std::optional<peer::v1::Server> server = node_->FindServer(to);
    if (!verified->ok()) {
      PHAROS_LOG(
          kError, "agent.raft",
          "The snapshot on this server's disk is damaged; writing a new one. Check the disk: %s",
          std::string(verified->message()));
      node_->ReplaceSnapshot();
    }
    if (!verified->ok() || client_ == nullptr || !server || server->address().empty()) {
      return node_->SnapshotSent(to);
    }
    PHAROS_LOG(kInfo, "agent.server", "Sending a snapshot: server=%s octets=%d", server->name(),
               image->size());
    client_->SendSnapshot(to, server->address(), info, image,
                          [this, to] { loop_->Post([this, to] { node_->SnapshotSent(to); }); });
  };
  // Receivers of earlier versions store it unchecked.
  RunElsewhere([image, verified] { *verified = VerifyImageFile(*image); }, send);
}

absl::Status ServerCatalog::OnPeer(const peer::v1::Server& from, uint64_t to,
                                   const std::string& cluster_id) {
  if (options_.alone) {
    return absl::FailedPreconditionError("this server is a standalone cluster");
  }
  if (to != raft_id_) {
    return absl::FailedPreconditionError(
        absl::StrFormat("this server has Raft ID %d, but the request is for %d", raft_id_, to));
  }
  if (from.datacenter() != options_.datacenter) {
    return absl::FailedPreconditionError(
        absl::StrFormat("this server is in datacenter \"%s\", but the peer is in \"%s\"",
                        options_.datacenter, from.datacenter()));
  }
  std::string ours;
  {
    const MutexLock lock(mutex_);
    ours = cluster_id_;
  }
  absl::Status known;
  if (cluster_id.empty()) {
    known = absl::FailedPreconditionError("the calling server does not belong to a cluster");
  } else if (ours.empty()) {
    // Holds up a thread of gRPC's, but only once, and before this server takes part in Raft.
    loop_->PostAndWait([&] { known = AdoptCluster(cluster_id); });
  } else if (cluster_id != ours) {
    known = absl::FailedPreconditionError(DescribeMismatch(ours, cluster_id));
  }
  if (!known.ok()) {
    PHAROS_LOG(kWarn, "agent.server", "Refused a server: server=%s address=%s: %s", from.name(),
               from.address(), std::string(known.message()));
    return known;
  }
  loop_->Post([this, from] { node_->Learn(from, true); });
  return absl::OkStatus();
}

absl::Status ServerCatalog::AdoptCluster(const std::string& cluster_id) {
  if (directory_ == nullptr)
    return absl::FailedPreconditionError("this server is a standalone cluster");
  RETURN_IF_ERROR(directory_->SetClusterId(cluster_id));
  OnClusterId(cluster_id);
  if (engine_started_) return absl::OkStatus();
  return StartEngine(false);
}

void ServerCatalog::OnMessages(uint64_t from, peer::v1::Envelope envelope) {
  const size_t octets = envelope.ByteSizeLong();
  const MutexLock lock(mutex_);
  // As a network would: what was lost is sent again.
  if (inbox_octets_ + octets > options_.queue_bytes && !inbox_.empty()) {
    ++counters_.inbox_dropped;
    return;
  }
  inbox_octets_ += octets;
  const bool wake = inbox_.empty();
  inbox_.push_back({from, std::move(envelope)});
  if (wake) loop_->Post([this] { ReadInbox(); });
}

void ServerCatalog::ReadInbox() {
  std::vector<Received> inbox;
  {
    const MutexLock lock(mutex_);
    inbox.swap(inbox_);
    inbox_octets_ = 0;
  }
  for (Received& received : inbox) {
    for (peer::v1::Message& message : *received.envelope.mutable_messages()) {
      node_->Receive(received.from, std::move(message));
    }
  }
}

void ServerCatalog::OnSnapshot(uint64_t from, peer::v1::InstallSnapshot info,
                               std::shared_ptr<Blob> image,
                               std::function<void(absl::Status)> done) {
  // Leaders of earlier versions send it unchecked.
  if (const absl::Status sound = VerifyImageFile(*image); !sound.ok()) {
    PHAROS_LOG(kError, "agent.raft", "Refused a damaged snapshot. Check the leader's disk: %s",
               std::string(sound.message()));
    return done(sound);
  }
  const bool posted =
      loop_->Post([this, from, info = std::move(info), image = std::move(image), done] {
        PHAROS_LOG(kInfo, "agent.server", "Received a snapshot: index=%d octets=%d",
                   info.last_index(), image->size());
        done(node_->ReceiveSnapshot(from, info, image)
                 ? absl::OkStatus()
                 : absl::UnavailableError("the server is busy taking its own snapshot"));
      });
  if (!posted) done(absl::UnavailableError("the agent is stopping"));
}

void ServerCatalog::OnIntroduce(peer::v1::IntroduceRequest request,
                                std::function<void(peer::v1::IntroduceResponse)> done) {
  if (options_.alone) return done({});
  const bool posted = loop_->Post(
      [this, request = std::move(request), done] { done(membership_->Answer(request)); });
  if (!posted) done({});
}

void ServerCatalog::RunElsewhere(std::function<void()> work, std::function<void()> done) {
  if (elsewhere_ == nullptr) elsewhere_ = std::make_unique<Loop>("raft-snapshot");
  elsewhere_->Post([this, work = std::move(work), done = std::move(done)] {
    work();
    malloc_trim(0);
    loop_->Post(done);
  });
}

void ServerCatalog::OnPublished(const registry::Changes& changes) {
  ++counters_.publications;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(*published_);
    claims_.OnPublished(*snapshot, changes);
  }
  if (desk_ != nullptr) desk_->OnPublished(changes);
  published_changes_.Emit(changes);
}

void ServerCatalog::OnClusterId(const std::string& cluster_id) {
  if (desk_ != nullptr) desk_->SetClusterId(cluster_id);
  if (directory_ == nullptr) return;
  {
    const MutexLock lock(mutex_);
    cluster_id_ = cluster_id;
  }
  if (client_ != nullptr) client_->SetClusterId(cluster_id);
  if (const absl::Status kept = directory_->SetClusterId(cluster_id); !kept.ok()) {
    if (absl::IsFailedPrecondition(kept)) OnFatal(std::string(kept.message()));
    OnDiskFailure(kept);
  }
}

std::string ServerCatalog::NewClusterId() { return NewUuid(); }

void ServerCatalog::OnDiverged(uint64_t index) {
  const std::string why =
      absl::StrFormat("its data differ from those of the other servers at index %d", index);
  CHECK(directory_ != nullptr);  // A server in memory has no peers.
  if (const absl::Status kept = directory_->DiscardLogAtNextOpen(); !kept.ok()) {
    return OnDiskFailure(absl::UnavailableError(absl::StrCat(why, ", and ", kept.message())));
  }
  const MutexLock lock(mutex_);
  unfit_ = {.cause = UnfitServer::Cause::kDiverged, .why = why};
}

void ServerCatalog::OnDiskFailure(const absl::Status& status) {
  const MutexLock lock(mutex_);
  unfit_ = {.cause = UnfitServer::Cause::kDiskFails, .why = std::string(status.message())};
}

std::optional<UnfitServer> ServerCatalog::unfit() const {
  const MutexLock lock(mutex_);
  return unfit_;
}

void ServerCatalog::OnFatal(const std::string& why) {
  PHAROS_LOG(kError, "agent.raft", "Stopping this server immediately to protect the data: %s", why);
  alarm(5);  // Standard error may be a pipe that nobody reads.
  std::cerr << "==> " << why << '\n';
  // No destructor may run: what they would write is what must not be written.
  _exit(1);
}

}  // namespace pharos::cluster
