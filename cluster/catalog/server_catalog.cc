#include "cluster/catalog/server_catalog.h"

#include <unistd.h>
#include <uv.h>

#include <iostream>
#include <latch>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/log.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/timeout_factor.h"
#include "base/trouble.h"
#include "base/utf8.h"
#include "cluster/catalog/server_port.h"
#include "cluster/catalog/source_report.h"
#include "cluster/follow/freshness_limits.h"
#include "cluster/raft/memory_disk.h"
#include "cluster/raft/open_log.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kLastSnapshotMax = absl::Seconds(4);
constexpr absl::Duration kPulseInterval = absl::Seconds(1);

ServerCatalogOptions InMemory(std::string datacenter) {
  ServerCatalogOptions options;
  options.datacenter = std::move(datacenter);
  return options;
}

LastContact::LogPosition PositionOf(const RaftEngine& engine) {
  return {.applied = engine.last_applied(), .last = engine.last_index()};
}

// A directory of another process, version or user is a mistake that is better found at once.
bool PreventsStart(const StoredServer& stored, const ServerCatalogOptions& options) {
  if (absl::IsFailedPrecondition(stored.fault)) return true;
  return !stored.is_readable && (absl::IsPermissionDenied(stored.fault) ||
                                 (absl::IsDataLoss(stored.fault) && !options.runs_without_data));
}

}  // namespace

ServerCatalog::ServerCatalog(std::string datacenter, const Clock& clock)
    : ServerCatalog(InMemory(std::move(datacenter)), clock, std::in_place) {
  CHECK(StartNode().ok());
}

absl::StatusOr<std::unique_ptr<ServerCatalog>> ServerCatalog::Start(ServerCatalogOptions options,
                                                                    const Clock& clock) {
  std::unique_ptr<ServerCatalog> catalog(
      new ServerCatalog(std::move(options), clock, std::in_place));
  RETURN_IF_ERROR(catalog->StartNode());
  return catalog;
}

ServerCatalog::ServerCatalog(ServerCatalogOptions options, const Clock& clock, std::in_place_t)
    : options_(std::move(options)),
      clock_(clock),
      freshness_(options_.data_dir.empty() ? "" : DataDirectory::LastContactPath(options_.data_dir),
                 clock, options_.max_stale),
      loop_(std::make_unique<Loop>("raft")),
      proposals_(
          *loop_, clock_, counters_, [this] { Drain(); }, options_.queue_bytes) {}

// Without a Raft ID, it is an observer.
peer::v1::Server ServerCatalog::MakeSelf(uint64_t raft_id) const {
  peer::v1::Server self;
  self.set_raft_id(raft_id != 0 ? raft_id : NewRaftId());
  self.set_is_observer(raft_id == 0);
  self.set_has_feed(true);
  self.set_name(options_.node_name);
  self.set_node_id(options_.node_id);
  self.set_address(options_.address);
  self.set_datacenter(options_.datacenter);
  self.set_version(options_.version);
  self.set_log_version(kLogVersion);
  self.set_bootstrap_expect(options_.bootstrap_expect);
  self.set_started_unix_ms(absl::ToUnixMillis(started_));
  return self;
}

void ServerCatalog::Stop() {
  if (std::exchange(stopped_, true)) return;
  proposals_.Close();
  StopNode();
  if (desk_ != nullptr) desk_->Stop();
  if (files_ != nullptr) files_->Stop();
  loop_->Stop();
  if (files_ != nullptr) EndSourceReport();
}

