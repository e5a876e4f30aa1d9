#include "cluster/catalog/replica_catalog.h"

#include <malloc.h>

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log.h"
#include "base/monotonic.h"
#include "base/status_macros.h"
#include "base/trouble.h"
#include "cluster/follow/catalog_service.h"
#include "cluster/follow/older_follower.h"
#include "cluster/peer/peer_grpc.h"
#include "cluster/peer/peer_stream.h"
#include "cluster/raft/image_file.h"
#include "cluster/raft/peer_status.h"
#include "cluster/raft/state_machine.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kTick = absl::Milliseconds(50);
constexpr uint64_t kBetterMs = 10'000;  // How often a better server is looked for.
constexpr uint64_t kStampMs = 10'000;   // How often the copy's file says that it is still fresh.
constexpr uint64_t kCallSlackMs = 1'000;

absl::Status AgentStopping() { return absl::UnavailableError("the agent is stopping"); }

void SetDeadline(grpc::ClientContext& context, uint64_t deadline_ms) {
  const uint64_t now = NowMs();
  const uint64_t left = deadline_ms > now ? deadline_ms - now : 0;
  context.set_deadline(std::chrono::system_clock::now() +
                       std::chrono::milliseconds(left + kCallSlackMs));
}

// Frees each part as soon as it is copied.
std::string JoinParts(std::vector<std::string> parts) {
  std::string image;
  for (std::string& part : parts) image += std::exchange(part, {});
  return image;
}

// After an image was read or written, which took as much as the catalog for a while.
void GiveMemoryBack() { malloc_trim(0); }

}  // namespace

// A server, and the connection to it.
struct ReplicaCatalog::Remote {
  std::string address;
  std::shared_ptr<grpc::Channel> channel;
  std::unique_ptr<peer::v1::CatalogServer::Stub> stub;
};

absl::StatusOr<std::unique_ptr<ReplicaCatalog>> ReplicaCatalog::Start(ReplicaOptions options,
                                                                      const Clock& clock) {
  std::unique_ptr<ReplicaCatalog> replica(new ReplicaCatalog(std::move(options), clock));
  RETURN_IF_ERROR(replica->Open());
  return replica;
}

ReplicaCatalog::ReplicaCatalog(ReplicaOptions options, const Clock& clock)
    : options_(std::move(options)),
      clock_(clock),
      started_ms_(NowMs()),
      follower_(std::make_unique<CatalogFollower>(options_.datacenter, options_.node_name,
                                                  options_.own_tokens)),
      choice_(options_.node_name, options_.join,
              started_ms_ + static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.join_after))),
      cut_off_ms_(started_ms_ +
                  static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.join_after))),
      keep_loop_(std::make_unique<Loop>("replica-keep")),
      loop_(std::make_unique<Loop>("replica")),
      proposals_(
          *loop_, clock_, counters_,
          [this] {
            Drain();
            Settle();
          },
          options_.queue_bytes) {}

absl::Status ReplicaCatalog::Open() {
  RETURN_IF_ERROR(CheckPeerTls(options_.tls));
  if (!options_.data_dir.empty() && !options_.pulses_only) {
    files_ = std::make_unique<ReplicaFiles>(options_.data_dir);
  }
  loop_->PostAndWait([this] {
    if (files_ != nullptr) LoadKept();
    ticker_ = std::make_unique<LoopTimer>(loop_->uv());
    ticker_->Every(kTick, [this] { Tick(); });
    Tick();
  });
  return absl::OkStatus();
}

void ReplicaCatalog::LoadKept() {
  const absl::StatusOr<std::optional<absl::Time>> loaded = files_->Load(*follower_);
  if (!loaded.ok()) {
    PHAROS_LOG(kWarn, "agent.client", "Ignoring the stored catalog replica in %s: %s",
               files_->image_path(), std::string(loaded.status().message()));
    return;
  }
  if (!loaded->has_value()) return;
  fresh_at_ = clock_.FromDate(**loaded);
  replica_counters_.kept_octets = files_->bytes();
  kept_age_ms_ = std::max<int64_t>(0, absl::ToInt64Milliseconds(clock_.Monotonic() - fresh_at_));
  kept_index_ = follower_->index();
  knowledge_ = Knowledge::kWhatItHas;
  replica_counters_.has_catalog = 1;
  PHAROS_LOG(kInfo, "agent.client", "Loaded the stored catalog replica: index=%d age=%s",
             follower_->index(), absl::FormatDuration(clock_.Monotonic() - fresh_at_));
  Publish();
  GiveMemoryBack();
}

