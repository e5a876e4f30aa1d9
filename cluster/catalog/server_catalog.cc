#include "cluster/catalog/server_catalog.h"

#include <unistd.h>
#include <uv.h>

#include <future>
#include <iostream>
#include <utility>

#include "absl/strings/str_format.h"
#include "acl/replication.h"
#include "base/check.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"
#include "cluster/catalog/server_port.h"
#include "cluster/members/dns_catalog.h"
#include "cluster/members/inherited_acls.h"
#include "cluster/paths/freshness_limits.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kLastSnapshotMax = absl::Seconds(4);
constexpr absl::Duration kPulseInterval = absl::Seconds(1);
// The two steps of a handover end so long after its start.
constexpr absl::Duration kStepDownMax = absl::Milliseconds(1500);
constexpr absl::Duration kHandOverMax = absl::Milliseconds(2800);

ServerCatalogOptions InMemory(std::string datacenter) {
  ServerCatalogOptions options;
  options.datacenter = std::move(datacenter);
  return options;
}

LastContact::LogPosition PositionOf(const RaftEngine& engine) {
  return {.applied = engine.last_applied(), .last = engine.last_index()};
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
      last_contact_(
          options_.data_dir.empty() ? "" : DataDirectory::LastContactPath(options_.data_dir),
          clock),
      loop_(std::make_unique<Loop>("raft", Loop::Visits::kAllowed)),
      proposals_(
          *loop_, clock_, counters_, [this] { Drain(); }, options_.queue_bytes) {}

void ServerCatalog::Stop() {
  if (std::exchange(stopped_, true)) return;
  proposals_.Close();
  StopNode();
  if (desk_ != nullptr) desk_->Stop();
  storage_.Close();
  loop_->Stop();
}

absl::Status ServerCatalog::StartNode() {
  ASSIGN_OR_RETURN(const StoredServer stored, storage_.Open(*loop_));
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
    storage_.StartFrom(stored);
    const absl::Status& failure = node_->engine().failure();
    if (absl::IsDataLoss(failure) && !storage_.has_catalog() && !options_.runs_without_data) {
      started = failure;
      return;
    }
    storage_.Tick();
    membership_->StartSeeking();
  });
  return started;
}

absl::Status ServerCatalog::MakeNode(const StoredServer& stored) {
  RaftNodeOptions options;
  options.peak_size = stored.peak_size;
  options.self = storage_.MakeSelf(stored.raft_id);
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
  options.makes_images = storage_.has_files();
  if (storage_.keeps_log_in_memory()) {
    constexpr uint64_t kLogBytes = 2 << 20;
    options.engine.snapshot_bytes = std::min(options_.snapshot_bytes, kLogBytes);
    options.engine.trailing_bytes = std::min(options_.trailing_bytes, kLogBytes);
  }
  RaftNodeHost& host = *this;
  node_ = std::make_unique<RaftNode>(options, storage_.disk(), host);
  node_->state_machine().SetTemporaryDirectory(options_.data_dir);
  node_->state_limit().SetOwn(state_limit_watch_.OwnLimit(storage_.disk_bytes()));
  published_ = &node_->state_machine().published();
  if (options_.dns != nullptr) feeding_dns_ = options_.dns->Follow(*published_);
  keys_ = std::make_unique<KeyAccess>(node_->state_machine().published_keys(), proposals_);
  transport_ = std::make_unique<RaftTransport>(
      options_, *loop_, *node_, counters_,
      RaftTransport::Events{
          .adopt_cluster = [this](const std::string& id) { return storage_.AdoptCluster(id); },
          .introduce = [this](const auto& request) { return membership_->Answer(request); },
          .visited =
              [this] {
                if (prepare_) Settle();
              }});
  if (!options_.listen.empty() && !options_.alone) RETURN_IF_ERROR(transport_->Connect());
  membership_ = MakeMembership();
  storage_.Attach(*node_, *transport_, *membership_, stored);
  admin_ = std::make_unique<ServerAdmin>(*loop_, *node_, *membership_, clock_);
  if (!options_.listen.empty()) desk_ = MakeDesk();
  return absl::OkStatus();
}