absl::Status ServerCatalog::StartNode() {
  StoredServer stored;
  if (options_.data_dir.empty()) {
    stored.raft_id = NewRaftId();
    disk_ = std::make_unique<MemoryDisk>(
        nullptr, NowMs, [this](std::function<void()> work) { loop_->Post(std::move(work)); });
  } else {
    auto files = std::make_unique<FileDisk>(options_.data_dir, MakeSelf(NewRaftId()), *loop_);
    files_ = files.get();
    disk_ = std::move(files);
    if (options_.is_node_id_temporary) {
      source_.Exclude(CatalogSource::Exclusion::kUnknownIdentity);
      stored.fault = absl::UnavailableError(absl::StrFormat(
          "%s could not be read at the start. Restart the agent once it can", options_.data_dir));
    } else {
      stored = files_->OpenAndWait({});
    }
    if (PreventsStart(stored, options_)) return stored.fault;
  }
  absl::Status started;
  loop_->PostAndWait([&] { started = MakeNode(stored); });
  RETURN_IF_ERROR(started);
  if (stored.fault.ok()) RETURN_IF_ERROR(membership_->CheckIsNoCopy());
  if (!options_.listen.empty()) {
    ASSIGN_OR_RETURN(service_, OpenServerPort({options_, *this, clock_, *transport_, *desk_}));
  }
  // Alone, it leads by the time that this returns.
  loop_->PostAndWait([&] {
    // Also before there is a cluster: who asks for something then is not kept waiting for ever.
    ticker_ = std::make_unique<LoopTimer>(loop_->uv());
    ticker_->Every(absl::Milliseconds(options_.heartbeat_ms), [this] { Tick(); });
    StartFrom(stored);
    const absl::Status& failure = node_->engine().failure();
    if (absl::IsDataLoss(failure) && !standing().has_catalog && !options_.runs_without_data) {
      started = failure;
      return;
    }
    WatchSource();
    membership_->StartSeeking();
  });
  return started;
}