void ReplicaCatalog::Stop() {
  if (std::exchange(stopped_, true)) return;
  proposals_.Close();
  loop_->PostAndWait([this] {
    closing_ = true;
    ticker_.reset();
    Drain();
    if (stream_ != nullptr) stream_->TryCancel();
  });
  // Its calls need the loop to end.
  calls_.Stop();
  loop_->PostAndWait([this] {
    for (Queued& queued : std::exchange(waiting_, {})) {
      queued.done(absl::UnavailableError("the agent is stopping; nothing was changed"));
    }
    for (Outcome& outcome : std::exchange(outcomes_, {})) outcome.done(outcome.index);
    for (auto* const reads : {&reads_, &applying_reads_}) {
      for (WaitingRead& read : std::exchange(*reads, {})) read.done(AgentStopping());
    }
    Keep(true);
  });
  keep_loop_->Stop();
  loop_->Stop();
}

void ReplicaCatalog::OnServer(const std::string& address, bool alive) {
  loop_->Post([this, address, alive] {
    choice_.SetAlive(address, alive, NowMs());
    Settle();
  });
}

void ReplicaCatalog::OnServerGone(const std::string& address) {
  loop_->Post([this, address] { choice_.Forget(address); });
}

Subscription ReplicaCatalog::OnCaughtUp(std::function<void()> listener) {
  Subscription subscription;
  loop_->PostAndWait([&] {
    if (following_) listener();
    subscription = caught_up_.Add(std::move(listener));
  });
  return subscription;
}

void ReplicaCatalog::Tick() {
  const uint64_t now = NowMs();
  if (stream_ != nullptr && now - heard_ms_ > kSilentMs) {
    PHAROS_LOG(kWarn, "agent.client", "Server not responding, trying another: address=%s",
               remote_->address);
    AddUnreached("no answer");
    choice_.OnFailed(remote_->address, now);
    ++replica_counters_.failures;
    LeaveServer();
  }
  // A server without a catalog is not worth the wait for an election.
  const uint64_t patience_ms = follower_->pulse().index() > 1 ? kLeaderlessMaxMs : kSilentMs;
  if (is_following() && now - led_ms_ > patience_ms) {
    PHAROS_LOG(kWarn, "agent.client", "Server has no leader, trying another: address=%s",
               remote_->address);
    choice_.OnFailed(remote_->address, now);
    ++replica_counters_.failures;
    LeaveServer();
  }
  if (is_following() && now - better_asked_ms_ > kBetterMs) {
    better_asked_ms_ = now;
    if (const auto better = choice_.Better(remote_->address, now)) {
      PHAROS_LOG(kInfo, "agent.client", "Switching servers to balance load: address=%s", *better);
      LeaveServer();
      Follow(*better);
    }
  }
  Expire();
  SetFreshness();
  Settle();
  Keep(false);
}

void ReplicaCatalog::Settle() {
  if (stream_ == nullptr && !closing_) {
    if (const auto address = choice_.Pick(NowMs())) Follow(*address);
  }
  if (follower_->has_unpublished()) Publish();
  AnswerVisible();
  PumpWrites();
  PumpReads();
}

// Following -------------------------------------------------------------------------------------

void ReplicaCatalog::Follow(const std::string& address) {
  if (std::exchange(connects_anew_, false) || remote_ == nullptr || remote_->address != address) {
    auto credentials = PeerChannelCredentials(options_.tls);
    if (!credentials.ok()) {
      PHAROS_LOG(kError, "agent.client", "Cannot follow any server: %s",
                 std::string(credentials.status().message()));
      choice_.OnFailed(address, NowMs());
      return;
    }
    remote_ = std::make_shared<Remote>();
    remote_->address = address;
    remote_->channel = MakePeerChannel(address, *credentials, "catalog");
    remote_->stub = peer::v1::CatalogServer::NewStub(remote_->channel);
  }
  ++replica_counters_.moves;
  heard_from_stream_ = false;
  heard_ms_ = led_ms_ = NowMs();
  const uint64_t number = ++streams_;
  using Stream = PeerStream<peer::v1::FollowRequest, peer::v1::FollowResponse>;
  auto* const stream = new Stream(
      *loop_, calls_,
      {.on_response = [this, number](const auto& response) { OnResponse(number, response); },
       .on_ended = [this, number](const absl::Status& why) { OnStreamEnded(number, why); }});
  stream->request = follower_->Begin();
  stream->request.set_pulses_only(options_.pulses_only);
  stream->context->AddMetadata(kReadsLogVersion, absl::StrCat(kLogVersion));
  stream_ = stream->context;
  const bool begun = stream->Begin([this](auto* context, auto* request, auto* reactor) {
    remote_->stub->async()->Follow(context, request, reactor);
  });
  if (!begun) stream_ = nullptr;
}