std::unique_ptr<Membership> ServerCatalog::MakeMembership() {
  Membership::Host host = storage_.MakeMembershipHost();
  host.leaderless = [this] { return MonotonicTime::Now() - CurrentAt(); };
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
      .gossip_keys = options_.tls.gossip_keys,
      .catalog = *this,
      .freshness = freshness(),
      .is_held_up_by_disks = [this] { return is_blocked_.load(std::memory_order_relaxed); },
      .acls =
          [access = options_.access] {
            return access == nullptr ? ServersAcls()
                                     : ServersAcls{access->policy(), access->known_primary()};
          },
      .resolve_viewer =
          [this](const acl::State& state, const std::string& digest) {
            return options_.access == nullptr
                       ? acl::Authorizer::Everything()
                       : options_.access->ResolveViewer(state, digest, clock_.Now());
          },
      .make_image = [this](CatalogStream::ImageDone done) { admin_->TakeImage(std::move(done)); },
      .read_index =
          [this](ReadMode mode, const std::function<void(absl::StatusOr<uint64_t>)>& done) {
            const auto answer = [this, done](const absl::Status& status) {
              if (!status.ok()) return done(status);
              done(node_->state_machine().last_index());
            };
            if (!Read(mode, answer)) {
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

void ServerCatalog::PulseSoon() {
  loop_->Post([this] {
    if (desk_ != nullptr) Pulse();
  });
}

void ServerCatalog::HandOver(bool leaves) {
  const MonotonicTime began = MonotonicTime::Now();
  if (desk_ != nullptr && membership_->StepDown(leaves, began + kStepDownMax * TimeoutFactor()))
    desk_->SendAgentsAway(began + kHandOverMax * TimeoutFactor());
}

absl::Status ServerCatalog::Leave(absl::Duration timeout) {
  HandOver(/*leaves=*/true);
  RETURN_IF_ERROR(membership_->Leave(timeout));
  bool is_removed = false;
  loop_->PostAndWait([&] { is_removed = node_->is_retired(); });
  // The handover is skipped during an election, but the removal waits for its end.
  if (is_removed && desk_ != nullptr) desk_->SendAgentsAway(MonotonicTime::Now());
  return absl::OkStatus();
}

void ServerCatalog::OnEngineStarted(bool is_complete) {
  if (!std::exchange(is_settling_, true)) {
    // Before the loop waits, and after it has handled what woke it.
    const auto settle = [](auto* handle) { static_cast<ServerCatalog*>(handle->data)->Settle(); };
    uv_prepare_start(prepare_.Init(this, uv_prepare_init, loop_->uv()), settle);
    uv_check_start(check_.Init(this, uv_check_init, loop_->uv()), settle);
  }
  if (!freshness_.has_catalog() && storage_.has_catalog()) {
    const int64_t changed = Published<registry::Snapshot>::ReadGuard(*published_)->changed_unix_s();
    freshness_.OnLoaded(last_contact_.Load(absl::FromUnixSeconds(changed)),
                        is_complete && last_contact_.IsComplete(PositionOf(node_->engine())),
                        MonotonicTime::Now());
    // What is left of a damaged log is all that this server will have.
    if (!is_complete) freshness_.shared().SetWhole();
  }
  Settle();
}

void ServerCatalog::StopNode() {
  // Ends what runs on gRPC's threads while this thread can still do what they wait for.
  service_.reset();
  if (admin_ != nullptr) admin_->Stop();
  // So that the next start has the whole catalog before it has a leader.
  if (storage_.has_files() && node_ != nullptr) {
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
  std::promise<void> closed;
  loop_->PostAndWait([&] {
    if (node_ == nullptr) return closed.set_value();
    Drain();
    if (node_->engine().is_storing() && freshness().was_current())
      last_contact_.StoreStop(freshness_.current_at(), PositionOf(node_->engine()));
    ticker_.reset();
    storage_.Stop();
    if (membership_ != nullptr) membership_->Stop();
    prepare_.Close();
    check_.Close();
    node_->Close([&] { closed.set_value(); });
  });
  closed.get_future().wait();
  if (transport_ != nullptr) transport_->Stop();
}

void ServerCatalog::Drain() {
  CHECK(loop_->IsOwner());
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
      if (may.ok() && proposal.author) may = CheckIsKept(proposal.command);
      const bool is_own = !proposal.author && !IsLed() && own_changes_.IsOwn(proposal.command);
      if (may.ok())
        may = claims_.Admit(*snapshot, clock_.Monotonic(), proposal.command, may_remove);
      if (!may.ok()) proposal.done(may);
      if (may.ok() && proposal.author && desk_ != nullptr)
        CorrectSerfHealth(
            *snapshot, [this] { return desk_->Contacts(); }, proposal.command);
      if (may.ok() && is_own && storage_.has_started()) own_changes_.Add(proposal.command);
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
  if (storage_.has_started()) Settle();
}

void ServerCatalog::Settle() {
  CHECK(loop_->IsOwner());
  if (node_ == nullptr) return;
  if (is_joining_ || learns_acls_ || !node_->engine().has_configuration()) UpdateInheritedAcls();
  // The agent proposes its own changes again when it is told that the catalog is the leader's.
  const bool discards = IsLed() && own_changes_.Discard(node_->state_machine());
  node_->Settle();
  if (own_changes_.has_waiting()) ApplyOwnChanges();
  const bool leads = node_->engine().is_leader();
  if (!is_leader_.exchange(leads, std::memory_order_release) && leads) ++counters_.became_leader;
  const bool is_candidate = node_->engine().state() == RaftState::kCandidate;
  if (!std::exchange(is_candidate_, is_candidate) && is_candidate) ++counters_.became_candidate;
  const bool has_leader = node_->announced_leader() != 0;
  // Client agents hold their requests until they hear of a leader.
  if (!has_leader_.exchange(has_leader, std::memory_order_release) && has_leader) next_pulse_ = {};
  lease_end_.store(node_->reads().lease_end());
  is_blocked_.store(node_->lag().is_blocked() || !node_->engine().is_storing(),
                    std::memory_order_relaxed);
  const uint64_t leader = node_->engine().leader();
  if (leader != 0 && std::exchange(last_leader_, leader) != leader) {
    ++counters_.leader_changes;
    next_pulse_ = {};
  }
  current_at_.store(CurrentAt());
  if (!freshness_.is_fresh()) CatchUp();
  if (discards) on_caught_up_.Emit();
}

bool ServerCatalog::IsLed() const { return node_->engine().leader() != 0 && Lag() <= kStaleAfter; }

void ServerCatalog::ApplyOwnChanges() {
  if (IsLed() || freshness().load() == registry::Freshness::kAbsent)
    return own_changes_.DropWaiting();
  StateMachine& state = node_->state_machine();
  // An election takes less, and the changes are then committed as usual.
  if (state.has_unpublished() ||
      (last_leader_ != 0 && freshness().was_current() && Lag() < kOwnChangesAfter))
    return;
  own_changes_.ApplyWaiting(state);
  node_->Settle();
}

MonotonicTime ServerCatalog::CurrentAt() const {
  const MonotonicTime since_start = node_->lag().current_at();
  return last_leader_ == 0 && freshness_.has_catalog()
             ? std::min(freshness_.current_at(), since_start)
             : since_start;
}

void ServerCatalog::OnBehind() {
  const MonotonicTime now = MonotonicTime::Now();
  // Not so a follower: as it replays the log from its beginning, it passes through states that are
  // long gone.
  if (!freshness_.has_catalog() && is_leader() && storage_.has_catalog())
    freshness_.OnLoaded(now, false, now);
  const CatalogLag& lag = node_->lag();
  freshness_.OnBehind(
      node_->engine().leader() != 0 && !lag.is_blocked() && now - lag.heard() <= kStaleAfter, now);
}

void ServerCatalog::CheckStillFresh() {
  const MonotonicTime current_at = node_->lag().current_at();
  freshness_.OnCurrent(current_at);
  const bool is_stale = Lag() > kStaleAfter;
  // Otherwise the disk has an older catalog, or another one.
  if (node_->engine().is_storing())
    is_stale ? last_contact_.Store(current_at) : last_contact_.StoreIfDue(current_at);
  if (is_stale) OnBehind();
}

void ServerCatalog::OnFresh() {
  if (!IsLed() || !freshness_.OnCurrent(node_->lag().current_at())) return;
  next_pulse_ = {};
  are_parts_stale_ = false;
  if (desk_ != nullptr) desk_->SetStaleSince(0);
  on_caught_up_.Emit();
}

void ServerCatalog::CatchUp() {
  if (IsLed() && IsReadable(ReadMode::kDefault)) return OnFresh();
  // An only server that cannot store has every change, but no leader to confirm that.
  if (IsReadable(ReadMode::kDefault)) freshness_.shared().SetWasCurrent();
  OnBehind();
  if (!IsLed() || std::exchange(catching_up_, true)) return;
  node_->Read(ReadMode::kDefault, [this](const absl::Status& status) {
    catching_up_ = false;
    if (status.ok()) OnFresh();
  });
}

void ServerCatalog::Pulse() {
  const ConsensusStatus status = MakeStatus();
  peer::v1::Pulse pulse;
  pulse.set_index(node_->state_machine().last_index());
  pulse.set_fingerprint(node_->state_machine().fingerprint());
  pulse.set_cluster_id(status.cluster_id);
  restored_at_ =
      std::max(UnixMsOfId(status.cluster_id), UnixMsOfId(node_->state_machine().last_restore_id()));
  pulse.set_age_ms(absl::ToUnixMillis(clock_.Now()) - confirmed_at());
  pulse.set_why_no_election(ToUtf8(status.why_no_election));
  pulse.set_is_leader_elsewhere(status.is_leader_elsewhere);
  *pulse.mutable_leader() = status.leader;
  pulse.set_last_contact_ms(absl::ToInt64Milliseconds(status.last_contact));
  pulse.set_behind(!freshness().was_current());
  for (const AutopilotServer& server : status.autopilot.servers) {
    *pulse.add_servers() = server.server;
  }
  desk_->Tell(std::move(pulse));
}

void ServerCatalog::ReportContacts() {
  const RaftEngine& engine = node_->engine();
  if (!contacts_.TakeReportTurn(engine.leader(), MonotonicTime::Now())) return;
  peer::v1::Message message;
  message.mutable_contacts()->add_nodes(options_.node_key);
  if (desk_ != nullptr) {
    for (const uint64_t key : desk_->Contacts()) message.mutable_contacts()->add_nodes(key);
  }
  if (!engine.is_leader()) {
    SendTo(engine.leader(), std::move(message));
    return;
  }
  OnContacts(message.contacts());
  Contacts::ServerIds servers;
  for (const AutopilotServer& each : node_->servers().State().servers)
    servers[registry::LowerCase(each.server.name())] = each.server.node_id();
  contacts_.Update(std::move(servers), MonotonicTime::Now());
}

void ServerCatalog::UpdateInheritedAcls() {
  if (options_.access == nullptr) return;
  const acl::AccessControl& access = *options_.access;
  const bool has_members = node_->engine().has_configuration();
  is_joining_ = is_joining_ || !has_members;
  // Its log may begin with servers that are long gone.
  std::vector<peer::v1::Server> servers;
  if (is_joining_) {
    servers = node_->servers().known().All();
  } else {
    for (const AutopilotServer& each : node_->servers().State().servers)
      servers.push_back(each.server);
    ReportFault(FaultKind::kAclSettingsDiffer, CheckPoliciesAgree(servers));
  }
  const peer::v1::Server& self = node_->self();
  const acl::Policy before = access.servers_policy().value_or(acl::Policy::kOff);
  std::vector<peer::v1::Server> witnesses = servers;
  if (is_joining_) {
    std::erase_if(witnesses, [this](const peer::v1::Server& each) {
      return each.raft_id() != node_->engine().leader();
    });
  }
  InheritedAcls next = {.primary_datacenter = NextPrimary(self, witnesses)};
  if (access.options().follows_servers) {
    next.policy = NextInheritedPolicy(self, before, is_joining_, servers);
    next.lasting =
        std::min(NextInheritedPolicy(self, acl::Policy::kOff, is_joining_ || learns_acls_, servers),
                 access.options().remembers_up_to);
  }
  const auto is_self = [this](const RaftServer& each) { return each.id == node_->engine().id(); };
  bool has_learned = false;
  if (IsLed() && std::ranges::any_of(node_->engine().configuration(), is_self)) {
    is_joining_ = false;
    has_learned = std::exchange(learns_acls_, false);
  }
  if (options_.inherit_acls == nullptr) return;
  if (next.policy != before || next.lasting > access.own_policy() ||
      next.primary_datacenter != self.primary_datacenter()) {
    options_.inherit_acls(next);
    node_->SetOwnAcls(std::string(acl::PolicyWord(access.own_policy())), access.known_primary());
    if (desk_ != nullptr) desk_->OnAclsChanged();
  } else if (has_learned) {
    options_.inherit_acls(next);  // To store them.
  }
  replicating_server_ = access.enabled() ? DescribeReplicatingServer(self, servers) : "";
  ReportFault(FaultKind::kAclsInherited,
              access.policy() == access.configured_policy()
                  ? absl::OkStatus()
                  : absl::FailedPreconditionError("the default policy is " +
                                                  std::string(acl::PolicyWord(access.policy()))));
}

absl::Status ServerCatalog::CheckIsKept(const catalog::v1::Command& command) {
  if (replicating_server_.empty() || !command.has_acl() ||
      !acl::IsGlobalChange(node_->state_machine().acl(), command.acl())) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrFormat("Nothing was changed: %s, which would undo this change. State the same "
                      "primary_datacenter on all servers",
                      replicating_server_));
}

// This only saves copies, as the server that has admitted the request filters the records again. So
// it hides nothing if that server has a more open policy, or the token has been deleted since.
kv::Records::Sees ServerCatalog::VisibilityOf(const acl::v1::Author& author) {
  if (options_.access == nullptr) return nullptr;
  if (!author.default_deny() && options_.access->policy() == acl::Policy::kDeny) return nullptr;
  const acl::AccessControl::Result resolved = options_.access->Resolve(
      node_->state_machine().head(), author.secrets().empty() ? "" : author.secrets(0),
      clock_.Now(), author.default_deny() ? acl::Policy::kDeny : acl::Policy::kOff);
  if (!resolved.ok()) return nullptr;
  return [authorizer = *resolved](acl::Resource resource, std::string_view name) {
    return authorizer->May(resource, acl::Level::kRead, name);
  };
}

void ServerCatalog::OnApplied(uint64_t index, Octets entry) {
  CHECK(loop_->IsOwner());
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
  transport_->SendTogether([this] { node_->Tick(); });
  const bool is_pulse_due = MonotonicTime::Now() >= next_pulse_;
  if (is_pulse_due) next_pulse_ = MonotonicTime::Now() + kPulseInterval;
  if (is_pulse_due && desk_ != nullptr) Pulse();
  if (is_pulse_due || is_joining_) UpdateInheritedAcls();
  storage_.Tick();
  if (!storage_.has_started()) return;
  membership_->WatchPool();
  ReportContacts();
  if (options_.dns != nullptr) {
    options_.dns->OnCurrentAt(node_->lag().current_at(), MonotonicTime::Now());
    options_.dns->Refresh(*published_, MonotonicTime::Now());
  }
  if (freshness_.is_fresh()) CheckStillFresh();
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
  state_limit_watch_.Tick(*node_, storage_.disk_bytes());
  UpdateCounters(*node_, counters_);
  if (const PeerClient* client = transport_->client())
    counters_.messages_dropped = client->counters().dropped;
  // From version 1.45 on, libuv runs timers last, after the hooks that settle.
  if (prepare_) Settle();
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
  if (!Read(mode, answer)) (*shared)(absl::UnavailableError("the agent is stopping"));
}

bool ServerCatalog::Read(ReadMode mode, StatusDone done) {
  return loop_->Post([this, mode, done = std::move(done)] { node_->Read(mode, done); });
}

absl::Duration ServerCatalog::last_contact() const {
  if (is_leader() && !is_blocked_.load(std::memory_order_relaxed)) return absl::ZeroDuration();
  const MonotonicTime current_at = current_at_.load();
  return MonotonicTime::Now() - current_at;
}

void ServerCatalog::WithStatus(View view, std::function<void(ConsensusStatus)> done) {
  loop_->Dispatch([this, view, done = std::move(done)] {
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

void ServerCatalog::OnPublished(const registry::Changes& changes) {
  ++counters_.publications;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(*published_);
    claims_.OnPublished(*snapshot, changes);
  }
  if (desk_ != nullptr) desk_->OnPublished();
  published_changes_.Emit(changes);
}

void ServerCatalog::OnClusterId(const std::string& cluster_id) {
  if (is_joining_) UpdateInheritedAcls();  // Before the data that follow are published.
  if (desk_ != nullptr) desk_->SetClusterId(cluster_id);
  if (const absl::Status stored = storage_.OnClusterId(cluster_id); !stored.ok())
    OnFatal(std::string(stored.message()));
}

void ServerCatalog::OnFatal(const std::string& why) {
  PHAROS_LOG(kError, "agent.raft", "Stopping this server immediately to protect the data: %s", why);
  alarm(5);  // Standard error may be a pipe that nobody reads.
  std::cerr << "==> " << why << '\n';
  // No destructor may run: what they would write is what must not be written.
  _exit(1);
}

}  // namespace pharos::cluster
