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
#include "base/utf8.h"
#include "cluster/catalog/server_port.h"
#include "cluster/follow/freshness_limits.h"
#include "cluster/raft/file_disk.h"
#include "cluster/raft/memory_disk.h"
#include "cluster/raft/open_log.h"
#include "cluster/raft/troubles.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kLastSnapshotMax = absl::Seconds(4);
constexpr absl::Duration kPulseInterval = absl::Seconds(1);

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
      freshness_(directory_ == nullptr ? "" : directory_->last_contact_path(), clock,
                 options_.max_stale),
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
    ASSIGN_OR_RETURN(service_, OpenServerPort({options_, *this, clock_, *transport_, *desk_,
                                               disk_->directory()}));
  }
  // Alone, it leads by the time that this returns.
  loop_->PostAndWait([&] {
    // Also before there is a cluster: who asks for something then is not kept waiting for ever.
    ticker_ = std::make_unique<LoopTimer>(loop_->uv());
    ticker_->Every(absl::Milliseconds(options_.heartbeat_ms), [this] { Tick(); });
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
  } else {
    disk_ = std::make_unique<MemoryDisk>(
        nullptr, NowMs, [this](std::function<void()> work) { loop_->Post(std::move(work)); });
  }
  const uint64_t raft_id = directory_ != nullptr ? directory_->raft_id() : NewRaftId();
  options.self = MakeSelf(options_, raft_id);
  options.engine = {.id = raft_id,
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
  transport_ = std::make_unique<RaftTransport>(
      options_, *loop_, *node_, counters_,
      RaftTransport::Events{
          .adopt_cluster = [this](const std::string& id) { return AdoptCluster(id); },
          .introduce = [this](const auto& request) { return membership_->Answer(request); }});
  if (!options_.listen.empty() && !options_.alone) RETURN_IF_ERROR(transport_->Connect());
  if (directory_ != nullptr) transport_->SetClusterId(directory_->cluster_id());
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
          .client = transport_->client(),
          .engine = {.is_started = [this] { return engine_started_; }, .start = start}},
      options_.join, options_.bootstrap);
}