// What comes from the stream after this belongs to no number any more.
void ReplicaCatalog::LeaveServer() {
  stream_->TryCancel();
  ++streams_;
  OnNoServer();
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

void ReplicaCatalog::OnNoServer() {
  {
    const MutexLock lock(mutex_);
    followed_.clear();
  }
  stream_ = nullptr;
  has_leader_ = false;
  replica_counters_.connected = 0;
  if (std::exchange(following_, false)) cut_off_ms_ = NowMs();
}

void ReplicaCatalog::OnResponse(uint64_t number, const peer::v1::FollowResponse& response) {
  if (number != streams_ || closing_) return;
  const uint64_t now = NowMs();
  heard_ms_ = now;
  if (!std::exchange(heard_from_stream_, true)) {
    PHAROS_LOG(kInfo, "agent.client", "Following the catalog of a server: address=%s",
               remote_->address);
    TakePolicy();
  }
  const bool had_diverged = follower_->has_diverged();
  if (const absl::Status taken = follower_->Take(response); !taken.ok()) {
    if (!had_diverged && follower_->has_diverged() && absl::IsDataLoss(taken)) {
      return FollowAnew(taken);
    }
    unreached_[remote_->address] = absl::StrCat("is not followed: ", taken.message());
    PHAROS_LOG(kError, "agent.client", "Cannot apply data from the server at %s: %s",
               remote_->address, std::string(taken.message()));
    choice_.OnFailed(remote_->address, now);
    ++replica_counters_.failures;
    LeaveServer();
    return Settle();
  }
  // The same index may now stand for other data.
  if (follower_->counters().images != replica_counters_.images) kept_index_ = 0;
  // Reading an image takes a while.
  heard_ms_ = NowMs();
  if (!follower_->awaits_restore()) choice_.OnGood(remote_->address);
  replica_counters_.connected = 1;
  const uint64_t images = follower_->counters().images;
  const bool took_image = replica_counters_.images.exchange(images) < images;
  replica_counters_.changes = follower_->counters().changes;
  replica_counters_.octets = follower_->counters().octets;
  replica_counters_.index = follower_->index();
  if (response.has_pulse()) {
    const peer::v1::Pulse& pulse = response.pulse();
    std::vector<std::string> servers = {remote_->address};
    for (const peer::v1::Server& server : pulse.servers()) servers.push_back(server.address());
    choice_.SetKnown(servers, now);
    const MutexLock lock(mutex_);
    datacenters_.assign(pulse.datacenters().begin(), pulse.datacenters().end());
    complete_ = pulse.complete();
    followed_ = remote_->address;
    const auto ago = static_cast<uint64_t>(std::max<int64_t>(pulse.last_contact_ms(), 0));
    // A server that restarts without a leader counts from its own start.
    if (pulse.leader().raft_id() != 0) contact_ms_ = now - std::min(now, ago);
    if (pulse.leader().raft_id() != 0 && ago < kLeaderlessMs) {
      leader_heard_ms_ = led_ms_ = now;
      if (!follower_->awaits_restore()) unreached_.clear();
    } else {
      AddUnreached(kKnowsNoLeader);
    }
  }
  const bool has_catalog = follower_->has_catalog() || options_.pulses_only;
  const bool is_led = now - leader_heard_ms_ < kLeaderlessMs;
  if (!is_led && std::exchange(following_, false)) cut_off_ms_ = now;
  // Whether this server lags or all have lost entries, the leader's index tells.
  if (is_led && response.has_pulse() && response.pulse().index() < follower_->begun_at()) {
    WhenReadable(ReadMode::kConsistent, [](const absl::Status&) {});
  }
  const bool in_step = is_led && has_catalog && !follower_->has_diverged() &&
                       !follower_->pulse().behind() && HasSeen(follower_->pulse().index());
  has_leader_ =
      has_catalog && !follower_->awaits_restore() && follower_->pulse().leader().raft_id() != 0;
  if (in_step) {
    replica_counters_.has_catalog = 1;
    confirmed_ms_ = contact_ms_;
    fresh_at_ = clock_.Monotonic() - absl::Milliseconds(static_cast<int64_t>(now - confirmed_ms_));
  }
  const bool begins = in_step && !std::exchange(following_, true);
  if (begins) follower_->DiscardLocalChanges();
  // Before the catalog is declared complete and fresh.
  if (follower_->has_unpublished()) Publish();
  if (in_step && has_leader_) knowledge_ = Knowledge::kAll;
  SetFreshness();
  Settle();
  if (took_image) GiveMemoryBack();
  if (begins) caught_up_.Emit();
}

void ReplicaCatalog::TakePolicy() const {
  const auto& metadata = stream_->GetServerInitialMetadata();
  const auto found = metadata.find(kAclPolicyKey);
  if (found == metadata.end() || !options_.on_policy) return;
  // A word of a later version is taken for the strictest.
  options_.on_policy(
      acl::ParsePolicy({found->second.data(), found->second.size()}).value_or(acl::Policy::kDeny));
}

void ReplicaCatalog::FollowAnew(const absl::Status& why) {
  PHAROS_LOG(kWarn, "agent.client", "Discarding the catalog replica: %s",
             std::string(why.message()));
  LeaveServer();
  Settle();
}

void ReplicaCatalog::OnStreamEnded(uint64_t number, const absl::Status& why) {
  if (number != streams_) return;
  OnNoServer();
  if (closing_) return;
  // The connection was made before auto_encrypt had a certificate.
  connects_anew_ = absl::IsUnauthenticated(why);
  AddUnreached(net::LastCause(why));
  ++replica_counters_.failures;
  choice_.OnFailed(remote_->address, NowMs());
  PHAROS_LOG(kWarn, "agent.client", "The server at %s %s: %s", remote_->address,
             heard_from_stream_ ? "stopped streaming the catalog" : "is unavailable",
             net::LastCause(why));
  Settle();
}

void ReplicaCatalog::AddUnreached(std::string_view why) {
  if (unreached_.size() < ServerChoice::kServersMax) unreached_[remote_->address] = why;
}

void ReplicaCatalog::Publish() {
  const registry::Changes& changes = follower_->Publish();
  ++counters_.publications;
  replica_counters_.index = follower_->index();
  published_changes_.Emit(changes);
}

void ReplicaCatalog::SetFreshness() {
  using registry::Freshness;
  const uint64_t now = NowMs();
  // Without any catalog, its index says so.
  Freshness freshness = Freshness::kFresh;
  const bool moving = following_ || (confirmed_ms_ > 0 && now - confirmed_ms_ < kMoveMs);
  if (follower_->has_catalog() && !moving) {
    const bool expects_news = has_leader_ || now - started_ms_ < kMoveMs;
    freshness = expects_news ? Freshness::kCatchingUp : Freshness::kStale;
    if (clock_.Monotonic() - fresh_at_ > options_.max_stale) freshness = Freshness::kExpired;
  }
  const Freshness before = freshness_.Set(freshness);
  if (before == freshness || (IsStale(before) && IsStale(freshness))) return;
  if (freshness == Freshness::kFresh) {
    PHAROS_LOG(kInfo, "agent.client", "The catalog is up to date again");
  } else if (fresh_at_ == MonotonicTime::InfinitePast()) {
    PHAROS_LOG(kInfo, "agent.client",
               "The catalog will be served once a server with a leader confirms it");
  } else {
    PHAROS_LOG(kWarn, "agent.client",
               "The catalog is stale: no server with a leader is reachable. It is %s old and %s",
               absl::FormatDuration(absl::Ceil(clock_.Monotonic() - fresh_at_, absl::Seconds(1))),
               IsStale(freshness) ? "is still being served"
                                  : "is no longer being served (dns_config.max_stale)");
  }
}

// Changes ---------------------------------------------------------------------------------------

void ReplicaCatalog::Propose(catalog::v1::Command command, Author author, Done done) {
  proposals_.Add(std::move(command), std::move(author), std::move(done));
}

void ReplicaCatalog::Drain() {
  const uint64_t deadline_ms =
      NowMs() + static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.hold));
  for (ProposalQueue::Proposal& proposal : proposals_.TakeAll()) {
    waiting_.push_back({.command = std::move(proposal.command),
                        .author = std::move(proposal.author).value_or(acl::v1::Author()),
                        .done = std::move(proposal.done),
                        .deadline_ms = deadline_ms});
    // What the agent has stored, such as maintenance, holds from its first answer on.
    if (confirmed_ms_ == 0) ApplyLocally(waiting_.back());
  }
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

