#include "cluster/catalog/replica_catalog.h"

#include <malloc.h>
#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/memory/usable_memory.h"
#include "base/status_macros.h"
#include "base/storage/store_later.h"
#include "cluster/catalog/followed_cluster.h"
#include "cluster/paths/freshness_limits.h"
#include "cluster/raft/peer_status.h"
#include "registry/snapshot/server_service.h"

namespace pharos::cluster {
namespace {

ClusterChoice::NodeIds ServersInCatalog(const registry::Snapshot& catalog) {
  ClusterChoice::NodeIds ids;
  const registry::ServiceEntry* const servers = catalog.FindService(registry::kServerService);
  if (servers == nullptr) return ids;
  for (const auto& server : servers->instances) {
    if (const auto ip = IpAddress::Parse(server->node->address.str())) {
      const SocketAddress address{*ip, static_cast<uint16_t>(server->service->port)};
      ids[address.ToString()] = server->node->id.str();
    }
  }
  return ids;
}

}  // namespace

absl::StatusOr<std::unique_ptr<ReplicaCatalog>> ReplicaCatalog::Start(ReplicaOptions options,
                                                                      const Clock& clock) {
  RETURN_IF_ERROR(CheckPeerTls(options.tls));
  std::unique_ptr<ReplicaCatalog> replica(new ReplicaCatalog(std::move(options), clock));
  replica->loop_.PostAndWait([&replica] { replica->Open(); });
  return replica;
}

ReplicaCatalog::ReplicaCatalog(ReplicaOptions options, const Clock& clock)
    : options_(std::move(options)),
      clock_(clock),
      follower_(options_.datacenter, options_.node_name, options_.own_tokens,
                [this](const std::string& offered_id) { return Admit(offered_id); }),
      link_(loop_, calls_, options_.tls, replica_counters_,
            ServerChoice(options_.node_name, options_.join,
                         (MonotonicTime::Now() + options_.join_after).millis()),
            {.make_request =
                 [this] {
                   offer_ = {};
                   offer_.servers = {link_.server()->address};
                   peer::v1::FollowRequest request = follower_.Begin();
                   request.set_pulses_only(options_.pulses_only);
                   request.set_node_key(options_.node_key);
                   request.set_is_unreachable(is_unreachable_);
                   request.set_pool_cluster_id(pool_cluster_id_);
                   for (const uint64_t key : options_.tls.gossip_keys->Sent())
                     request.add_key_fingerprints(key);
                   request.set_refused_cluster_id(link_.clusters().refused());
                   return request;
                 },
             .on_response = [this](const auto& response) { OnResponse(response); },
             .on_lost = [this] { OnServerLost(); }}),
      requests_({.loop = loop_,
                 .calls = calls_,
                 .link = link_,
                 .counters = counters_,
                 .replica_counters = replica_counters_,
                 .hold = options_.hold,
                 .on_answer = [this] { Settle(); },
                 .on_commit_index =
                     [this](uint64_t index) {
                       if (!link_.is_following() || index >= follower_.begun_at() ||
                           follower_.is_server_foreign())
                         return;
                       LeaveServer(follower_.Diverge(), true);
                     }}),
      proposals_(
          loop_, clock, counters_, [this] { Drain(); }, options_.queue_bytes) {
  if (options_.data_dir.empty() || options_.pulses_only) return;
  saver_ = std::make_unique<ReplicaSaver>(options_.data_dir, follower_, clock, replica_counters_,
                                          options_.max_stale);
}

void ReplicaCatalog::Open() {
  using enum FollowedCluster::Kind;
  link_.clusters().SetRestartInPlace(options_.is_restart_in_place);
  if (!options_.pulses_only) {
    if (options_.dns != nullptr) feeding_dns_ = options_.dns->Follow(published());
  } else if (const auto stored =
                 FollowedCluster::Load(kCurrent, options_.data_dir, options_.datacenter)) {
    SetClusterId(stored->id);
    link_.clusters().OnLoaded(clock_.FromDate(stored->followed_at));
  }
  if (const auto current_at = saver_ == nullptr ? std::nullopt : saver_->Load()) {
    SetClusterId(follower_.cluster_id());
    leader_contact_.store(std::min(*current_at, MonotonicTime::Now()));
    link_.clusters().OnLoaded(*current_at);
    replica_counters_.has_catalog = 1;
    Publish();
    link_.clusters().SetOwnNodeIds(
        ServersInCatalog(*Published<registry::Snapshot>::ReadGuard(published())));
    freshness_.OnLoaded(*current_at, true, MonotonicTime::Now());
    malloc_trim(0);
  }
  if (const auto pool = FollowedCluster::Load(kInPool, options_.data_dir, options_.datacenter))
    pool_cluster_id_ = pool->id;
  const auto former = FollowedCluster::Load(kFormer, options_.data_dir, options_.datacenter);
  if (former && former->id != cluster_id())
    link_.clusters().SetFormer(
        {former->id, std::min(clock_.FromDate(former->followed_at), MonotonicTime::Now())});
  Tick();
}

void ReplicaCatalog::Stop() {
  if (std::exchange(stopped_, true)) return;
  proposals_.Close();
  loop_.PostAndWait([this] {
    is_closing_ = true;
    loop_.SetTimer(MonotonicTime::InfiniteFuture(), nullptr);
    link_.Close();
    Drain();
  });
  // Its calls need the loop to end.
  calls_.Stop();
  // The last save is skipped while an earlier one is being written.
  FlushWritesAtStop();
  loop_.PostAndWait([this] {
    requests_.Close();
    if (saver_ != nullptr) saver_->Save(freshness_.current_at(), SaveUrgency::kNow);
  });
  if (saver_ != nullptr) saver_->Stop();
  loop_.Stop();
}

void ReplicaCatalog::Settle() {
  link_.Connect();
  Publish();
  requests_.OnApplied(seen_index());
  ScheduleTick();
  if (!link_.is_following()) return;
  if (has_leader_) requests_.SendWrites(follower_.pulse());
  requests_.SendReads();
}

void ReplicaCatalog::ScheduleTick() {
  constexpr absl::Duration kBusyTick = absl::Milliseconds(50);
  // A pulse comes every second, and causes a tick.
  constexpr absl::Duration kPulseIsLate = absl::Milliseconds(1500);
  const MonotonicTime now = MonotonicTime::Now();
  MonotonicTime next = now + kBusyTick;
  if (!behind_since_ && requests_.is_idle() && (saver_ == nullptr || !saver_->has_revocation()))
    next = std::max(next, std::min(freshness_.current_at() + kPulseIsLate,
                                   requests_.NextHeartbeat(follower_.pulse())));
  if (is_closing_ || next >= tick_at_) return;
  tick_at_ = next;
  loop_.SetTimer(next, [this] { Tick(); });
}

void ReplicaCatalog::Tick() {
  tick_at_ = MonotonicTime::InfiniteFuture();
  link_.Tick(follower_.pulse().index() > 1);
  const MonotonicTime now = MonotonicTime::Now();
  // The back-off could outlast a request, although a server is back.
  if (now - wanted_at_.load() < options_.hold) link_.choice().RetrySoon();
  // A move to another server takes a moment. It makes nothing stale, and this agent's own changes
  // would appear, disappear and reappear.
  if (behind_since_ && (!freshness_.is_fresh() || now - freshness_.current_at() >= kFindServer))
    freshness_.OnBehind(has_leader_, now);
  if (behind_since_ && now - *behind_since_ >= kOwnChangesAfter) {
    requests_.OfferWaiting([this](const auto& command) { return ApplyLocally(command); });
  }
  if (link_.is_following()) requests_.SendHeartbeatIfDue(follower_.pulse());
  if (options_.dns != nullptr) {
    options_.dns->OnCurrentAt(freshness_.current_at(), now);
    if (!options_.pulses_only) options_.dns->Refresh(published(), now);
  }
  refuses_servers_ = link_.clusters().refuses_servers();
  needs_names_ = link_.clusters().NeedsNames(now);
  RecordFormerCluster(now);
  RecordPoolCluster();
  requests_.Expire();
  Settle();
  if (saver_ == nullptr) return;
  // Without servers, a restart depends on the copy. Beside another cluster, its date shows that
  // this cluster has not replaced the agent's own.
  // A move that only balances the load is no reason.
  const bool lacks_server =
      behind_since_ && (!link_.unreached().empty() || now - *behind_since_ >= kFindServer);
  const bool is_urgent = lacks_server || link_.clusters().knows_other_servers();
  saver_->Save(freshness_.current_at(), is_urgent ? SaveUrgency::kSoon : SaveUrgency::kRoutine);
}

std::string ReplicaCatalog::cluster_id() const {
  const MutexLock lock(mutex_);
  return cluster_id_;
}

void ReplicaCatalog::SetClusterId(const std::string& id) {
  const MutexLock lock(mutex_);
  const std::string former = std::exchange(cluster_id_, id);
  if (former.empty() || former == id) return;
  ++cluster_changes_;
  link_.clusters().OnMoved(former, MonotonicTime::Now());
  PHAROS_LOG(kWarn, "agent.client", "Moved to another cluster: from=%s to=%s", former, id);
}

void ReplicaCatalog::StoreClusterId() const {
  if (!options_.pulses_only || behind_since_ || cluster_id().empty()) return;
  FollowedCluster{cluster_id(), clock_.ToDate(freshness_.current_at())}.Store(
      FollowedCluster::Kind::kCurrent, options_.data_dir, options_.datacenter);
}

void ReplicaCatalog::RecordFormerCluster(MonotonicTime now) {
  const FormerCluster& former = link_.clusters().former();
  const std::string id = former.MayReturn(now) ? former.id : "";
  if (std::exchange(recorded_former_id_, id) == id) return;
  FollowedCluster{id, clock_.ToDate(former.left_at)}.Store(FollowedCluster::Kind::kFormer,
                                                           options_.data_dir, options_.datacenter);
  ReportFault(FaultKind::kMovedToCluster,
              id.empty() ? absl::OkStatus()
                         : absl::UnavailableError(
                               absl::StrCat("the servers of its former cluster, ", id,
                                            ", did not answer. It returns if, within an hour, that "
                                            "cluster has a leader and retry_join leads there")));
}

void ReplicaCatalog::RecordPoolCluster() {
  const std::string id = cluster_id();
  if (id == pool_cluster_id_ || !link_.clusters().IsInPool(id)) return;
  pool_cluster_id_ = id;
  FollowedCluster{id, clock_.ToDate(MonotonicTime::Now())}.Store(
      FollowedCluster::Kind::kInPool, options_.data_dir, options_.datacenter);
}

absl::Status ReplicaCatalog::Admit(const std::string& offered_id) {
  offer_.cluster_id = offered_id;
  return link_.clusters().Admit(cluster_id(), offer_, MonotonicTime::Now());
}

// A server that has no catalog yet sends no cluster ID. Its image may arrive before its next pulse.
absl::Status ReplicaCatalog::CheckPulse(const peer::v1::Pulse& pulse) {
  offer_.servers = link_.MembersOf(pulse);
  offer_.node_ids = ServerLink::NodeIdsOf(pulse);
  offer_.has_leader = pulse.leader().raft_id() != 0;
  if (pulse.cluster_id().empty()) {
    const bool is_first = cluster_id().empty() && !freshness().was_current() && offer_.has_leader;
    return is_first ? Admit("") : absl::OkStatus();
  }
  offer_.age = absl::Milliseconds(pulse.age_ms());
  RETURN_IF_ERROR(Admit(pulse.cluster_id()));
  if (options_.pulses_only) SetClusterId(pulse.cluster_id());
  return absl::OkStatus();
}

// Only the records that differ take memory, but those of another cluster all do.
absl::Status ReplicaCatalog::CheckMemory(const peer::v1::ImagePart& part) {
  if (part.last() || !follower_.has_catalog()) return absl::OkStatus();
  if (part.first()) {
    malloc_trim(0);
    used_before_image_bytes_ = UsedMemoryBytes();
  }
  // The DNS records, which are made at the end, may take half as much again.
  const uint64_t added_bytes =
      std::max(UsedMemoryBytes(), used_before_image_bytes_) - used_before_image_bytes_;
  const uint64_t usable_bytes = UsableMemoryBytes();
  if (added_bytes < usable_bytes / 32 ||
      used_before_image_bytes_ + added_bytes / 2 * 3 < usable_bytes / 16 * 15)
    return absl::OkStatus();
  return absl::ResourceExhaustedError(
      "its catalog does not fit into memory beside this agent's. Give the agent more memory, or "
      "stop it, remove replica/catalog from its data_dir, and start it again");
}

void ReplicaCatalog::OnResponse(const peer::v1::FollowResponse& response) {
  const bool had_diverged = follower_.has_diverged();
  absl::Status taken = response.has_pulse() ? CheckPulse(response.pulse()) : absl::OkStatus();
  if (taken.ok() && !response.image().empty()) taken = CheckMemory(response.image(0));
  if (taken.ok()) taken = follower_.Take(response);
  if (!taken.ok()) return LeaveServer(taken, !had_diverged && follower_.has_diverged());
  const bool is_accepted = follower_.matches_server() || !follower_.has_catalog();
  if (const auto acls = is_accepted ? link_.TakeAcls() : std::nullopt; acls && options_.on_acls)
    options_.on_acls(*acls);
  link_.OnResponseTaken(is_accepted);
  const uint64_t images = follower_.counters().images;
  const bool took_image = replica_counters_.images.exchange(images) < images;
  if (took_image) SetClusterId(follower_.cluster_id());
  if (took_image && saver_ != nullptr) saver_->OnReplaced();
  replica_counters_.changes = follower_.counters().changes;
  replica_counters_.octets = follower_.counters().octets;
  replica_counters_.index = follower_.index();
  if (response.has_pulse()) OnPulse(response.pulse());

  const MonotonicTime now = MonotonicTime::Now();
  const peer::v1::Pulse& pulse = follower_.pulse();
  const bool has_catalog =
      options_.pulses_only || (follower_.has_catalog() && !follower_.is_server_foreign());
  if (!IsLed() && !behind_since_) behind_since_ = now;
  const bool in_step = IsLed() && has_catalog && !follower_.has_diverged() && !pulse.behind() &&
                       pulse.index() <= seen_index();
  has_leader_ = has_catalog && !follower_.awaits_restore() && pulse.leader().raft_id() != 0;
  if (in_step) replica_counters_.has_catalog = 1;
  const bool begins = in_step && std::exchange(behind_since_, std::nullopt).has_value();
  if (begins) follower_.DiscardLocalChanges();
  Publish();  // Before the catalog is declared complete and fresh.
  if (in_step) {
    freshness_.OnCurrent(leader_contact_.load());
  } else if (!freshness_.is_fresh()) {
    freshness_.OnBehind(has_leader_, now);
  }
  if (in_step && saver_ != nullptr && saver_->has_revocation())
    saver_->Save(freshness_.current_at(), SaveUrgency::kSoon);
  Settle();
  if (took_image) malloc_trim(0);
  if (begins) {
    StoreClusterId();
    caught_up_.Emit();
  }
  if (!response.has_pulse()) return;
  link_.SeekPreferred(cluster_id());
  Tick();
}

void ReplicaCatalog::OnPulse(const peer::v1::Pulse& pulse) {
  const MonotonicTime now = MonotonicTime::Now();
  const absl::Duration silence = absl::Milliseconds(std::max<int64_t>(pulse.last_contact_ms(), 0));
  // A server that restarts without a leader counts the silence from its own start.
  if (pulse.leader().raft_id() != 0) leader_contact_.store(now - silence);
  const bool is_led = pulse.leader().raft_id() != 0 && silence < kStaleAfter;
  if (is_led) led_at_ = now;
  // A server without a leader may be too far behind to match.
  const bool is_of_cluster = !pulse.cluster_id().empty() && pulse.cluster_id() == cluster_id();
  link_.OnPulse(pulse, is_led,
                is_led ? follower_.matches_server() || options_.pulses_only
                       : follower_.matches_server() || is_of_cluster);
  // Whether this server lags or all have lost entries, the leader's index tells.
  if (IsLed() && pulse.index() < follower_.begun_at()) {
    WhenReadable(ReadMode::kConsistent, [](const absl::Status&) {});
  }
  const MutexLock lock(mutex_);
  if (complete_ != pulse.complete() || !std::ranges::equal(datacenters_, pulse.datacenters()))
    datacenters_changed_.Emit();
  datacenters_.assign(pulse.datacenters().begin(), pulse.datacenters().end());
  complete_ = pulse.complete();
  followed_ = link_.server()->address;
  followed_has_leader_ = pulse.leader().raft_id() != 0;
}

void ReplicaCatalog::OnServerLost() {
  StoreClusterId();
  if (!behind_since_) behind_since_ = MonotonicTime::Now();
  ScheduleTick();
  // The cluster keeps its leader, and the stopping server still answers or refuses requests.
  if (link_.is_moving()) return;
  has_leader_ = false;
  const MutexLock lock(mutex_);
  followed_.clear();
}

void ReplicaCatalog::LeaveServer(const absl::Status& why, bool is_new_divergence) {
  if (is_new_divergence && absl::IsDataLoss(why)) {
    ReportFault({FaultKind::kChangesLost, "this agent"}, why, kLossReportedFor);
    link_.Leave();
  } else {
    PHAROS_LOG(kWarn, "agent.client", "Not following the server at %s: %s", link_.server()->address,
               std::string(why.message()));
    link_.Refuse(why);
  }
  Settle();
}

void ReplicaCatalog::Publish() {
  CHECK(loop_.IsOwner());
  if (!follower_.has_unpublished()) return;
  const registry::Changes& changes = saver_ != nullptr ? saver_->Publish() : follower_.Publish();
  ++counters_.publications;
  replica_counters_.index = follower_.index();
  published_changes_.Emit(changes);
}

bool ReplicaCatalog::IsLed() const { return MonotonicTime::Now() - led_at_ < kStaleAfter; }

void ReplicaCatalog::Drain() {
  for (ProposalQueue::Proposal& proposal : proposals_.TakeAll()) {
    // The agent repeats its own changes throughout an outage.
    if (!IsOwn(proposal.command)) OnPathWanted();
    requests_.Write(std::move(proposal));
  }
  // What the agent has stored, such as maintenance, holds from its first answer on.
  if (!freshness().was_current()) {
    requests_.OfferWaiting([this](const auto& command) { return ApplyLocally(command); });
  }
  Settle();
}

bool ReplicaCatalog::IsOwn(const catalog::v1::Command& command) const {
  if (command.has_batch()) {
    return std::all_of(command.batch().commands().begin(), command.batch().commands().end(),
                       [this](const catalog::v1::Command& each) { return IsOwn(each); });
  }
  const std::string& node =
      command.has_register_() ? command.register_().node().name() : command.deregister().node();
  return !node.empty() && absl::EqualsIgnoreCase(node, options_.node_name);
}

// Nobody knows more about this agent's own node than it does.
bool ReplicaCatalog::ApplyLocally(const catalog::v1::Command& command) {
  if (!IsOwn(command)) return true;
  if (options_.pulses_only ? !own_changes_.has_listeners() : !follower_.has_catalog()) return false;
  absl::Status applied;
  if (options_.pulses_only) {
    own_changes_.Emit(command);
  } else {
    Publish();
    applied = follower_.ApplyLocally(command);
  }
  if (applied.ok()) {
    ++replica_counters_.local_changes;
  } else {
    PHAROS_LOG(kDebug, "agent.client",
               "A change is not visible locally until a server accepts it: %s",
               std::string(applied.message()));
  }
  return true;
}

void ReplicaCatalog::WhenReadable(ReadMode mode, StatusDone done) {
  if (mode == ReadMode::kStale) return done(absl::OkStatus());
  const auto answer = [this, done = std::move(done)](const absl::StatusOr<uint64_t>& index) {
    if (index.ok()) freshness_.shared().SetWasCurrent();
    done(index.status());
  };
  const bool posted = loop_.Post([this, mode, answer] {
    if (is_closing_) return answer(Stopping());
    // Until it was current, the agent itself keeps reading.
    if (freshness().was_current()) OnPathWanted();
    requests_.Read(mode, answer);
    Settle();
  });
  if (!posted) answer(Stopping());
}

void ReplicaCatalog::OnServer(const std::string& address, bool alive,
                              const std::string& cluster_id) {
  loop_.Post([this, address, alive, cluster_id] {
    link_.choice().SetAlive(address, alive, NowMs());
    if (alive) link_.choice().RetrySoon();  // It may have restarted.
    link_.clusters().SetCluster(address, cluster_id);
    Settle();
  });
}

void ReplicaCatalog::OnServerGone(const std::string& address) {
  loop_.Post([this, address] {
    link_.choice().Forget(address);
    link_.clusters().Forget(address);
  });
}

void ReplicaCatalog::OnJoin(const JoinResult& join) {
  loop_.Post([this, join] { link_.clusters().OnJoin(join, MonotonicTime::Now()); });
}

void ReplicaCatalog::OnMember(const ClusterChoice::Member& member) {
  loop_.Post(
      [this, member] { link_.clusters().OnMember(cluster_id(), member, MonotonicTime::Now()); });
}

void ReplicaCatalog::SetUnreachable(bool is_unreachable) {
  loop_.Post([this, is_unreachable] {
    is_unreachable_ = is_unreachable;
    link_.Reopen();
  });
}

Subscription ReplicaCatalog::OnCaughtUp(std::function<void()> listener) {
  Subscription subscription;
  loop_.PostAndWait([&] {
    if (!behind_since_) listener();
    subscription = caught_up_.Add(std::move(listener));
  });
  return subscription;
}

std::vector<std::string> ReplicaCatalog::Datacenters() const {
  const MutexLock lock(mutex_);
  return datacenters_.empty() ? std::vector<std::string>{options_.datacenter} : datacenters_;
}

bool ReplicaCatalog::IsComplete() const {
  const MutexLock lock(mutex_);
  return complete_;
}

// A server that knows of all says so by leaving it out.
bool ReplicaCatalog::HasLeft(const std::string& datacenter) const {
  const MutexLock lock(mutex_);
  return complete_ && !followed_.empty() &&
         std::ranges::find(datacenters_, datacenter) == datacenters_.end();
}

std::optional<Path> ReplicaCatalog::PathTo(const std::string&, const std::string& except) {
  const MutexLock lock(mutex_);
  if (followed_.empty() || followed_ == except) return std::nullopt;
  return Path{.address = followed_, .has_leader = followed_has_leader_};
}

ReplicaCatalog::Reach ReplicaCatalog::reach() const {
  Reach reach;
  loop_.PostAndWait([&] {
    reach.fresh_at = !behind_since_ ? MonotonicTime::Now() : freshness_.current_at();
    reach.unreached = link_.unreached();
  });
  return reach;
}

ConsensusStatus ReplicaCatalog::MakeStatus() const {
  ConsensusStatus status;
  const peer::v1::Pulse& pulse = follower_.pulse();
  if (link_.is_following() || link_.is_moving()) {
    status.leader = pulse.leader();
    for (const peer::v1::Server& server : pulse.servers()) {
      status.autopilot.servers.emplace_back().server = server;
    }
  }
  status.applied_index = status.commit_index = status.last_index = follower_.index();
  status.last_contact = last_contact();
  status.why_no_election = follower_.pulse().why_no_election();
  status.is_leader_elsewhere = follower_.pulse().is_leader_elsewhere();
  status.cluster_id = follower_.cluster_id();
  return status;
}

void ReplicaCatalog::WithStatus(View, std::function<void(ConsensusStatus)> done) {
  loop_.Post([this, done = std::move(done)] { done(MakeStatus()); });
}

ConsensusStatus ReplicaCatalog::status() {
  ConsensusStatus status;
  loop_.PostAndWait([&] { status = MakeStatus(); });
  return status;
}

}  // namespace pharos::cluster
