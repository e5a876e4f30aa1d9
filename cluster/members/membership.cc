#include "cluster/members/membership.h"

#include <algorithm>
#include <atomic>
#include <future>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "acl/bootstrap_token.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/log/log.h"
#include "base/times.h"
#include "cluster/raft/servers/cluster_id.h"
#include "cluster/raft/servers/shared_identity.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kSeekInterval = absl::Milliseconds(250);
// A server that has answered the leader so recently counts towards the quorum at a stop.
constexpr absl::Duration kAnswersWithin = absl::Milliseconds(500);
// By then, the answers of other servers no longer date from the time of the last leader.
constexpr absl::Duration kRecoverAfter = absl::Seconds(3);
// Until then, -dev agents that are silent while a new one appears may only be paused.
constexpr absl::Duration kReplacedAfter = absl::Seconds(30);
constexpr uint64_t kWatchPoolMs = 1000;
// Servers seldom start at the same moment.
constexpr uint64_t kFirstWarningMs = 10'000, kNextWarningMs = 60'000;
constexpr uint64_t kOtherClusterForgottenMs = Joining::kAskMemberMs + Joining::kFreshMs;

// A server of no cluster yet may become a member of any.
bool MayBeOneCluster(const std::string& ours, const std::string& theirs) {
  return ours.empty() || theirs.empty() || ours == theirs;
}

// Whether a cluster has anything that its agents would not create again in another.
bool HasData(const registry::Snapshot& catalog, const kv::Store& keys) {
  bool has_data = keys.keys.size() > 0 || !keys.sessions.empty() || catalog.query_count() > 0 ||
                  catalog.entries_index() != 0 ||
                  catalog.acl().index() > catalog.acl().bootstrap_index();
  catalog.acl().ForEachToken([&](const acl::v1::Token& token) {
    has_data = has_data || token.description() == acl::kBootstrapTokenDescription;
  });
  catalog.ForEachNode([&](const registry::NodeEntry& entry) {
    has_data = has_data || FindSerfHealth(entry) == nullptr;
  });
  return has_data;
}

}  // namespace

Membership::Membership(Parts parts, std::vector<std::string> join, bool bootstrap)
    : loop_(parts.loop),
      node_(parts.node),
      claims_(parts.claims),
      client_(parts.client),
      host_(std::move(parts.host)),
      raft_id_(node_.self().raft_id()),
      joining_(node_.self(), std::move(join), bootstrap) {}

void Membership::OnOpened(const std::vector<peer::v1::Server>& peers) {
  raft_id_ = node_.self().raft_id();
  joining_.SetSelf(node_.self());
  kept_peers_.clear();
  for (const peer::v1::Server& peer : peers) {
    if (peer.raft_id() == raft_id_) last_address_ = peer.address();
    node_.Learn(peer, false);
  }
}

absl::Status Membership::CheckIsNoCopy() {
  if (client_ == nullptr || last_address_.empty() || last_address_ == node_.self().address()) {
    return absl::OkStatus();
  }
  const auto there = std::make_shared<std::promise<peer::v1::Server>>();
  std::future<peer::v1::Server> answered = there->get_future();
  client_->Introduce(last_address_, {},
                     [there](const absl::StatusOr<peer::v1::IntroduceResponse>& answer) {
                       there->set_value(answer.ok() ? answer->self() : peer::v1::Server());
                     });
  const peer::v1::Server other = answered.get();
  if (other.raft_id() != raft_id_) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrFormat("data_dir is a copy from server %s, which is running at %s; the two would "
                      "share one vote. Empty data_dir to join as a new server",
                      other.name(), last_address_));
}

bool Membership::MayStartAtOnce() const {
  return joining_.Decide(NowMs(), OwnState()) != Joining::Verdict::kWait;
}

void Membership::StartSeeking() {
  if (client_ == nullptr) return;
  warn_at_ms_ = NowMs() + kFirstWarningMs;
  seeker_ = std::make_unique<LoopTimer>(loop_.uv());
  seeker_->Every(kSeekInterval, [this] { Seek(); });
  Seek();
}

void Membership::Stop() {
  seeker_.reset();
  client_ = nullptr;
}