// What is known of this agent's own node, nobody knows better.
void ReplicaCatalog::ApplyLocally(Queued& queued) {
  const bool can = options_.pulses_only ? own_changes_.has_listeners() : follower_->has_catalog();
  if (queued.applied_here || !can || !IsOwn(queued.command)) return;
  queued.applied_here = true;
  if (options_.pulses_only) {
    ++replica_counters_.local_changes;
    return own_changes_.Emit(queued.command);
  }
  if (follower_->has_unpublished()) Publish();
  if (const absl::Status applied = follower_->ApplyLocally(queued.command); !applied.ok()) {
    PHAROS_LOG(kDebug, "agent.client",
               "A change is not visible locally until a server accepts it: %s",
               std::string(applied.message()));
    return;
  }
  ++replica_counters_.local_changes;
}

// An older server would take a change that it cannot read, and put it into the log.
absl::Status ReplicaCatalog::CheckServersRead(const catalog::v1::Command& command) const {
  const uint32_t needed = LogVersionOf(command);
  if (follower_->pulse().log_version() >= needed) return absl::OkStatus();  // It checks by itself.
  for (const peer::v1::Server& server : follower_->pulse().servers()) {
    RETURN_IF_ERROR(CheckReads(server, needed));
  }
  return absl::OkStatus();
}

