#include "cluster/catalog/replica_catalog.h"

#include <malloc.h>
#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/status_macros.h"
#include "base/store_later.h"
#include "cluster/raft/peer_status.h"

namespace pharos::cluster {

absl::StatusOr<std::unique_ptr<ReplicaCatalog>> ReplicaCatalog::Start(ReplicaOptions options,
                                                                      const Clock& clock) {
  RETURN_IF_ERROR(CheckPeerTls(options.tls));
  std::unique_ptr<ReplicaCatalog> replica(new ReplicaCatalog(std::move(options), clock));
  replica->loop_->PostAndWait([&replica] { replica->Open(); });
  return replica;
}

ReplicaCatalog::ReplicaCatalog(ReplicaOptions options, const Clock& clock)
    : options_(std::move(options)),
      follower_(options_.datacenter, options_.node_name, options_.own_tokens,
                [this](const Provenance& offered) { return MayReplace(offered); }),
      currency_(MonotonicTime::Now(), options_.join_after, options_.max_stale),
      link_(*loop_, calls_, options_.tls, replica_counters_,
            ServerChoice(options_.node_name, options_.join,
                         (MonotonicTime::Now() + options_.join_after).millis()),
            {.make_request =
                 [this] {
                   server_age_ = absl::InfiniteDuration();
                   peer::v1::FollowRequest request = follower_.Begin();
                   request.set_pulses_only(options_.pulses_only);
                   return request;
                 },
             .on_response = [this](const auto& response) { OnResponse(response); },
             .on_lost = [this] { OnServerLost(); }}),
      requests_({.loop = *loop_,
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
                       const absl::Status why = follower_.Diverge();
                       LeaveServer(why, follower_.has_diverged());
                     }}),
      proposals_(
          *loop_, clock, counters_, [this] { Drain(); }, options_.queue_bytes) {
  if (options_.data_dir.empty() || options_.pulses_only) return;
  saver_ = std::make_unique<ReplicaSaver>(options_.data_dir, follower_, clock, replica_counters_);
}

void ReplicaCatalog::Open() {
  if (const auto current_at = saver_ == nullptr ? std::nullopt : saver_->Load()) {
    currency_.OnLoaded(*current_at);
    link_.clusters().OnLoaded(*current_at);
    knowledge_ = Knowledge::kWhatItHas;
    replica_counters_.has_catalog = 1;
    Publish();
    malloc_trim(0);  // The image took as much memory as the catalog.
  }
  ticker_ = std::make_unique<LoopTimer>(loop_->uv());
  ticker_->Every(absl::Milliseconds(50), [this] { Tick(); });
  Tick();
}

void ReplicaCatalog::Stop() {
  if (std::exchange(stopped_, true)) return;
  proposals_.Close();
  loop_->PostAndWait([this] {
    ticker_.reset();
    link_.Close();
    Drain();
  });
  // Its calls need the loop to end.
  calls_.Stop();
  // The last save is skipped while an earlier one is being written.
  if (saver_ != nullptr) FlushWritesAtStop();
  loop_->PostAndWait([this] {
    requests_.Close();
    if (saver_ != nullptr) saver_->Save(currency_.current_at(), true);
  });
  if (saver_ != nullptr) saver_->Stop();
  loop_->Stop();
}

void ReplicaCatalog::Settle() {
  link_.Connect();
  Publish();
  requests_.OnApplied(seen_index());
  if (!link_.is_following()) return;
  if (has_leader_) requests_.SendWrites(follower_.pulse());
  requests_.SendReads();
}

void ReplicaCatalog::Tick() {
  link_.Tick(follower_.pulse().index() > 1);
  if (currency_.IsCutOff(MonotonicTime::Now())) {
    requests_.OfferWaiting([this](const auto& command) { return ApplyLocally(command); });
  }
  requests_.Expire();
  SetFreshness();
  Settle();
  if (saver_ != nullptr) saver_->Save(currency_.current_at(), false);
}

absl::Status ReplicaCatalog::MayReplace(const Provenance& offered) {
  return link_.clusters().Admit(
      {.cluster_id = cluster_id(), .version = follower_.index()},
      {.address = link_.server()->address, .catalog = offered, .age = server_age_},
      MonotonicTime::Now());
}