void Membership::Introduce(const Joining::Ask& ask, OnAnswer on_answer) {
  peer::v1::IntroduceRequest request;
  if (!node_.self().is_observer()) *request.mutable_from() = node_.self();
  request.set_cluster_id(OwnState().cluster_id);
  request.set_claim(ask.claim);
  client_->Introduce(ask.address, std::move(request),
                     [this, on_answer = std::move(on_answer)](
                         const absl::StatusOr<peer::v1::IntroduceResponse>& answer) {
                       if (answer.ok())
                         loop_.Post([on_answer, answer = *answer] { on_answer(answer); });
                     });
}

peer::v1::IntroduceResponse Membership::Answer(const peer::v1::IntroduceRequest& request) {
  if (leaving_ || node_.self().is_observer())
    return {};  // Or who asks would take this server in again.
  const Joining::Own own = OwnState();
  const bool fits = MayBeOneCluster(own.cluster_id, request.cluster_id()) &&
                    request.from().datacenter() == node_.self().datacenter();
  if (fits) Meet(request.from(), true);
  peer::v1::IntroduceResponse answer = joining_.Answer(NowMs(), own, request);
  answer.set_age_ms(absl::ToInt64Milliseconds(AgeOfId(own.cluster_id, WallTime::Now())));
  answer.set_commit_index(node_.engine().known_commit_index());
  answer.set_last_index(node_.engine().last_index());
  answer.set_commit_term(node_.engine().log().TermAt(answer.commit_index()));
  if (node_.self().storage() == peer::v1::Server::STORAGE_MEMORY) {
    const Published<registry::Snapshot>::ReadGuard catalog(node_.state_machine().published());
    const Published<kv::Store>::ReadGuard keys(node_.state_machine().published_keys());
    answer.set_content(HasData(*catalog, *keys) ? peer::v1::IntroduceResponse::CONTENT_DATA
                                                : peer::v1::IntroduceResponse::CONTENT_EMPTY);
  }
  return answer;
}

void Membership::Meet(const peer::v1::Server& server, bool alive) {
  if (server.raft_id() != raft_id_) return node_.Learn(server, alive);
  if (ShareRaftId(node_.self(), server) && suspects_.size() < KnownServers::kServersMax)
    suspects_.insert(server.address());
}

void Membership::NoticeSharedRaftId(const peer::v1::IntroduceResponse& answer) {
  const peer::v1::Server &self = node_.self(), &other = answer.self();
  if (ShareRaftId(self, other) && answer.cluster_id() == host_.cluster_id() &&
      YieldsRaftId(self, other))
    host_.yield_raft_id(DescribeSharedRaftId(other, self));
}

// The decision is not stored, and is undone if it turns out to be wrong.
void Membership::NoticeRecovery(const peer::v1::IntroduceResponse& answer) {
  const std::string own = former_cluster_id_.empty() ? host_.cluster_id() : former_cluster_id_;
  if (answer.cluster_id() == own && answer.leader() != 0) {
    peer_led_at_ = MonotonicTime::Now();
    if (!std::exchange(former_cluster_id_, {}).empty()) host_.return_to_former();
  }
  if (!IsLaterRecovery(answer.cluster_id(), host_.cluster_id()) || node_.engine().leader() != 0)
    return;
  const absl::Duration age = answer.age_ms() != 0 ? absl::Milliseconds(answer.age_ms())
                                                  : AgeOfId(answer.cluster_id(), WallTime::Now());
  // A recovery of a cluster that had a leader afterwards is a drill or a mistake.
  if (age >= std::min(host_.leaderless(), MonotonicTime::Now() - peer_led_at_)) return;
  former_cluster_id_ = own;
  host_.stand_down(answer.cluster_id(),
                   absl::StrFormat("server %s at %s has the recovered catalog. %s",
                                   answer.self().name(), answer.self().address(), kHowToRejoin));
}

void Membership::Learn(const std::string& address) {
  loop_.Post([this, address] {
    const std::vector<peer::v1::Server> known = node_.servers().known().AllButObservers();
    const bool is_known = std::any_of(known.begin(), known.end(),
                                      [&](const auto& each) { return each.address() == address; });
    if (is_known || client_ == nullptr || leaving_) return;
    Introduce({.address = address}, [this](const peer::v1::IntroduceResponse& answer) {
      NoticeCluster(answer);
      const bool fits = MayBeOneCluster(OwnState().cluster_id, answer.cluster_id());
      if (fits) Meet(answer.self(), true);
    });
  });
}