void ReplicaCatalog::PumpWrites() {
  while (!waiting_.empty() && is_following() && has_leader_ && writes_ < kWritesMax) {
    struct Call {
      std::shared_ptr<Remote> remote;
      grpc::ClientContext context;
      peer::v1::WriteRequest request;
      peer::v1::WriteResult result;
      std::vector<Queued> batch;
    };
    auto call = std::make_shared<Call>();
    call->remote = remote_;
    size_t octets = 0;
    uint64_t deadline_ms = 0;
    while (!waiting_.empty() && call->batch.size() < kWriteCommandsMax) {
      if (!CheckServersRead(waiting_.front().command).ok())
        DropNewDetails(waiting_.front().command);
      if (const absl::Status read = CheckServersRead(waiting_.front().command); !read.ok()) {
        waiting_.front().done(read);
        waiting_.pop_front();
        continue;
      }
      octets += waiting_.front().command.ByteSizeLong();
      if (!call->batch.empty() && octets > kWriteOctetsMax) break;
      *call->request.add_commands() = waiting_.front().command;
      *call->request.add_authors() = waiting_.front().author;
      deadline_ms = std::max(deadline_ms, waiting_.front().deadline_ms);
      call->batch.push_back(std::move(waiting_.front()));
      waiting_.pop_front();
    }
    if (call->batch.empty()) return;
    if (!calls_.Begin(&call->context)) {
      for (Queued& queued : call->batch) waiting_.push_back(std::move(queued));
      return;
    }
    replica_counters_.forwarded += call->batch.size();
    ++writes_;
    SetDeadline(call->context, deadline_ms);
    call->remote->stub->async()->Write(
        &call->context, &call->request, &call->result, [this, call](const grpc::Status& status) {
          loop_->Post([this, call, status] {
            --writes_;
            OnWritten(std::move(call->batch), net::ReplyOf(status, std::move(call->result)));
            Settle();
          });
          calls_.End(&call->context);
        });
  }
}