std::unique_ptr<AgentDesk> ServerCatalog::MakeDesk() {
  return std::make_unique<AgentDesk>(AgentDesk::Server{
      .datacenter = options_.datacenter,
      .catalog = *this,
      .freshness = freshness(),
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

absl::Status ServerCatalog::StartEngine(bool bootstrap) {
  // Before the loop waits, and after it has handled what woke it.
  const auto settle = [](auto* handle) { static_cast<ServerCatalog*>(handle->data)->Settle(); };
  uv_prepare_start(prepare_.Init(this, uv_prepare_init, loop_->uv()), settle);
  uv_check_start(check_.Init(this, uv_check_init, loop_->uv()), settle);
  engine_started_ = true;
  // Who was part of a cluster begins no other, even when nothing is left of its log.
  const absl::Status begun =
      node_->Start(bootstrap && (directory_ == nullptr || directory_->cluster_id().empty()));
  const int64_t changed = Published<registry::Snapshot>::ReadGuard(*published_)->changed_unix_s();
  freshness_.OnStart(standing().has_catalog, PositionOf(node_->engine()),
                     absl::FromUnixSeconds(changed));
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
    const RaftEngine& engine = node_->engine();
    const auto has_changed = [&engine] { return engine.snapshot_index() < engine.last_applied(); };
    bool pending = false;
    loop_->PostAndWait([&] {
      pending = has_changed();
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
    freshness_.OnStop(PositionOf(node_->engine()));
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
  is_leader_.store(leads, std::memory_order_relaxed);
  has_leader_.store(node_->engine().leader() != 0, std::memory_order_relaxed);
  lease_end_.store(node_->reads().lease_end());
  leader_heard_.store(node_->servers().leader_heard());
  const uint64_t leader = node_->engine().leader();
  if (leader != 0 && std::exchange(last_leader_, leader) != leader) ++counters_.leader_changes;
  if (leader != 0) freshness_.OnLeaderKnown();
  if (freshness().load(std::memory_order_relaxed) != registry::Freshness::kFresh) CatchUp();
  if (discards) on_caught_up_.Emit();
}

bool ServerCatalog::IsLed() const {
  return node_->engine().leader() != 0 && node_->servers().last_contact() <= kStaleAfter;
}

void ServerCatalog::ApplyOwnChanges() {
  if (IsLed() || freshness().load() == registry::Freshness::kAbsent)
    return own_changes_.DropWaiting();
  StateMachine& state = node_->state_machine();
  // An election takes less, and the changes are then committed as usual.
  if (state.has_unpublished() || (freshness_.knowledge() == Knowledge::kAll &&
                                  node_->servers().last_contact() < kOwnChangesAfter))
    return;
  own_changes_.ApplyWaiting(state);
  node_->Settle();
}

ServerFreshness::Standing ServerCatalog::standing() const {
  return {.is_leader = is_leader(),
          .is_led = IsLed(),
          .has_catalog = node_->state_machine().last_index() > 1};
}

void ServerCatalog::OnFresh() {
  if (!freshness_.OnConfirmed()) return;
  next_pulse_ = {};
  if (desk_ != nullptr) desk_->SetStaleSince(0);
  on_caught_up_.Emit();
}

void ServerCatalog::CatchUp() {
  if (IsReadable(ReadMode::kDefault)) return OnFresh();
  freshness_.OnBehind(standing());
  if (!has_leader() || std::exchange(catching_up_, true)) return;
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

void ServerCatalog::Tick() {
  node_->RunKeyTimers(absl::ToUnixMillis(clock_.Now()));
  node_->Tick();
  const bool is_pulse_due = MonotonicTime::Now() >= next_pulse_;
  if (is_pulse_due) next_pulse_ = MonotonicTime::Now() + kPulseInterval;
  if (is_pulse_due && desk_ != nullptr) Pulse();
  if (!engine_started_) return;
  membership_->WatchPool();
  if (const std::string& why = membership_->why_superseded(); !why.empty()) {
    SetUnfit(UnfitServer::Cause::kSuperseded, why);
  }
  if (freshness_.OnSilence(node_->servers().last_contact(), standing()) && desk_ != nullptr) {
    desk_->SetStaleSince(node_->servers().leader_heard().millis());
  }
  AutopilotState own = node_->servers().State();
  JudgePool(membership_->pool_view(), own);
  sees_pool_ = !IsOutsider(own, membership_->pool_view());
  if (own.known) {
    ReportClusterHealth(own, counters_);
  } else if (is_pulse_due) {
    // Only the leader hears from all servers.
    node_->AskAutopilot([this](AutopilotState state) {
      JudgePool(membership_->pool_view(), state);
      ReportClusterHealth(state, counters_);
    });
  }
  state_limit_watch_.Tick(*node_);
  UpdateCounters(*node_, counters_);
  if (const PeerClient* client = transport_->client())
    counters_.messages_dropped = client->counters().dropped;
  if (directory_ == nullptr || node_->state_machine().cluster_id().empty()) return;
  const absl::Status kept = directory_->SetPeakSize(node_->peak_size());
  if (!kept.ok()) PHAROS_LOG(kWarn, "agent.raft", "%s", std::string(kept.message()));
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
  if (is_leader()) return absl::ZeroDuration();
  const MonotonicTime heard = leader_heard_.load();
  return MonotonicTime::Now() - heard + freshness_.stored_age();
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

absl::Status ServerCatalog::AdoptCluster(const std::string& cluster_id) {
  if (directory_ == nullptr)
    return absl::FailedPreconditionError("this server is a standalone cluster");
  RETURN_IF_ERROR(directory_->SetClusterId(cluster_id));
  OnClusterId(cluster_id);
  if (engine_started_) return absl::OkStatus();
  return StartEngine(false);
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
  transport_->SetClusterId(cluster_id);
  if (const absl::Status kept = directory_->SetClusterId(cluster_id); !kept.ok()) {
    if (absl::IsFailedPrecondition(kept)) OnFatal(std::string(kept.message()));
    OnDiskFailure(kept);
  }
}

void ServerCatalog::OnDiverged(uint64_t index) {
  const std::string why =
      absl::StrFormat("its data differ from those of the other servers at index %d", index);
  CHECK(directory_ != nullptr);  // A server in memory has no peers.
  if (const absl::Status kept = directory_->DiscardLogAtNextOpen(); !kept.ok()) {
    return OnDiskFailure(absl::UnavailableError(absl::StrCat(why, ", and ", kept.message())));
  }
  SetUnfit(UnfitServer::Cause::kDiverged, why);
}

void ServerCatalog::SetUnfit(UnfitServer::Cause cause, std::string why) {
  const MutexLock lock(mutex_);
  unfit_ = {.cause = cause, .why = std::move(why)};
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