absl::Status ServerCatalog::MakeNode(const StoredServer& stored) {
  RaftNodeOptions options;
  options.peak_size = stored_peak_size_ = stored.peak_size;
  options.self = MakeSelf(stored.raft_id);
  options.engine = {.id = options.self.raft_id(),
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
  options.makes_images = files_ != nullptr;
  RaftNodeHost& host = *this;
  node_ = std::make_unique<RaftNode>(options, *disk_, host);
  node_->state_machine().SetTemporaryDirectory(options_.data_dir);
  node_->state_limit().SetOwn(
      state_limit_watch_.OwnBytesMax(files_ == nullptr ? UINT64_MAX : files_->total_bytes()));
  published_ = &node_->state_machine().published();
  keys_ = std::make_unique<KeyAccess>(node_->state_machine().published_keys(), proposals_);
  transport_ = std::make_unique<RaftTransport>(
      options_, *loop_, *node_, counters_,
      RaftTransport::Events{
          .adopt_cluster = [this](const std::string& id) { return AdoptCluster(id); },
          .introduce = [this](const auto& request) { return membership_->Answer(request); }});
  if (!options_.listen.empty() && !options_.alone) RETURN_IF_ERROR(transport_->Connect());
  transport_->SetSnapshotDirectory(stored.fault.ok() ? disk_->directory() : "");
  transport_->SetClusterId(cluster_id_ = stored.cluster_id);
  membership_ = MakeMembership();
  membership_->OnOpened(stored.peers);
  // Before other servers can call, which would start an engine that has not stopped.
  if (!stored.fault.ok()) engine_started_ = true;
  admin_ = std::make_unique<ServerAdmin>(*loop_, *node_, *membership_, clock_);
  if (!options_.listen.empty()) desk_ = MakeDesk();
  return absl::OkStatus();
}

std::unique_ptr<Membership> ServerCatalog::MakeMembership() {
  using Exclusion = CatalogSource::Exclusion;
  const Membership::Host host = {
      .is_started = [this] { return engine_started_; },
      .start = [this](bool bootstrap) { StartEngine(bootstrap); },
      .cluster_id = [this] { return cluster_id_; },
      .keep_peers =
          [this](const auto& peers) {
            if (files_ != nullptr) files_->SetPeers(peers);
          },
      .observe = [this](const auto& cluster_id) { SetClusterId(cluster_id); },
      .stand_down = [this](const auto& cluster_id,
                           const auto& why) { Observe(Exclusion::kSuperseded, cluster_id, why); },
      .return_to_former =
          [this] {
            if (source_.exclusion() != Exclusion::kSuperseded) return;
            to_observe_.clear();
            source_.Exclude(Exclusion::kNone);
          },
      .yield_raft_id =
          [this](const auto& why) { Observe(Exclusion::kSharedIdentity, cluster_id_, why); },
      .leaderless = [this] { return Lag() + freshness_.stored_age(); }};
  return std::make_unique<Membership>(Membership::Parts{.loop = *loop_,
                                                        .node = *node_,
                                                        .claims = claims_,
                                                        .client = transport_->client(),
                                                        .host = host},
                                      options_.join, options_.bootstrap);
}

std::unique_ptr<AgentDesk> ServerCatalog::MakeDesk() {
  return std::make_unique<AgentDesk>(AgentDesk::Server{
      .datacenter = options_.datacenter,
      .catalog = *this,
      .freshness = freshness(),
      .is_held_up_by_disks = [this] { return is_blocked_.load(std::memory_order_relaxed); },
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

Subscription ServerCatalog::ServeRemote(PartCache& remote) {
  return desk_ == nullptr ? Subscription() : desk_->ServeRemote(remote);
}

Subscription ServerCatalog::ServeHttp(AgentDesk::HttpHandler handler) {
  return desk_ == nullptr ? Subscription() : desk_->ServeHttp(std::move(handler));
}

void ServerCatalog::StartFrom(const StoredServer& stored) {
  is_disk_open_ = stored.fault.ok();
  if (stored.fault.ok()) {
    if (membership_->MayStartAtOnce()) StartEngine(options_.bootstrap);
    return;
  }
  if (stored.is_readable) {
    node_->StartReadOnly(stored.fault, stored.is_complete);
  } else {
    node_->Stop(stored.fault);
  }
  OnEngineStarted(stored.is_complete);
}

void ServerCatalog::StartEngine(bool bootstrap) {
  // Who was part of a cluster begins no other, even when nothing is left of its log.
  const absl::Status begun = node_->Start(bootstrap && cluster_id_.empty());
  if (absl::IsDataLoss(begun)) node_->Stop(ExplainDamage(options_.data_dir, begun));
  OnEngineStarted(true);
}

void ServerCatalog::OnEngineStarted(bool is_complete) {
  engine_started_ = true;
  if (!std::exchange(is_settling_, true)) {
    // Before the loop waits, and after it has handled what woke it.
    const auto settle = [](auto* handle) { static_cast<ServerCatalog*>(handle->data)->Settle(); };
    uv_prepare_start(prepare_.Init(this, uv_prepare_init, loop_->uv()), settle);
    uv_check_start(check_.Init(this, uv_check_init, loop_->uv()), settle);
  }
  if (freshness().load() == registry::Freshness::kAbsent) {
    const int64_t changed = Published<registry::Snapshot>::ReadGuard(*published_)->changed_unix_s();
    freshness_.OnStart(standing().has_catalog, PositionOf(node_->engine()),
                       absl::FromUnixSeconds(changed));
    if (!is_complete && standing().has_catalog) freshness_.OnLoss();
  }
  Settle();
}

void ServerCatalog::WatchSource() {
  if (files_ == nullptr) return;
  const RaftEngine& engine = node_->engine();
  const bool is_unloaded = node_->Unload();
  if (is_unloaded && std::exchange(is_disk_open_, false)) files_->Close();
  if (engine.has_other_history() && source_.exclusion() == CatalogSource::Exclusion::kNone)
    source_.Exclude(CatalogSource::Exclusion::kOtherHistory);
  if (is_unloaded && !to_observe_.empty()) {
    const absl::Status why = engine.failure();
    peer::v1::Server observer = MakeSelf(0);
    if (source_.exclusion() == CatalogSource::Exclusion::kSharedIdentity)
      observer.set_shared_id(std::string(why.message()));
    SetClusterId(std::exchange(to_observe_, {}));
    ResetNode(observer, {});
    node_->DistrustState();
    node_->Stop(why);
  }
  const CatalogSource::State before = source_.state();
  const bool has_catalog = standing().has_catalog;
  if (const auto reopen =
          source_.Next({.is_storing = engine.is_storing(),
                        .is_unloaded = is_unloaded,
                        .is_led_by_other = !engine.is_leader() && engine.leader() != 0,
                        .has_catalog = has_catalog,
                        .is_state_trusted = engine.last_applied() > 0},
                       MonotonicTime::Now())) {
    if (reopen->discards_log) files_->DiscardLog();
    files_->Open({.may_create = reopen->may_create, .reads_despite_fault = !has_catalog},
                 [this](const StoredServer& stored) { OnReopened(stored); });
  }
  // Temporary files would fail or hang too.
  transport_->SetSnapshotDirectory(engine.is_storing() || source_.is_diverged() ? disk_->directory()
                                                                                : "");
  node_->state_machine().SetTemporaryDirectory(engine.is_storing() ? options_.data_dir : "");
  ReportSource(source_, before, engine, *disk_);
}

void ServerCatalog::OnReopened(const StoredServer& stored) {
  source_.OnOpened();
  is_disk_open_ = stored.fault.ok();
  if (ticker_ == nullptr || source_.exclusion() != CatalogSource::Exclusion::kNone) return;
  // The feed may have brought a catalog meanwhile.
  if (!stored.fault.ok() && (!stored.is_readable || standing().has_catalog)) {
    disk_->Load();  // Closes the snapshot.
    return node_->Stop(stored.fault);
  }
  if (!stored.cluster_id.empty() && stored.cluster_id != cluster_id_) {
    node_->DistrustState();
    SetClusterId(stored.cluster_id);
  }
  if (!cluster_id_.empty()) files_->SetClusterId(cluster_id_);
  ResetNode(MakeSelf(stored.raft_id), stored);
  engine_started_ = false;
  StartFrom(stored);
  WatchSource();
}

void ServerCatalog::ResetNode(const peer::v1::Server& self, const StoredServer& stored) {
  const bool is_new = self.raft_id() != node_->self().raft_id();
  node_->Reset(self, stored_peak_size_ = stored.peak_size);
  if (is_new) transport_->OnNewSelf();
  membership_->OnOpened(stored.peers);
}

void ServerCatalog::Observe(CatalogSource::Exclusion exclusion, const std::string& cluster_id,
                            const std::string& why) {
  source_.Exclude(exclusion);
  to_observe_ = cluster_id;
  node_->Stop(absl::FailedPreconditionError(why));
  WatchSource();
}

void ServerCatalog::StopNode() {
  // Ends what runs on gRPC's threads while this thread can still do what they wait for.
  service_.reset();
  if (admin_ != nullptr) admin_->Stop();
  // So that the next start has the whole catalog before it has a leader.
  if (files_ != nullptr && node_ != nullptr) {
    const MonotonicTime deadline = MonotonicTime::Now() + kLastSnapshotMax * TimeoutFactor();
    const RaftEngine& engine = node_->engine();
    const auto has_changed = [&engine] { return engine.snapshot_index() < engine.last_applied(); };
    bool pending = false;
    loop_->PostAndWait([&] {
      pending = engine.is_storing() && has_changed();
      if (pending) node_->RequestSnapshot();
    });
    while (pending && MonotonicTime::Now() < deadline) {
      absl::SleepFor(absl::Milliseconds(5));
      loop_->PostAndWait([&] { pending = has_changed() && engine.is_taking_snapshot(); });
    }
  }
  std::latch closed(1);
  loop_->PostAndWait([&] {
    if (node_ == nullptr) return closed.count_down();
    Drain();
    if (node_->engine().is_storing()) freshness_.OnStop(PositionOf(node_->engine()));
    ticker_.reset();
    if (membership_ != nullptr) membership_->Stop();
    prepare_.Close();
    check_.Close();
    node_->Close([&] { closed.count_down(); });
  });
  closed.wait();
  if (transport_ != nullptr) transport_->Stop();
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
  is_leader_.store(leads, std::memory_order_release);
  has_leader_.store(node_->engine().leader() != 0, std::memory_order_release);
  lease_end_.store(node_->reads().lease_end());
  is_blocked_.store(node_->lag().is_blocked() || !node_->engine().is_storing(),
                    std::memory_order_relaxed);
  current_at_.store(node_->lag().current_at());
  const uint64_t leader = node_->engine().leader();
  if (leader != 0 && std::exchange(last_leader_, leader) != leader) ++counters_.leader_changes;
  if (leader != 0) freshness_.OnLeaderKnown();
  if (freshness().load(std::memory_order_relaxed) != registry::Freshness::kFresh) CatchUp();
  if (discards) on_caught_up_.Emit();
}

bool ServerCatalog::IsLed() const { return node_->engine().leader() != 0 && Lag() <= kStaleAfter; }

void ServerCatalog::ApplyOwnChanges() {
  if (IsLed() || freshness().load() == registry::Freshness::kAbsent)
    return own_changes_.DropWaiting();
  StateMachine& state = node_->state_machine();
  // An election takes less, and the changes are then committed as usual.
  if (state.has_unpublished() ||
      (freshness_.knowledge() == Knowledge::kAll && Lag() < kOwnChangesAfter))
    return;
  own_changes_.ApplyWaiting(state);
  node_->Settle();
}

ServerFreshness::Standing ServerCatalog::standing() const {
  const CatalogLag& lag = node_->lag();
  return {.is_leader = is_leader(),
          .is_led = node_->engine().leader() != 0 && !lag.is_blocked() &&
                    MonotonicTime::Now() - lag.heard() <= kStaleAfter,
          .has_catalog = node_->state_machine().last_index() > 1,
          .is_storing = node_->engine().is_storing()};
}

void ServerCatalog::OnFresh() {
  if (!IsLed() || !freshness_.OnConfirmed()) return;
  next_pulse_ = {};
  are_parts_stale_ = false;
  if (desk_ != nullptr) desk_->SetStaleSince(0);
  on_caught_up_.Emit();
}

void ServerCatalog::CatchUp() {
  if (IsLed() && IsReadable(ReadMode::kDefault)) return OnFresh();
  freshness_.OnBehind(standing());
  if (!IsLed() || std::exchange(catching_up_, true)) return;
  node_->Read(ReadMode::kDefault, [this](const absl::Status& status) {
    catching_up_ = false;
    if (status.ok()) OnFresh();
  });
}

Knowledge ServerCatalog::knowledge() const {
  return IsReadable(ReadMode::kDefault) ? Knowledge::kAll : freshness_.knowledge();
}

void ServerCatalog::Pulse() {
  const ConsensusStatus status = MakeStatus();
  peer::v1::Pulse pulse;
  pulse.set_index(node_->state_machine().last_index());
  pulse.set_fingerprint(node_->state_machine().fingerprint());
  pulse.set_cluster_id(status.cluster_id);
  pulse.set_age_ms(absl::ToInt64Milliseconds(
      std::min(AgeOfId(status.cluster_id, clock_.Now()),
               AgeOfId(node_->state_machine().last_restore_id(), clock_.Now()))));
  pulse.set_why_no_election(ToUtf8(status.why_no_election));
  *pulse.mutable_leader() = status.leader;
  pulse.set_last_contact_ms(absl::ToInt64Milliseconds(status.last_contact));
  pulse.set_behind(knowledge() != Knowledge::kAll);
  for (const AutopilotServer& server : status.autopilot.servers) {
    *pulse.add_servers() = server.server;
  }
  desk_->Tell(std::move(pulse));
  const std::string ahead = desk_->AgentAhead();
  ReportTrouble("agent.server", "Client agents have changes that the servers have lost",
                ahead.empty()
                    ? absl::OkStatus()
                    : absl::DataLossError(absl::StrFormat("run `pharos status` on %s", ahead)));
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

void ServerCatalog::Tick() {
  node_->RunKeyTimers(absl::ToUnixMillis(clock_.Now()));
  node_->Tick();
  const bool is_pulse_due = MonotonicTime::Now() >= next_pulse_;
  if (is_pulse_due) next_pulse_ = MonotonicTime::Now() + kPulseInterval;
  if (is_pulse_due && desk_ != nullptr) Pulse();
  WatchSource();
  if (!engine_started_) return;
  membership_->WatchPool();
  freshness_.OnSilence(Lag(), standing());
  if (desk_ != nullptr && freshness().load() != registry::Freshness::kFresh &&
      !std::exchange(are_parts_stale_, true)) {
    desk_->SetStaleSince(node_->lag().current_at().millis());
  }
  AutopilotState own = node_->servers().State();
  JudgePool(membership_->pool_view(), own);
  sees_pool_ = !IsOutsider(own, membership_->pool_view());
  if (own.known) {
    ReportClusterHealth(own, node_->engine().id(), counters_);
  } else if (is_pulse_due) {
    // Only the leader hears from all servers.
    node_->AskAutopilot([this](AutopilotState state) {
      JudgePool(membership_->pool_view(), state);
      ReportClusterHealth(state, node_->engine().id(), counters_);
    });
  }
  state_limit_watch_.Tick(*node_, files_ == nullptr ? UINT64_MAX : files_->total_bytes());
  UpdateCounters(*node_, counters_);
  if (const PeerClient* client = transport_->client())
    counters_.messages_dropped = client->counters().dropped;
  if (files_ == nullptr || !node_->engine().is_storing() ||
      node_->state_machine().cluster_id().empty())
    return;
  if (std::exchange(stored_peak_size_, node_->peak_size()) != node_->peak_size())
    files_->SetPeakSize(stored_peak_size_);
}

bool ServerCatalog::IsReadable(ReadMode mode) const {
  return mode == ReadMode::kStale ||
         IsCoveredByLease(mode, lease_end_.load(), [] { return MonotonicTime::Now(); });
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
  if (is_leader() && !is_blocked_.load(std::memory_order_relaxed)) return absl::ZeroDuration();
  const MonotonicTime current_at = current_at_.load();
  return MonotonicTime::Now() - current_at + freshness_.stored_age();
}

void ServerCatalog::WithStatus(View view, std::function<void(ConsensusStatus)> done) {
  loop_->Post([this, view, done = std::move(done)] {
    if (view == View::kOwn) return done(MakeStatus());
    node_->AskAutopilot([this, done](AutopilotState state) {
      ConsensusStatus status = MakeStatus();
      status.is_replacing = state.replacement == node_->engine().id();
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

absl::Status ServerCatalog::AdoptCluster(const std::string& cluster_id) {
  if (files_ == nullptr)
    return absl::FailedPreconditionError("this server is a standalone cluster");
  // Another server may have called at the same time.
  if (!cluster_id_.empty() && cluster_id_ != cluster_id)
    return absl::FailedPreconditionError(DescribeMismatch(cluster_id_, cluster_id));
  OnClusterId(cluster_id);
  if (!engine_started_) StartEngine(false);
  return absl::OkStatus();
}

void ServerCatalog::SetClusterId(const std::string& cluster_id) {
  transport_->SetClusterId(cluster_id_ = cluster_id);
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
  // A recovery that could not be carried out has left the former log.
  if (IsLaterRecovery(cluster_id_, cluster_id)) return;
  if (files_ == nullptr || cluster_id == cluster_id_) return;
  if (!cluster_id_.empty()) {
    // Others' messages are compared before, so this is what the server's own log has begun again.
    OnFatal(absl::StrFormat(
        "%s/raft belongs to cluster %s, but its log belongs to cluster %s: the log is damaged and "
        "its first entries are lost. %s",
        options_.data_dir, cluster_id_, cluster_id, HowToStartOver(options_.data_dir)));
  }
  SetClusterId(cluster_id);
  files_->SetClusterId(cluster_id);
}

void ServerCatalog::OnDiverged(uint64_t index) {
  CHECK(files_ != nullptr);  // A server in memory has no peers.
  source_.OnDiverged(MonotonicTime::Now());
  if (source_.is_diverged_again()) return;
  PHAROS_LOG(kError, "agent.server",
             "This server has diverged: its data differ from those of the other servers at index "
             "%d. Fetching the leader's data; the former log is kept "
             "in raft/log.old. Check this machine's disk and memory",
             index);
}

void ServerCatalog::OnFatal(const std::string& why) {
  PHAROS_LOG(kError, "agent.raft", "Stopping this server immediately to protect the data: %s", why);
  alarm(5);  // Standard error may be a pipe that nobody reads.
  std::cerr << "==> " << why << '\n';
  // No destructor may run: what they would write is what must not be written.
  _exit(1);
}

}  // namespace pharos::cluster