void ReplicaCatalog::OnWritten(std::vector<Queued> batch,
                               const absl::StatusOr<peer::v1::WriteResult>& result) {
  const uint64_t now = NowMs();
  std::deque<Queued> again;
  for (size_t i = 0; i < batch.size(); ++i) {
    Queued& queued = batch[i];
    if (!result.ok() || i >= static_cast<size_t>(result->outcomes_size())) {
      ++counters_.unknown_outcomes;
      queued.done(absl::UnknownError(
          "lost the connection to the server handling the change; it may or may not be applied"));
      continue;
    }
    const auto& outcome = result->outcomes(static_cast<int>(i));
    const absl::Status status = FromProto(outcome.status());
    if (absl::IsUnavailable(status) && now < queued.deadline_ms) {
      again.push_back(std::move(queued));  // Not done there; until its deadline it may be.
    } else if (!status.ok()) {
      queued.done(status);
    } else {
      outcomes_.push_back({.index = outcome.index(),
                           .deadline_ms = queued.deadline_ms + kCallSlackMs,
                           .done = std::move(queued.done)});
    }
  }
  for (auto queued = again.rbegin(); queued != again.rend(); ++queued) {
    waiting_.push_front(std::move(*queued));
  }
}

void ReplicaCatalog::AnswerVisible() {
  const uint64_t now = NowMs();
  for (Outcome& outcome : std::exchange(outcomes_, {})) {
    // It is made, whether or not this copy gets to see it soon.
    if (HasSeen(outcome.index) || now >= outcome.deadline_ms) {
      outcome.done(outcome.index);
    } else {
      outcomes_.push_back(std::move(outcome));
    }
  }
  for (WaitingRead& read : std::exchange(applying_reads_, {})) {
    if (HasSeen(*read.index)) {
      knowledge_ = Knowledge::kAll;
      read.done(absl::OkStatus());
    } else {
      applying_reads_.push_back(std::move(read));
    }
  }
}

void ReplicaCatalog::Expire() {
  const uint64_t now = NowMs();
  const bool cut_off = !following_ && now >= cut_off_ms_ + kCutOffMs;
  for (Queued& queued : std::exchange(waiting_, {})) {
    if (cut_off) ApplyLocally(queued);
    if (now < queued.deadline_ms) {
      waiting_.push_back(std::move(queued));
    } else {
      queued.done(NoLeader());
    }
  }
  for (auto* const reads : {&reads_, &applying_reads_}) {
    for (WaitingRead& read : std::exchange(*reads, {})) {
      if (now < read.deadline_ms) {
        reads->push_back(std::move(read));
      } else {
        read.done(NoLeader());
      }
    }
  }
}

// Reads -----------------------------------------------------------------------------------------

void ReplicaCatalog::WhenReadable(ReadMode mode, StatusDone done) {
  if (mode == ReadMode::kStale) return done(absl::OkStatus());
  auto shared = std::make_shared<StatusDone>(std::move(done));
  const bool posted = loop_->Post([this, mode, shared] {
    if (closing_) return (*shared)(AgentStopping());
    if (reads_.size() + applying_reads_.size() >= kReadsMax) {
      return (*shared)(absl::ResourceExhaustedError("too many pending reads; try again"));
    }
    const auto hold = static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.hold));
    reads_.push_back({.mode = mode,
                      .deadline_ms = NowMs() + hold,
                      .index = std::nullopt,
                      .done = std::move(*shared)});
    Settle();
  });
  if (!posted) (*shared)(AgentStopping());
}

// All that wait now are asked for by one request for each mode; those that come meanwhile share the
// next.
void ReplicaCatalog::PumpReads() {
  if (!is_following()) return;
  for (const ReadMode mode : {ReadMode::kDefault, ReadMode::kConsistent}) {
    const bool consistent = mode == ReadMode::kConsistent;
    if (asking_[consistent]) continue;
    struct Call {
      std::shared_ptr<Remote> remote;
      grpc::ClientContext context;
      peer::v1::ReadIndexRequest request;
      peer::v1::ReadIndexResult result;
      std::vector<WaitingRead> reads;
      uint64_t stream = 0;
    };
    auto call = std::make_shared<Call>();
    uint64_t deadline_ms = 0;
    for (WaitingRead& read : std::exchange(reads_, {})) {
      if (read.mode != mode) {
        reads_.push_back(std::move(read));
        continue;
      }
      deadline_ms = std::max(deadline_ms, read.deadline_ms);
      call->reads.push_back(std::move(read));
    }
    if (call->reads.empty()) continue;
    if (!calls_.Begin(&call->context)) {
      for (WaitingRead& read : call->reads) reads_.push_back(std::move(read));
      return;
    }
    call->remote = remote_;
    call->stream = streams_;
    call->request.set_consistent(consistent);
    SetDeadline(call->context, deadline_ms);
    asking_[consistent] = true;
    ++replica_counters_.reads_asked;
    call->remote->stub->async()->ReadIndex(
        &call->context, &call->request, &call->result,
        [this, call, consistent](const grpc::Status& status) {
          loop_->Post([this, call, consistent, status] {
            asking_[consistent] = false;
            const bool is_leaders = consistent && status.ok() && call->result.status().code() == 0;
            if (is_leaders && call->stream == streams_ && is_following() &&
                call->result.index() < follower_->begun_at()) {
              FollowAnew(follower_->Diverge());
            }
            OnReadIndex(std::move(call->reads), net::ReplyOf(status, std::move(call->result)));
            // What failed is tried again by the next tick.
            AnswerVisible();
          });
          calls_.End(&call->context);
        });
  }
}