// Of a server before 0.4.0, only the catalog itself shows the cluster.
absl::Status ReplicaCatalog::CheckPulse(const peer::v1::Pulse& pulse) {
  server_age_.reset();
  if (!pulse.cluster_id().empty()) server_age_ = absl::Milliseconds(pulse.age_ms());
  if (cluster_id().empty() && !currency_.was_in_step() && pulse.leader().raft_id() != 0)
    RETURN_IF_ERROR(link_.clusters().AdmitFirst(link_.MembersOf(pulse)));
  if (pulse.cluster_id().empty() || pulse.cluster_id() == cluster_id()) return absl::OkStatus();
  if (!cluster_id().empty()) RETURN_IF_ERROR(MayReplace({.cluster_id = pulse.cluster_id()}));
  followed_cluster_id_ = pulse.cluster_id();
  return absl::OkStatus();
}

void ReplicaCatalog::OnResponse(const peer::v1::FollowResponse& response) {
  const bool had_diverged = follower_.has_diverged();
  absl::Status taken = response.has_pulse() ? CheckPulse(response.pulse()) : absl::OkStatus();
  if (taken.ok()) taken = follower_.Take(response);
  if (!taken.ok()) return LeaveServer(taken, !had_diverged && follower_.has_diverged());
  const bool is_accepted = follower_.matches_server() || !follower_.has_catalog();
  if (const auto policy = is_accepted ? link_.TakePolicy() : std::nullopt;
      policy && options_.on_policy)
    options_.on_policy(*policy);
  link_.OnResponseTaken(is_accepted);
  const uint64_t images = follower_.counters().images;
  const bool took_image = replica_counters_.images.exchange(images) < images;
  if (took_image && saver_ != nullptr) saver_->OnReplaced();
  replica_counters_.changes = follower_.counters().changes;
  replica_counters_.octets = follower_.counters().octets;
  replica_counters_.index = follower_.index();
  if (response.has_pulse()) OnPulse(response.pulse());

  const MonotonicTime now = MonotonicTime::Now();
  const peer::v1::Pulse& pulse = follower_.pulse();
  const bool has_catalog =
      options_.pulses_only ||
      (follower_.has_catalog() && !follower_.is_server_foreign() && !follower_.is_ahead());
  if (!currency_.IsLed(now)) currency_.OnOutOfStep(now);
  const bool in_step = currency_.IsLed(now) && has_catalog && !follower_.has_diverged() &&
                       !pulse.behind() && pulse.index() <= seen_index();
  has_leader_ = has_catalog && !follower_.awaits_restore() && pulse.leader().raft_id() != 0;
  if (in_step) replica_counters_.has_catalog = 1;
  const bool begins = in_step && currency_.OnInStep();
  if (begins) follower_.DiscardLocalChanges();
  Publish();  // Before the catalog is declared complete and fresh.
  if (in_step && has_leader_) knowledge_ = Knowledge::kAll;
  SetFreshness();
  Settle();
  if (took_image) malloc_trim(0);
  if (begins) caught_up_.Emit();
}

void ReplicaCatalog::OnPulse(const peer::v1::Pulse& pulse) {
  const MonotonicTime now = MonotonicTime::Now();
  const absl::Duration silence = absl::Milliseconds(std::max<int64_t>(pulse.last_contact_ms(), 0));
  // A server that restarts without a leader counts the silence from its own start.
  const bool is_led = pulse.leader().raft_id() != 0 && currency_.OnLeader(silence, now);
  // A server without a leader may be too far behind to match.
  const bool is_of_cluster = !pulse.cluster_id().empty() && pulse.cluster_id() == cluster_id();
  link_.OnPulse(pulse, is_led,
                is_led ? follower_.matches_server() || options_.pulses_only
                       : follower_.matches_server() || is_of_cluster);
  // Whether this server lags or all have lost entries, the leader's index tells.
  if (currency_.IsLed(now) && pulse.index() < follower_.begun_at()) {
    WhenReadable(ReadMode::kConsistent, [](const absl::Status&) {});
  }
  const MutexLock lock(mutex_);
  datacenters_.assign(pulse.datacenters().begin(), pulse.datacenters().end());
  complete_ = pulse.complete();
  followed_ = link_.server()->address;
}

void ReplicaCatalog::OnServerLost() {
  has_leader_ = false;
  currency_.OnOutOfStep(MonotonicTime::Now());
  const MutexLock lock(mutex_);
  followed_.clear();
}