void Membership::NoticeCluster(const peer::v1::IntroduceResponse& answer) {
  NoticeSharedRaftId(answer);
  NoticeRecovery(answer);
  const bool is_in_memory = IsInMemory(node_.servers().State().servers);
  if (is_in_memory) memory_quorum_.OnAnswer(answer, MonotonicTime::Now());
  std::string who = absl::StrCat(answer.self().name(), " at ", answer.self().address());
  if (IsLaterRecovery(answer.cluster_id(), host_.cluster_id())) {
    absl::StrAppend(
        &who, " (it was recovered from this cluster: stop it if that was a drill or a mistake, ",
        "or else see \"Lost quorum\" in the recovery guide)");
  }
  if (host_.cluster_id().empty() && !node_.engine().is_storing() && answer.leader() != 0 &&
      answer.self().datacenter() == node_.self().datacenter()) {
    host_.observe(answer.cluster_id());
  }
  const PoolView pool = pool_view();
  if (MayBeOneCluster(OwnState().cluster_id, answer.cluster_id()) || !pool.anybody ||
      !pool.has(answer.self())) {
    of_other_clusters_.erase(who);
    return;
  }
  const bool awaits_members =
      is_in_memory && (host_.leaderless() < kReplacedAfter * TimeoutFactor() ||
                       !memory_quorum_.HasNewcomer(node_.servers().State().servers));
  if (MergesInto(Answer({}), awaits_members ? absl::ZeroDuration() : host_.leaderless(), answer)) {
    of_other_clusters_.clear();
    return host_.merge_into(answer.cluster_id());
  }
  // One of the two clusters is about to merge into the other.
  if (answer.self().storage() == peer::v1::Server::STORAGE_MEMORY) return;
  of_other_clusters_[who] = NowMs();
  PHAROS_LOG(
      kError, "agent.server",
      "Services may be missing because %s. See \"another cluster\" in the troubleshooting guide",
      DescribeOtherClusters());
}

std::string Membership::DescribeOtherClusters() const {
  if (of_other_clusters_.empty()) return {};
  return "the gossip pool has servers of another cluster: " +
         absl::StrJoin(of_other_clusters_, ", ",
                       [](std::string* out, const auto& each) { out->append(each.first); });
}

Joining::Own Membership::OwnState() const {
  Joining::Own own;
  own.started = host_.is_started();
  own.has_state = node_.engine().has_configuration();
  for (const RaftServer& server : node_.engine().configuration()) {
    own.is_member = own.is_member || server.id == raft_id_;
  }
  own.cluster_id = host_.cluster_id();
  own.leader = node_.engine().leader();
  own.known = node_.servers().known().AllButObservers();
  return own;
}

void Membership::Seek() {
  if (leaving_) return;  // A server that is asked would take this one in again.
  const Joining::Own own = OwnState();
  const std::vector<Joining::Ask> asks = joining_.Due(NowMs(), own);
  for (const Joining::Ask& ask : asks) {
    Introduce(ask, [this, address = ask.address](const peer::v1::IntroduceResponse& answer) {
      joining_.OnAnswer(NowMs(), OwnState(), address, answer);
      NoticeCluster(answer);
      const std::string own_cluster = OwnState().cluster_id;
      if (!MayBeOneCluster(own_cluster, answer.cluster_id())) {
        PHAROS_LOG(kError, "agent.server", "The server at %s belongs to another cluster: %s",
                   address, DescribeMismatch(own_cluster, answer.cluster_id()));
        return;
      }
      if (answer.cluster_id() == own_cluster)
        node_.OnPeerCommit(answer.commit_index(), answer.commit_term());
      Meet(answer.self(), true);
      for (const peer::v1::Server& server : answer.servers()) Meet(server, false);
    });
  }
  // If this server is a copy, the original may start again where it was.
  if (!last_address_.empty() && last_address_ != node_.self().address() && !asks.empty())
    suspects_.insert(last_address_);
  for (const std::string& address : std::exchange(suspects_, {})) {
    Introduce({.address = address}, [this](const auto& answer) { NoticeSharedRaftId(answer); });
  }
  KeepPeers();
  RecoverInMemoryIfDue();
  if (NowMs() >= warn_at_ms_) {
    warn_at_ms_ = NowMs() + kNextWarningMs;
    const std::string why = WhyNoElection();
    if (!why.empty()) PHAROS_LOG(kWarn, "agent.server", "No leader: %s", why);
  }
  const Joining::Verdict verdict = joining_.Decide(NowMs(), own);
  if (verdict == Joining::Verdict::kWait) return;
  const bool bootstrap = verdict == Joining::Verdict::kBootstrap;
  if (bootstrap)
    PHAROS_LOG(kInfo, "agent.server", "Found expected number of peers, attempting bootstrap");
  host_.start(bootstrap);
}