void ReplicaCatalog::OnReadIndex(std::vector<WaitingRead> reads,
                                 const absl::StatusOr<peer::v1::ReadIndexResult>& result) {
  const absl::Status status = result.ok() ? FromProto(result->status()) : result.status();
  for (WaitingRead& read : reads) {
    if (status.ok()) {
      read.index = result->index();
      applying_reads_.push_back(std::move(read));
    } else {
      reads_.push_back(std::move(read));
    }
  }
}

ReplicaCatalog::Reach ReplicaCatalog::reach() const {
  Reach reach;
  loop_->PostAndWait([&] {
    reach.fresh_at = following_ ? clock_.Monotonic() : fresh_at_;
    reach.unreached = unreached_;
  });
  return reach;
}

absl::Duration ReplicaCatalog::last_contact() const {
  const uint64_t now = NowMs();
  const uint64_t contact = contact_ms_.load(std::memory_order_relaxed);
  if (contact == 0)
    return absl::Milliseconds(static_cast<int64_t>(now - started_ms_)) +
           absl::Milliseconds(kept_age_ms_.load());
  return absl::Milliseconds(static_cast<int64_t>(now - std::min(now, contact)));
}

// The copy on disk ------------------------------------------------------------------------------

void ReplicaCatalog::Keep(bool last) {
  if (files_ == nullptr || keeping_ || !follower_->has_catalog()) return;
  const uint64_t now = NowMs();
  if (follower_->index() == kept_index_) {
    // The same catalog; only that it is still the newest is to be kept.
    if (!last && now - stamped_ms_ < kStampMs) return;
    stamped_ms_ = now;
    files_->SetCurrentAt(clock_.ToDate(fresh_at_));
    return;
  }
  if (!last && now - kept_ms_ < kKeepMs) return;
  if (follower_->has_unpublished()) Publish();
  keeping_ = true;
  kept_ms_ = stamped_ms_ = now;
  std::function<absl::Status()> save;
  std::optional<std::string> changes = follower_->TakeUnsaved();
  if (changes && files_->CanAppend(changes->size())) {
    save = [this, changes = *std::move(changes), time = clock_.ToDate(fresh_at_)] {
      return files_->Append(changes, time);
    };
  } else {
    save = [this, make = follower_->TakeImage(absl::ToUnixMillis(clock_.ToDate(fresh_at_))),
            time = clock_.ToDate(fresh_at_)] {
      absl::Status written = files_->WriteImage(JoinParts(make()), time);
      GiveMemoryBack();
      return written;
    };
  }
  keep_loop_->Post([this, index = follower_->index(), save = std::move(save)] {
    const absl::Status kept = save();
    ReportTrouble("agent.client", "Cannot save the catalog replica", kept);
    if (kept.ok()) {
      ++replica_counters_.kept;
      replica_counters_.kept_octets = files_->bytes();
    } else {
      ++replica_counters_.keep_failures;
    }
    loop_->Post([this, index, ok = kept.ok()] {
      keeping_ = false;
      if (ok) kept_index_ = index;
    });
  });
}

// The rest of CatalogAccess -----------------------------------------------------------------------

ConsensusStatus ReplicaCatalog::MakeStatus() const {
  ConsensusStatus status;
  const peer::v1::Pulse& pulse = follower_->pulse();
  if (is_following()) {
    status.leader = pulse.leader();
    for (const peer::v1::Server& server : pulse.servers()) {
      status.autopilot.servers.emplace_back().server = server;
    }
  }
  status.applied_index = status.commit_index = status.last_index = follower_->index();
  status.last_contact = last_contact();
  status.why_no_election = follower_->pulse().why_no_election();
  status.cluster_id = follower_->cluster_id();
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