void ReplicaCatalog::LeaveServer(const absl::Status& why, bool is_new_divergence) {
  if (is_new_divergence && absl::IsDataLoss(why)) {
    PHAROS_LOG(kWarn, "agent.client", "Discarding the catalog replica: %s",
               std::string(why.message()));
    link_.Leave();
  } else {
    PHAROS_LOG(kError, "agent.client", "Cannot apply data from the server at %s: %s",
               link_.server()->address, std::string(why.message()));
    link_.Refuse(why);
  }
  Settle();
}

void ReplicaCatalog::Publish() {
  if (!follower_.has_unpublished()) return;
  const registry::Changes& changes = follower_.Publish();
  ++counters_.publications;
  replica_counters_.index = follower_.index();
  published_changes_.Emit(changes);
}

void ReplicaCatalog::SetFreshness() {
  using registry::Freshness;
  // Without any catalog, its index says so.
  const Freshness freshness = follower_.has_catalog()
                                  ? currency_.Judge(has_leader_, MonotonicTime::Now())
                                  : Freshness::kFresh;
  const Freshness before = freshness_.Set(freshness);
  if (before == freshness || (IsStale(before) && IsStale(freshness))) return;
  if (freshness == Freshness::kFresh) {
    PHAROS_LOG(kInfo, "agent.client", "The catalog is up to date again");
  } else if (currency_.current_at() == MonotonicTime::InfinitePast()) {
    PHAROS_LOG(kInfo, "agent.client",
               "The catalog will be served once a server with a leader confirms it");
  } else {
    PHAROS_LOG(kWarn, "agent.client",
               "The catalog is stale: no server with a leader is reachable. It is %s old and %s",
               absl::FormatDuration(
                   absl::Ceil(MonotonicTime::Now() - currency_.current_at(), absl::Seconds(1))),
               IsStale(freshness) ? "is still being served"
                                  : "is no longer being served (dns_config.max_stale)");
  }
}

void ReplicaCatalog::Drain() {
  for (ProposalQueue::Proposal& proposal : proposals_.TakeAll())
    requests_.Write(std::move(proposal));
  // What the agent has stored, such as maintenance, holds from its first answer on.
  if (!currency_.was_in_step()) {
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
    if (index.ok()) knowledge_ = Knowledge::kAll;
    done(index.status());
  };
  const bool posted = loop_->Post([this, mode, answer] {
    if (ticker_ == nullptr) return answer(Stopping());
    requests_.Read(mode, answer);
    Settle();
  });
  if (!posted) answer(Stopping());
}

void ReplicaCatalog::OnServer(const std::string& address, bool alive) {
  loop_->Post([this, address, alive] {
    link_.choice().SetAlive(address, alive, NowMs());
    Settle();
  });
}

void ReplicaCatalog::OnServerGone(const std::string& address) {
  loop_->Post([this, address] {
    link_.choice().Forget(address);
    link_.clusters().Forget(address);
  });
}

Subscription ReplicaCatalog::OnCaughtUp(std::function<void()> listener) {
  Subscription subscription;
  loop_->PostAndWait([&] {
    if (currency_.is_in_step()) listener();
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
  return Path{.address = followed_};
}

ReplicaCatalog::Reach ReplicaCatalog::reach() const {
  Reach reach;
  loop_->PostAndWait([&] {
    reach.fresh_at = currency_.is_in_step() ? MonotonicTime::Now() : currency_.current_at();
    reach.unreached = link_.unreached();
  });
  return reach;
}

ConsensusStatus ReplicaCatalog::MakeStatus() const {
  ConsensusStatus status;
  const peer::v1::Pulse& pulse = follower_.pulse();
  if (link_.is_following()) {
    status.leader = pulse.leader();
    for (const peer::v1::Server& server : pulse.servers()) {
      status.autopilot.servers.emplace_back().server = server;
    }
  }
  status.applied_index = status.commit_index = status.last_index = follower_.index();
  status.last_contact = last_contact();
  status.why_no_election = follower_.pulse().why_no_election();
  status.cluster_id = follower_.cluster_id();
  return status;
}

void ReplicaCatalog::WithStatus(View, std::function<void(ConsensusStatus)> done) {
  loop_->Post([this, done = std::move(done)] { done(MakeStatus()); });
}

ConsensusStatus ReplicaCatalog::status() {
  ConsensusStatus status;
  loop_->PostAndWait([&] { status = MakeStatus(); });
  return status;
}

}  // namespace pharos::cluster