void Membership::RecoverInMemoryIfDue() {
  if (node_.self().storage() != peer::v1::Server::STORAGE_MEMORY || !node_.engine().is_storing() ||
      host_.leaderless() < kRecoverAfter)
    return;
  if (memory_quorum_.ShouldRecover(Answer({}), node_.servers().State().servers,
                                   MonotonicTime::Now()))
    host_.recover_in_memory();
}

std::string Membership::WhyNoElection() const {
  const RaftEngine& engine = node_.engine();
  if (!engine.is_storing()) return "";  // Its disk is then the cause, and is reported.
  if (engine.leader() == 0 && host_.leaderless() > kRecoverAfter &&
      IsInMemory(node_.servers().State().servers)) {
    return "this -dev agent keeps its data, and waits for the others. Start them with their former "
           "names or addresses, or remove them with `pharos force-leave`";
  }
  std::string why = joining_.WhyNoElection(NowMs(), OwnState());
  if (!why.empty() || engine.leader() != 0 || engine.MayLeadWith(engine.last_index())) return why;
  return absl::StrFormat(
      "server %s lacks committed changes, and votes only for a server that has them. If that one "
      "is lost, see \"Lost quorum\" in the recovery guide",
      node_.self().name());
}

bool Membership::IsLeaderElsewhere() const {
  return node_.engine().leader() == 0 && joining_.FindLed(NowMs()) != nullptr;
}

void Membership::KeepPeers() {
  std::map<uint64_t, std::string> addresses;
  for (const peer::v1::Server& peer : node_.servers().known().All())
    addresses[peer.raft_id()] = peer.address();
  for (const RaftServer& server : node_.engine().configuration()) addresses[server.id];
  client_->KeepOnly(addresses);
  const std::vector<peer::v1::Server> peers = node_.servers().known().AllButObservers();
  std::string text;
  for (const peer::v1::Server& peer : peers) text += peer.SerializeAsString();
  if (!node_.self().is_observer() && std::exchange(kept_peers_, text) != text)
    host_.keep_peers(peers);
}

PoolView Membership::pool_view() const {
  return {.self = raft_id_,
          .has =
              [this](const peer::v1::Server& server) {
                return claims_.Lives(server.name(), server.node_id());
              },
          .anybody = claims_.living_count() > 1};
}

void Membership::WatchPool() {
  const uint64_t now = NowMs();
  if (now - pool_watched_ms_ < kWatchPoolMs) return;
  pool_watched_ms_ = now;
  std::erase_if(of_other_clusters_,
                [now](const auto& each) { return now - each.second > kOtherClusterForgottenMs; });
  const AutopilotState state = node_.servers().State();
  const PoolWatch::Step step = pool_watch_.Watch(now, state, pool_view());
  for (const std::string& error : step.errors) PHAROS_LOG(kError, "agent.server", "%s", error);
  if (!node_.is_ready() || step.hand_to == 0) return;
  peer::v1::MembershipRequest request;
  request.set_transfer_to(step.hand_to);
  // What cannot be done just now is tried again.
  node_.ChangeMembership(std::move(request), [](const absl::Status&) {});
}

void Membership::SetDeparted(std::set<std::string> node_ids) {
  loop_.Post([this, node_ids = std::move(node_ids)] {
    node_.SetDeparted(node_ids);
    memory_quorum_.SetDeparted(node_ids);
  });
}

void Membership::Change(peer::v1::MembershipRequest request, StatusDone done) {
  loop_.Post([this, request = std::move(request), done = std::move(done)]() mutable {
    const AutopilotState state = node_.servers().State();
    const PoolView pool = pool_view();
    const uint64_t to = request.transfer_to();
    const std::optional<peer::v1::Server> server = node_.servers().Find(to);
    if (to != 0 && to != raft_id_ && server && !pool.has(*server) && !IsOutsider(state, pool)) {
      return done(absl::FailedPreconditionError(absl::StrFormat(
          "server %s at %s cannot become leader because it is missing from the gossip pool and "
          "cannot tell which nodes are alive; check its log and its gossip key (encrypt)",
          server->name(), server->address())));
    }
    if (request.has_transfer_to() && to == 0) request.set_transfer_to(FindSuccessor(state, pool));
    node_.ChangeMembership(request, done);
  });
}

bool Membership::StepDown(bool leaves, MonotonicTime deadline) {
  struct Progress {
    std::atomic<bool> has_quorum = false;
    std::promise<void> ended;
  };
  const auto progress = std::make_shared<Progress>();
  const std::future<void> ended = progress->ended.get_future();
  const auto on_state = [this, leaves, progress](AutopilotState state) {
    const absl::Duration timeout = kAnswersWithin * TimeoutFactor();
    progress->has_quorum = state.known && (leaves ? HasQuorumWithout(state, raft_id_, timeout)
                                                  : HasQuorumWhileDown(state, raft_id_, timeout));
    if (!progress->has_quorum || !node_.engine().is_leader()) return progress->ended.set_value();
    PHAROS_LOG(kInfo, "agent.server", "Transferring leadership before stopping");
    std::ranges::stable_sort(state.servers, std::greater(), &AutopilotServer::healthy);
    node_.StepDown(FindSuccessor(state, pool_view()), [progress](const absl::Status& status) {
      if (!status.ok()) {
        PHAROS_LOG(kWarn, "agent.server", "Leadership transfer failed: %s",
                   std::string(status.message()));
      }
      progress->ended.set_value();
    });
  };
  loop_.Post([this, on_state] {
    node_.SetStopping();
    node_.AskAutopilot(on_state);
  });
  ended.wait_for(absl::ToChronoNanoseconds(deadline - MonotonicTime::Now()));
  return progress->has_quorum;
}

absl::Status Membership::Leave(absl::Duration timeout) {
  const MonotonicTime deadline = MonotonicTime::Now() + timeout;
  absl::Status outcome = absl::UnavailableError("No cluster leader");
  while (MonotonicTime::Now() < deadline) {
    // What to do next, asked again until nothing is left.
    enum class Next { kNothing, kWait, kTransfer, kRemove } next = Next::kNothing;
    loop_.PostAndWait([&] {
      leaving_ = true;
      const Joining::Own own = OwnState();
      const RaftEngine& engine = node_.engine();
      if (!own.is_member || engine.configuration().size() < 2) return;
      next = engine.is_leader() ? Next::kTransfer : own.leader != 0 ? Next::kRemove : Next::kWait;
    });
    if (next == Next::kNothing) return absl::OkStatus();
    if (next == Next::kWait) {
      absl::SleepFor(absl::Milliseconds(50));
      continue;
    }
    peer::v1::MembershipRequest request;
    if (next == Next::kTransfer) {
      request.set_transfer_to(0);
    } else {
      request.set_remove(raft_id_);
    }
    std::promise<void> finished;
    Change(std::move(request), [&](const absl::Status& status) {
      outcome = status;
      finished.set_value();
    });
    finished.get_future().wait();
    // The removal of a server is not told to it: it hears of nothing any more.
    if (next == Next::kRemove && (outcome.ok() || absl::IsNotFound(outcome))) {
      loop_.PostAndWait([this] { node_.Retire(); });
      return absl::OkStatus();
    }
    if (!outcome.ok()) absl::SleepFor(absl::Milliseconds(100));
  }
  return outcome;
}

}  // namespace pharos::cluster
