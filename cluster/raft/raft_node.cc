#include "cluster/raft/raft_node.h"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/log.h"
#include "base/status_macros.h"
#include "base/utf8.h"
#include "cluster/raft/peer_status.h"

namespace pharos::cluster {
namespace {

using peer::v1::Message;

// A leader that asks counts as led by for so much of the election time since a follower's word.
constexpr uint32_t kLeaseParts = 2;
constexpr size_t kRoundsMax = 8;

absl::Status OutcomeUnknown() {
  return absl::UnknownError(
      "the leader was lost before the outcome was known; the change may or may not have been "
      "applied");
}

}  // namespace

RaftNode::RaftNode(const RaftNodeOptions& options, RaftDisk& disk, RaftNodeHost& host)
    : options_(options),
      host_(host),
      state_machine_(options.self.datacenter()),
      engine_(options.engine, options.seed, disk, *this),
      known_(options.self),
      divergence_(options.self.raft_id(), [this] { return state_machine_.Checksum(); }) {
  started_ms_ = Now();
  next_request_ = options_.seed;
  planner_.SetPeakSize(options_.peak_size);
}

RaftNode::~RaftNode() = default;

absl::Status RaftNode::Start(bool bootstrap) {
  std::vector<RaftServer> founders;
  if (bootstrap) founders = {{engine_.id(), EncodeServerAddress(options_.self), RaftRole::kVoter}};
  RETURN_IF_ERROR(engine_.Start(founders));
  if (!state_machine_.cluster_id().empty()) host_.OnClusterId(state_machine_.cluster_id());
  Settle();
  return absl::OkStatus();
}

void RaftNode::Close(std::function<void()> closed) {
  closing_ = true;
  for (Waiting& waiting : proposals_) waiting.proposal.done(Stopping());
  proposals_.clear();
  for (auto& [id, forwarded] : std::exchange(forwarded_, {})) {
    Fail(forwarded.batch, OutcomeUnknown());
  }
  // What was written and not yet committed may be, by others.
  for (auto& [number, batch] : std::exchange(inflight_, {})) Fail(batch, OutcomeUnknown());
  for (Outcome& outcome : std::exchange(outcomes_, {})) outcome.done(std::move(outcome.result));
  const auto end_read = [](WaitingRead& read) {
    if (read.answer != nullptr) {
      read.answer(Stopping());
    } else {
      read.done(Stopping());
    }
  };
  for (WaitingRead& read : std::exchange(reads_, {})) end_read(read);
  for (WaitingRead& read : std::exchange(applying_reads_, {})) end_read(read);
  for (auto& [id, read] : std::exchange(asked_reads_, {})) end_read(read);
  for (auto& [number, round] : std::exchange(rounds_, {})) {
    for (WaitingRead& read : round.reads) end_read(read);
  }
  for (auto& [id, waiting] : std::exchange(membership_, {})) waiting.first(Stopping());
  for (auto& [id, waiting] : std::exchange(views_, {})) waiting.first(autopilot_state());
  engine_.Close(std::move(closed));
}

// The table of contents of what follows an event. The order matters: what is visible before it is
// acknowledged, and what is acknowledged before more is taken on.
void RaftNode::Settle() {
  if (closing_) return;
  NoticeLeadership();
  NoticeLeader();
  PublishApplied();
  AnswerVisible();
  PumpProposals();
  PumpReads();
  Hint();
  divergence_.OnState(state_machine_.applied_index(), engine_.last_applied());
  engine_.Settle();
}

void RaftNode::Tick() {
  if (closing_) return;
  engine_.Tick();
  Expire();
  CheckDivergence();
  if (led_term_ != 0) state_limit_.SetServers(engine_.configuration(), engine_.id());
  if (led_term_ != 0 && engine_.configuration().size() > 1) StartRound();
  RecordCommitTime();
  RunAutopilot();
  Settle();
}

absl::Status RaftNode::ProposeEntry(const log::v1::Entry& entry, RaftEngine::Done done) {
  return engine_.Propose(EncodeEntry(entry), std::move(done));
}

void RaftNode::CheckDivergence() {
  if (is_ready()) {
    const std::vector<uint64_t> others = OtherVoters();
    std::set<uint64_t> voters(others.begin(), others.end());
    voters.insert(engine_.id());
    divergence_.Lead(Now(), engine_.last_index(), voters);
  }
  if (divergence_.diverged_at() == 0 || std::exchange(retired_, true)) return;
  host_.OnDiverged(divergence_.diverged_at());
}

void RaftNode::NoticeLeadership() {
  const uint64_t now = Now();
  if (!engine_.is_leader()) {
    if (led_term_ == 0) return;
    PHAROS_LOG(kInfo, "agent.server", "cluster leadership lost");
    led_term_ = ready_index_ = lease_until_ms_ = 0;
    heard_leader_ms_ = now;
    contacts_.clear();
    stable_since_ms_.clear();
    commit_sent_.clear();
    // Nobody confirms us any more; whoever reads asks the next leader.
    for (auto& [number, round] : std::exchange(rounds_, {})) {
      for (WaitingRead& read : round.reads) {
        read.index.reset();
        reads_.push_back(std::move(read));
      }
    }
    return;
  }
  if (led_term_ != engine_.term()) {
    led_term_ = engine_.term();
    // libraft has put an entry of the new term at the end, unless all there was is committed.
    ready_index_ = engine_.last_index();
    first_entry_proposed_ = false;
    for (const RaftServer& server : engine_.configuration()) {
      contacts_[server.id] = {.heard_ms = now, .last_index = 0, .term = 0};
    }
    PHAROS_LOG(kInfo, "agent.server", "cluster leadership acquired");
    PHAROS_LOG(kInfo, "agent.server", "New leader elected: payload=%s", options_.self.name());
  }
  if (is_ready() && state_machine_.cluster_id().empty() && !first_entry_proposed_) {
    first_entry_proposed_ = true;
    log::v1::Entry entry;
    entry.set_proposer(engine_.id());
    entry.set_cluster_id(host_.NewClusterId());
    // What the first leader was configured with is the cluster's until somebody changes it there.
    *entry.mutable_set_autopilot()->mutable_autopilot() = ToProto(options_.autopilot);
    const absl::Status proposed = ProposeEntry(entry, [this](const absl::Status& status) {
      if (!status.ok()) first_entry_proposed_ = false;
    });
    if (!proposed.ok()) first_entry_proposed_ = false;
  }
}

bool RaftNode::is_ready() const {
  return led_term_ != 0 && engine_.is_leader() && engine_.term() == led_term_ &&
         engine_.last_applied() >= ready_index_;
}

void RaftNode::PublishApplied() {
  if (state_machine_.has_unpublished_keys()) host_.OnKeysPublished(state_machine_.PublishKeys());
  if (!state_machine_.has_unpublished()) return;
  const registry::Changes& changes = state_machine_.Publish();
  const bool changed = changes.nodes || changes.services || changes.checks || changes.queries ||
                       changes.ingress || changes.acl || !changes.service_names.empty();
  if (changed) host_.OnPublished(changes);
}

void RaftNode::AnswerVisible() {
  std::deque<Outcome> waiting;
  waiting.swap(outcomes_);
  for (Outcome& outcome : waiting) {
    if (outcome.index <= engine_.last_applied()) {
      outcome.done(std::move(outcome.result));
    } else {
      outcomes_.push_back(std::move(outcome));
    }
  }
  std::vector<WaitingRead> reads;
  reads.swap(applying_reads_);
  for (WaitingRead& read : reads) {
    if (*read.index <= engine_.last_applied()) {
      read.done(absl::OkStatus());
    } else {
      applying_reads_.push_back(std::move(read));
    }
  }
}

// Proposals ------------------------------------------------------------------------------------

uint64_t RaftNode::HoldDeadline() const {
  return Now() + static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.hold));
}

void RaftNode::Propose(Proposal proposal, bool from_peer) {
  if (closing_) return proposal.done(Stopping());
  // A command that another server forwards has been parsed, but may be of a newer version.
  if (proposal.keys != nullptr ? !kv::IsKnown(proposal.keys->request)
                               : !proposal.entry && !IsKnown(proposal.command)) {
    return proposal.done(absl::FailedPreconditionError(
        absl::StrFormat("Server \"%s\" does not support this type of change. Upgrade all servers "
                        "first; nothing was changed",
                        options_.self.name())));
  }
  // Applying an entry must give exactly one outcome.
  if (const auto& entry = proposal.entry;
      entry && (entry->has_restore() == entry->has_set_autopilot() || !entry->commands().empty() ||
                !entry->requests().empty())) {
    return proposal.done(absl::InvalidArgumentError("expected a restore or Autopilot settings"));
  }
  if (proposals_.size() >= kProposalsMax) {
    ++counters_.refused;
    return proposal.done(
        absl::ResourceExhaustedError("too many pending changes; nothing was changed, try again"));
  }
  proposals_.push_back(
      {.proposal = std::move(proposal), .deadline_ms = HoldDeadline(), .from_peer = from_peer});
}

void RaftNode::PumpProposals() {
  while (!proposals_.empty()) {
    if (engine_.is_leader()) {
      if (inflight_.size() >= kInflightMax || engine_.transferring()) return;
      ProposeBatch(TakeBatch());
      continue;
    }
    ReturnForwarded();
    const uint64_t leader = engine_.leader();
    if (proposals_.empty() || leader == 0 || leader == engine_.id()) return;
    if (forwarded_.size() >= kInflightMax) return;
    // What is on its way when a server dies may be done or not. What still waits for a connection
    // to one that is gone is not, and the next leader takes it.
    if (!host_.Reaches(leader) || !ForwardBatch(leader, TakeBatch())) return;
  }
}

// What another server forwarded here goes back, as that may know better by now. Sent on, it might
// be done after a later change that was already acknowledged: who forwarded it does not wait for
// ever.
void RaftNode::ReturnForwarded() {
  const auto is_own = [](const Waiting& waiting) { return !waiting.from_peer; };
  const auto begin = std::stable_partition(proposals_.begin(), proposals_.end(), is_own);
  Batch forwarded(std::make_move_iterator(begin), std::make_move_iterator(proposals_.end()));
  proposals_.erase(begin, proposals_.end());
  Fail(forwarded, NoLeader());
}

RaftNode::Batch RaftNode::TakeBatch() {
  Batch batch;
  size_t octets = 0;
  kv::SharedIndex shared_index;
  while (!proposals_.empty() && batch.size() < size_t{kBatchCommandsMax}) {
    Proposal& next = proposals_.front().proposal;
    // An entry of its own travels alone.
    if (next.entry && !batch.empty()) break;
    const bool of_keys = next.keys != nullptr;
    if (!batch.empty() && of_keys != (batch.front().proposal.keys != nullptr)) break;
    if (of_keys && !shared_index.Add(next.keys->request)) break;
    octets += of_keys ? next.keys->request.ByteSizeLong() : next.command.ByteSizeLong();
    if (!batch.empty() && octets > kBatchOctetsMax) break;
    const bool alone = next.entry.has_value();
    batch.push_back(std::move(proposals_.front()));
    proposals_.pop_front();
    if (alone) break;
  }
  return batch;
}

void RaftNode::Requeue(Batch batch) {
  for (auto waiting = batch.rbegin(); waiting != batch.rend(); ++waiting) {
    proposals_.push_front(std::move(*waiting));
  }
}

void RaftNode::Fail(Batch& batch, const absl::Status& status) {
  const bool is_unknown = absl::IsUnknown(status);
  for (Waiting& waiting : batch) {
    if (is_unknown && !closing_ && waiting.proposal.is_renewal()) {
      proposals_.push_front(std::move(waiting));  // It may be repeated.
      continue;
    }
    if (is_unknown) ++counters_.unknown_outcomes;
    waiting.proposal.done(status);
  }
}

absl::Status RaftNode::CheckAllRead(uint32_t log_version) const {
  for (const RaftServer& server : engine_.configuration()) {
    if (server.id != engine_.id()) RETURN_IF_ERROR(CheckReadBy(server.id, log_version));
  }
  return absl::OkStatus();
}

absl::Status RaftNode::CheckReadBy(uint64_t id, uint32_t log_version) const {
  return CheckReads(FindServer(id).value_or(peer::v1::Server()), log_version);
}

// What some server could not read goes back to its author. A leader of an older version does not
// see that it cannot, so it is not handed such a change.
void RaftNode::RefuseUnreadable(Batch& batch, std::optional<uint64_t> leader) {
  std::erase_if(batch, [&](Waiting& waiting) {
    Proposal& proposal = waiting.proposal;
    const auto check = [&] {
      uint32_t needed = std::max(proposal.log_version, LogVersionOf(proposal.command));
      if (proposal.keys != nullptr) needed = LogVersionOf(proposal.keys->request);
      if (proposal.entry) needed = std::max(needed, LogVersionOf(*proposal.entry));
      // All servers could read a version when it was first used. One that is down says nothing now.
      const uint32_t used = state_machine_.keys().is_in_use() ? kKeysLogVersion : 0;
      if (needed <= std::max(used, state_machine_.log_version())) return absl::OkStatus();
      return leader ? CheckReadBy(*leader, needed) : CheckAllRead(needed);
    };
    if (check().ok()) return false;
    DropNewDetails(proposal.command);
    if (proposal.entry && proposal.entry->has_set_autopilot()) {
      DropNewDetails(*proposal.entry->mutable_set_autopilot()->mutable_autopilot());
    }
    const absl::Status read = check();
    if (!read.ok()) waiting.proposal.done(read);
    return !read.ok();
  });
}

// A restore is not limited, as the backup may be all that is left.
void RaftNode::RefuseGrowth(Batch& batch) {
  std::erase_if(batch, [this](const Waiting& waiting) {
    const Proposal& proposal = waiting.proposal;
    const absl::Status admitted =
        state_limit_.Admit(proposal.command, proposal.keys ? &proposal.keys->request : nullptr,
                           engine_.last_applied(), engine_.last_index());
    if (!admitted.ok()) proposal.done(admitted);
    return !admitted.ok();
  });
}

void RaftNode::ProposeBatch(Batch batch) {
  AnswerRenewals(batch);
  RefuseUnreadable(batch, std::nullopt);
  RefuseGrowth(batch);
  if (batch.empty()) return;
  // A lock-delay that has passed must not last until the next tick: Patroni's is 1 ms.
  if (const KeyCall* call = batch.front().proposal.keys.get();
      call != nullptr && state_machine_.keys().lock_delays.size() > 0) {
    ProposeUpkeep(call->request.time_unix_ms());
  }
  log::v1::Entry entry;
  if (batch.front().proposal.entry) {
    entry = *batch.front().proposal.entry;
  } else if (batch.front().proposal.keys != nullptr) {
    for (Waiting& waiting : batch) entry.add_requests()->Swap(&waiting.proposal.keys->request);
  } else {
    for (Waiting& waiting : batch) entry.add_commands()->Swap(&waiting.proposal.command);
  }
  // Never used before by this server, in an earlier life either: it leads in a term only once.
  const uint64_t number = (engine_.term() << 32) + ++batches_;
  entry.set_proposer(engine_.id());
  entry.set_batch(number);
  inflight_.emplace(number, std::move(batch));
  const absl::Status proposed = ProposeEntry(entry, [this, number](const absl::Status& status) {
    // Applied, it was answered by Apply.
    const auto found = inflight_.find(number);
    if (status.ok() || found == inflight_.end()) return;
    Batch lost = std::move(found->second);
    inflight_.erase(found);
    Fail(lost, OutcomeUnknown());
  });
  if (proposed.ok()) {
    ++counters_.entries;
    return;
  }
  const auto found = inflight_.find(number);
  Batch refused = std::move(found->second);
  inflight_.erase(found);
  if (!refused.front().proposal.entry) {
    for (int i = 0; i < entry.commands_size(); ++i) {
      refused[static_cast<size_t>(i)].proposal.command.Swap(entry.mutable_commands(i));
    }
    for (int i = 0; i < entry.requests_size(); ++i) {
      refused[static_cast<size_t>(i)].proposal.keys->request.Swap(entry.mutable_requests(i));
    }
  }
  // Not leading any more: somebody else will, or nobody until the deadline.
  if (absl::IsFailedPrecondition(proposed)) return Requeue(std::move(refused));
  Fail(refused, proposed);
}

bool RaftNode::ForwardBatch(uint64_t leader, Batch batch) {
  RefuseUnreadable(batch, leader);
  if (batch.empty()) return true;
  Message message;
  peer::v1::WriteRequest& request = *message.mutable_write();
  const uint64_t id = next_request_++;
  request.set_id(id);
  if (batch.front().proposal.entry) {
    *request.mutable_entry() = *batch.front().proposal.entry;
    request.set_log_version(batch.front().proposal.log_version);
  } else if (batch.front().proposal.keys != nullptr) {
    for (const Waiting& waiting : batch) *request.add_requests() = waiting.proposal.keys->request;
  } else {
    for (const Waiting& waiting : batch) *request.add_commands() = waiting.proposal.command;
  }
  if (!host_.SendTo(leader, std::move(message))) {
    Requeue(std::move(batch));
    return false;
  }
  counters_.forwarded += batch.size();
  forwarded_.emplace(id, Forwarded{.batch = std::move(batch),
                                   .leader = leader,
                                   // The leader may have to wait for a majority as long as we do.
                                   .deadline_ms = HoldDeadline() + 1000});
  return true;
}

void RaftNode::OnWrite(uint64_t from, peer::v1::WriteRequest request) {
  // Answers once all have their outcome.
  struct Collected {
    peer::v1::WriteResult result;
    int missing = 0;
  };
  auto collected = std::make_shared<Collected>();
  collected->result.set_id(request.id());
  const int count =
      request.has_entry() ? 1 : std::max(request.commands_size(), request.requests_size());
  collected->missing = count;
  for (int i = 0; i < count; ++i) collected->result.add_outcomes();
  for (int i = 0; i < count; ++i) {
    Proposal proposal;
    if (request.has_entry()) {
      proposal.entry = std::move(*request.mutable_entry());
      proposal.log_version = request.log_version();
    } else if (i < request.requests_size()) {
      proposal.keys = std::make_shared<KeyCall>();
      proposal.keys->request = std::move(*request.mutable_requests(i));
    } else {
      proposal.command = std::move(*request.mutable_commands(i));
    }
    proposal.done = [this, from, i, collected,
                     keys = proposal.keys](const absl::StatusOr<uint64_t>& outcome) {
      auto& to = *collected->result.mutable_outcomes(i);
      if (keys != nullptr) *to.mutable_result() = std::move(keys->result);
      *to.mutable_status() = ToProto(outcome.status());
      if (outcome.ok()) to.set_index(*outcome);
      if (--collected->missing > 0) return;
      Message message;
      *message.mutable_write_result() = std::move(collected->result);
      host_.SendTo(from, std::move(message));
    };
    Propose(std::move(proposal), /*from_peer=*/true);
  }
}

void RaftNode::OnWriteResult(const peer::v1::WriteResult& result) {
  const auto found = forwarded_.find(result.id());
  if (found == forwarded_.end()) return;
  Batch batch = std::move(found->second.batch);
  forwarded_.erase(found);
  Batch again;
  for (size_t i = 0; i < batch.size(); ++i) {
    if (i >= static_cast<size_t>(result.outcomes_size())) {
      batch[i].proposal.done(OutcomeUnknown());
      continue;
    }
    const auto& outcome = result.outcomes(static_cast<int>(i));
    const absl::Status status = FromProto(outcome.status());
    if (status == NoLeader()) {
      again.push_back(std::move(batch[i]));  // Not done there; until its deadline it may be here.
    } else if (!status.ok()) {
      batch[i].proposal.done(status);
    } else {
      if (batch[i].proposal.keys != nullptr) batch[i].proposal.keys->result = outcome.result();
      outcomes_.push_back({.index = outcome.index(),
                           .result = outcome.index(),
                           .done = std::move(batch[i].proposal.done),
                           .deadline_ms = HoldDeadline()});
    }
  }
  Requeue(std::move(again));
}

void RaftNode::PeerLost(uint64_t id) {
  for (auto at = forwarded_.begin(); at != forwarded_.end();) {
    if (at->second.leader != id) {
      ++at;
      continue;
    }
    Batch lost = std::move(at->second.batch);
    at = forwarded_.erase(at);
    Fail(lost, OutcomeUnknown());
  }
  AskReadsAnew();
}

// They change nothing.
void RaftNode::AskReadsAnew() {
  for (auto& [request, read] : std::exchange(asked_reads_, {})) reads_.push_back(std::move(read));
}

void RaftNode::NoticeLeader() {
  const uint64_t leader = engine_.leader();
  if (leader == 0 || std::exchange(last_leader_, leader) == leader) return;
  AskReadsAnew();
  // A former leader says what became of what it was asked as soon as it knows that it is one. From
  // one that is down or cut off nothing will come.
  const uint64_t soon = Now() + options_.engine.election_timeout_ms;
  for (auto& [request, forwarded] : forwarded_) {
    if (forwarded.leader != leader) {
      forwarded.deadline_ms = std::min(forwarded.deadline_ms, soon);
    }
  }
}

absl::Status RaftNode::Apply(uint64_t index, Octets octets) {
  divergence_.OnState(state_machine_.applied_index(), index - 1);
  bool repaired = false;
  const absl::StatusOr<log::v1::Entry> entry = DecodeEntry(octets, &repaired);
  if (!entry.ok()) host_.OnFatal(std::string(entry.status().message()));
  const bool had_cluster_id = !state_machine_.cluster_id().empty();
  KeyEffects effects;
  effects.with_records = entry->proposer() == engine_.id() && inflight_.contains(entry->batch());
  const auto outcomes = state_machine_.Apply(index, *entry, effects);
  if (absl::IsUnavailable(outcomes.status())) return outcomes.status();  // A file error.
  if (!outcomes.ok()) host_.OnFatal(std::string(outcomes.status().message()));
  if (const kv::TimerEvents events = state_machine_.TakeTimerEvents(); key_timers_) {
    key_timers_->Follow(events, Now());
  }
  if (!effects.catalog_changes.empty()) {
    const log::v1::Entry changed = WithCatalogChanges(*entry, effects);
    host_.OnApplied(index, AsOctets(WithoutSecrets(changed).value_or(EncodeEntry(changed))));
  } else if (entry->requests().empty()) {
    std::optional<std::string> for_clients = WithoutSecrets(*entry);
    // Client agents of earlier versions cannot parse the original.
    if (repaired && !for_clients) for_clients = EncodeEntry(*entry);
    host_.OnApplied(index, for_clients ? AsOctets(*for_clients) : octets);
  }
  if (entry->restore().last()) {
    key_timers_.reset();
    host_.OnRestored(index);
  }
  if (!had_cluster_id && !state_machine_.cluster_id().empty()) {
    host_.OnClusterId(state_machine_.cluster_id());
  }
  const auto found = inflight_.find(entry->batch());
  if (entry->proposer() != engine_.id() || found == inflight_.end()) return absl::OkStatus();
  Batch batch = std::move(found->second);
  inflight_.erase(found);
  CHECK(batch.size() == outcomes->size());
  for (size_t i = 0; i < batch.size(); ++i) {
    const absl::Status& outcome = (*outcomes)[i];
    if (batch[i].proposal.keys != nullptr) {
      batch[i].proposal.keys->result = std::move(effects.results[i]);
    }
    outcomes_.push_back({.index = index,
                         .result = outcome.ok() ? absl::StatusOr<uint64_t>(index) : outcome,
                         .done = std::move(batch[i].proposal.done),
                         .deadline_ms = HoldDeadline()});
  }
  return absl::OkStatus();
}

// Reads ----------------------------------------------------------------------------------------

void RaftNode::Read(ReadMode mode, ReadDone done) {
  if (closing_) return done(Stopping());
  if (mode == ReadMode::kStale) return done(absl::OkStatus());
  if (reads_.size() + asked_reads_.size() >= kReadsMax) {
    return done(absl::ResourceExhaustedError("too many pending reads; try again"));
  }
  reads_.push_back({.mode = mode,
                    .deadline_ms = HoldDeadline(),
                    .index = std::nullopt,
                    .done = std::move(done),
                    .answer = nullptr});
}

uint64_t RaftNode::lease_until_ms() const {
  if (!is_ready() || engine_.transferring()) return 0;
  if (OtherVoters().empty()) return IsVoter(engine_.id()) ? UINT64_MAX : 0;
  return lease_until_ms_;
}

void RaftNode::PumpReads() {
  if (reads_.empty()) return;
  if (engine_.is_leader()) {
    if (!is_ready()) return;
    const bool alone = OtherVoters().empty() && IsVoter(engine_.id());
    const bool leased = Now() < lease_until_ms();
    std::vector<WaitingRead> to_confirm;
    for (WaitingRead& read : std::exchange(reads_, {})) {
      if (!read.index) read.index = engine_.commit_index();
      if (!alone && !(leased && read.mode == ReadMode::kDefault)) {
        to_confirm.push_back(std::move(read));
      } else if (read.answer != nullptr) {
        read.answer(*read.index);
      } else {
        applying_reads_.push_back(std::move(read));
      }
    }
    reads_ = std::move(to_confirm);
    // One round at a time carries reads; those that come meanwhile share the next.
    const bool under_way = std::any_of(rounds_.begin(), rounds_.end(), [](const auto& round) {
      return !round.second.reads.empty();
    });
    if (!reads_.empty() && !under_way) StartRound();
    if (!applying_reads_.empty()) AnswerVisible();
    return;
  }
  const uint64_t leader = engine_.leader();
  if (leader == 0 || leader == engine_.id()) return;
  bool sent = true;
  for (WaitingRead& read : std::exchange(reads_, {})) {
    if (read.answer != nullptr) {
      read.answer(NoLeader());
      continue;
    }
    const uint64_t id = next_request_++;
    Message message;
    message.mutable_read_index()->set_id(id);
    message.mutable_read_index()->set_consistent(read.mode == ReadMode::kConsistent);
    read.index.reset();
    sent = sent && host_.SendTo(leader, std::move(message));
    if (sent) {
      asked_reads_.emplace(id, std::move(read));
    } else {
      reads_.push_back(std::move(read));
    }
  }
}

void RaftNode::OnReadIndex(uint64_t from, const peer::v1::ReadIndexRequest& request) {
  const auto answer = [this, from, id = request.id()](const absl::StatusOr<uint64_t>& index) {
    Message message;
    peer::v1::ReadIndexResult& result = *message.mutable_read_index_result();
    result.set_id(id);
    *result.mutable_status() = ToProto(index.status());
    if (index.ok()) result.set_index(*index);
    host_.SendTo(from, std::move(message));
  };
  if (!engine_.is_leader()) return answer(NoLeader());
  if (reads_.size() >= kReadsMax) {
    return answer(absl::ResourceExhaustedError("too many pending reads; try again"));
  }
  reads_.push_back({.mode = request.consistent() ? ReadMode::kConsistent : ReadMode::kDefault,
                    .deadline_ms = HoldDeadline(),
                    .index = std::nullopt,
                    .done = nullptr,
                    .answer = answer});
}

void RaftNode::OnReadIndexResult(const peer::v1::ReadIndexResult& result) {
  const auto found = asked_reads_.find(result.id());
  if (found == asked_reads_.end()) return;
  WaitingRead read = std::move(found->second);
  asked_reads_.erase(found);
  const absl::Status status = FromProto(result.status());
  if (status.ok()) {
    read.index = result.index();
    applying_reads_.push_back(std::move(read));
  } else if (status == NoLeader()) {
    reads_.push_back(std::move(read));
  } else {
    read.done(status);
  }
}

std::vector<uint64_t> RaftNode::OtherVoters() const {
  std::vector<uint64_t> voters;
  for (const RaftServer& server : engine_.configuration()) {
    if (server.role == RaftRole::kVoter && server.id != engine_.id()) voters.push_back(server.id);
  }
  return voters;
}

bool RaftNode::IsVoter(uint64_t id) const {
  for (const RaftServer& server : engine_.configuration()) {
    if (server.id == id) return server.role == RaftRole::kVoter;
  }
  return false;
}

bool RaftNode::IsQuorum(const std::set<uint64_t>& others) const {
  size_t voters = 0, with_us = 0;
  for (const RaftServer& server : engine_.configuration()) {
    if (server.role != RaftRole::kVoter) continue;
    ++voters;
    if (server.id == engine_.id() || others.contains(server.id)) ++with_us;
  }
  return with_us > voters / 2;
}

// Asks all voters whether they still follow us in this term. Reads that an older round was to
// answer go along: the later a confirmation, the more it confirms.
void RaftNode::StartRound() {
  if (led_term_ == 0) return;
  ++counters_.confirm_rounds;
  Round round{.term = led_term_, .sent_ms = Now(), .followers = {}, .vouched_ms = {}, .reads = {}};
  for (auto& [number, older] : rounds_) {
    for (WaitingRead& read : older.reads) round.reads.push_back(std::move(read));
    older.reads.clear();
  }
  if (is_ready()) {
    for (WaitingRead& read : std::exchange(reads_, {})) {
      if (!read.index) read.index = engine_.commit_index();
      round.reads.push_back(std::move(read));
    }
  }
  while (rounds_.size() >= kRoundsMax) rounds_.erase(rounds_.begin());
  const uint64_t number = next_round_++;
  rounds_.emplace(number, std::move(round));
  for (const RaftServer& server : engine_.configuration()) {
    if (server.id == engine_.id()) continue;
    Message message;
    message.mutable_confirm()->set_number(number);
    message.mutable_confirm()->set_term(led_term_);
    message.mutable_confirm()->set_peak_size(planner_.peak_size());
    message.mutable_confirm()->set_state_max_bytes(state_limit_.bytes_max());
    divergence_.FillRequest(*message.mutable_confirm());
    host_.SendTo(server.id, std::move(message));
  }
}

void RaftNode::OnConfirm(uint64_t from, const peer::v1::Confirm& confirm) {
  Message message;
  peer::v1::ConfirmResult& result = *message.mutable_confirm_result();
  result.set_number(confirm.number());
  const bool follows = !engine_.is_leader() && engine_.leader() == from;
  result.set_term(follows ? engine_.term() : 0);
  const uint64_t ago = Now() - std::min(Now(), heard_leader_ms_);
  result.set_heard_ms_ago(static_cast<uint32_t>(std::min<uint64_t>(ago, UINT32_MAX)));
  result.set_last_index(engine_.last_index());
  result.set_state_max_bytes(state_limit_.own_bytes_max());
  if (follows) {
    state_limit_.OnLeaderLimit(confirm.state_max_bytes());
    if (confirm.peak_size() != 0) planner_.SetPeakSize(confirm.peak_size());
    divergence_.OnRequest(confirm);
    divergence_.FillReport(result);
  }
  host_.SendTo(from, std::move(message));
}

void RaftNode::OnConfirmResult(uint64_t from, const peer::v1::ConfirmResult& result) {
  if (led_term_ == 0) return;
  divergence_.OnReport(from, result.checksum());
  state_limit_.OnFollowerLimit(from, result.state_max_bytes());
  const auto found = rounds_.find(result.number());
  if (found == rounds_.end()) return;
  Contact& contact = contacts_[from];
  contact.last_index = result.last_index();
  contact.term = result.term();
  Round& round = found->second;
  if (round.term != led_term_ || result.term() != led_term_) return;
  round.followers.insert(from);
  round.vouched_ms[from] = round.sent_ms - std::min<uint64_t>(round.sent_ms, result.heard_ms_ago());
  if (!IsQuorum(round.followers) || !engine_.is_leader()) return;
  // The lease begins at the earliest word of those who make up the majority.
  uint64_t vouched = round.sent_ms;
  for (const auto& [id, at] : round.vouched_ms) {
    if (IsVoter(id)) vouched = std::min(vouched, at);
  }
  lease_until_ms_ =
      std::max(lease_until_ms_, vouched + options_.engine.election_timeout_ms / kLeaseParts);
  std::vector<WaitingRead> reads = std::move(round.reads);
  rounds_.erase(rounds_.begin(), std::next(found));
  for (WaitingRead& read : reads) {
    if (read.answer != nullptr) {
      read.answer(*read.index);
    } else {
      applying_reads_.push_back(std::move(read));
    }
  }
}

// Messages -------------------------------------------------------------------------------------

void RaftNode::Receive(uint64_t from, Message message) {
  if (closing_) return;
  // Only an answer shows that the connection works in both directions.
  if (led_term_ != 0 &&
      (message.has_confirm_result() || message.raft().has_append_entries_result())) {
    contacts_[from].heard_ms = Now();
  }
  switch (message.message_case()) {
    case Message::kRaft:
      engine_.Receive(from, message.raft());
      if (message.raft().has_append_entries() && engine_.leader() == from &&
          message.raft().term() == engine_.term()) {
        heard_leader_ms_ = Now();
      }
      if (message.raft().has_append_entries_result() && led_term_ != 0) {
        contacts_[from].last_index =
            std::max(contacts_[from].last_index, engine_.match_index(from));
        contacts_[from].term = message.raft().term();
        NoticeLostEntries(from, message.raft().append_entries_result());
      }
      break;
    case Message::kWrite:
      OnWrite(from, std::move(*message.mutable_write()));
      break;
    case Message::kWriteResult:
      OnWriteResult(message.write_result());
      break;
    case Message::kReadIndex:
      OnReadIndex(from, message.read_index());
      break;
    case Message::kReadIndexResult:
      OnReadIndexResult(message.read_index_result());
      break;
    case Message::kConfirm:
      OnConfirm(from, message.confirm());
      break;
    case Message::kConfirmResult:
      OnConfirmResult(from, message.confirm_result());
      break;
    case Message::kMembership:
      OnMembership(from, message.membership());
      break;
    case Message::kMembershipResult:
      OnMembershipResult(message.membership_result());
      break;
    case Message::kAutopilot: {
      if (!engine_.is_leader()) break;
      Message answer;
      *answer.mutable_autopilot_result() = ToProto(autopilot_state());
      answer.mutable_autopilot_result()->set_id(message.autopilot().id());
      host_.SendTo(from, std::move(answer));
      break;
    }
    case Message::kAutopilotResult:
      OnAutopilotResult(message.autopilot_result());
      break;
    case Message::MESSAGE_NOT_SET:
      break;  // Of a newer version, which does without an answer.
  }
}

bool RaftNode::ReceiveSnapshot(uint64_t from, const peer::v1::InstallSnapshot& info,
                               std::shared_ptr<Blob> image) {
  if (closing_) return false;
  const bool taken = engine_.ReceiveSnapshot(from, info, std::move(image));
  if (engine_.leader() == from) heard_leader_ms_ = Now();
  return taken;
}

void RaftNode::Send(uint64_t to, peer::v1::Raft raft) {
  if (retired_) return;
  if (raft.has_append_entries()) {
    commit_sent_[to] = std::max(commit_sent_[to], raft.append_entries().leader_commit());
  }
  Message message;
  *message.mutable_raft() = std::move(raft);
  host_.SendTo(to, std::move(message));
}

// libraft tells followers what is committed with the next entries, or with the next heartbeat. When
// there are no next entries, a heartbeat now makes the change visible everywhere at once.
void RaftNode::Hint() {
  if (led_term_ == 0 || !engine_.is_leader() || !inflight_.empty()) return;
  const uint64_t commit = engine_.commit_index();
  if (commit <= ready_index_) return;  // Of an earlier term: its entry's term is not at hand.
  for (const RaftServer& server : engine_.configuration()) {
    if (server.id == engine_.id() || commit_sent_[server.id] >= commit) continue;
    const uint64_t match = engine_.match_index(server.id);
    if (match < commit) continue;
    ++counters_.hints;
    peer::v1::Raft raft;
    raft.set_term(led_term_);
    raft.mutable_append_entries()->set_prev_log_index(match);
    raft.mutable_append_entries()->set_prev_log_term(led_term_);
    raft.mutable_append_entries()->set_leader_commit(commit);
    Send(server.id, std::move(raft));
  }
}

void RaftNode::SendSnapshot(uint64_t to, peer::v1::InstallSnapshot info,
                            std::shared_ptr<const Blob> image) {
  host_.SendSnapshotTo(to, std::move(info), std::move(image));
}

ImageMaker RaftNode::TakeImage() {
  if (!options_.makes_images) return [](Blob&) { return absl::OkStatus(); };
  return state_machine_.is_restoring() ? nullptr : StreamImage(0);
}

void RaftNode::OnEarlierEntries(std::span<const StoredEntry> entries) {
  earlier_ = EarlierEntries::From(entries);
}

absl::Status RaftNode::Restore(const Blob& image) {
  RETURN_IF_ERROR(state_machine_.Restore(image));
  host_.OnRestored(state_machine_.last_index());
  const EarlierEntries earlier = std::exchange(earlier_, {});
  // The log does not show what keys and sessions did to the catalog.
  if (!earlier.entries.empty() && earlier.last_fingerprint == state_machine_.fingerprint() &&
      state_machine_.key_effect_index() < earlier.floor) {
    host_.OnEarlierEntries(earlier);
  }
  if (!state_machine_.cluster_id().empty()) host_.OnClusterId(state_machine_.cluster_id());
  return absl::OkStatus();
}

void RaftNode::RunElsewhere(std::function<void()> work, std::function<void()> done) {
  host_.RunElsewhere(std::move(work), std::move(done));
}

// Time -----------------------------------------------------------------------------------------

void RaftNode::Expire() {
  const uint64_t now = Now();
  while (!proposals_.empty() && proposals_.front().deadline_ms <= now) {
    const Waiting waiting = std::move(proposals_.front());
    proposals_.pop_front();
    waiting.proposal.done(NoLeader());
  }
  for (auto at = forwarded_.begin(); at != forwarded_.end();) {
    if (at->second.deadline_ms > now) {
      ++at;
      continue;
    }
    Batch lost = std::move(at->second.batch);
    at = forwarded_.erase(at);
    Fail(lost, OutcomeUnknown());
  }
  // What the leader has done is done, even if this server cannot see it.
  std::deque<Outcome> outcomes;
  outcomes.swap(outcomes_);
  for (Outcome& outcome : outcomes) {
    if (outcome.deadline_ms <= now) {
      outcome.done(std::move(outcome.result));
    } else {
      outcomes_.push_back(std::move(outcome));
    }
  }
  const auto expire = [now](std::vector<WaitingRead>& reads) {
    for (WaitingRead& read : std::exchange(reads, {})) {
      if (read.deadline_ms > now) {
        reads.push_back(std::move(read));
      } else if (read.answer != nullptr) {
        read.answer(NoLeader());
      } else {
        read.done(NoLeader());
      }
    }
  };
  expire(reads_);
  expire(applying_reads_);
  for (auto& [number, round] : rounds_) expire(round.reads);
  for (auto at = asked_reads_.begin(); at != asked_reads_.end();) {
    if (at->second.deadline_ms > now) {
      ++at;
      continue;
    }
    const WaitingRead read = std::move(at->second);
    at = asked_reads_.erase(at);
    read.done(NoLeader());
  }
  for (auto at = views_.begin(); at != views_.end();) {
    if (at->second.second > now) {
      ++at;
      continue;
    }
    const auto done = std::move(at->second.first);
    at = views_.erase(at);
    done(autopilot_state());
  }
  for (auto at = membership_.begin(); at != membership_.end();) {
    if (at->second.second > now) {
      ++at;
      continue;
    }
    const ReadDone done = std::move(at->second.first);
    at = membership_.erase(at);
    done(NoLeader());
  }
}

absl::Duration RaftNode::last_contact() const {
  if (engine_.is_leader()) return absl::ZeroDuration();
  const uint64_t since = heard_leader_ms_ == 0 ? started_ms_ : heard_leader_ms_;
  return absl::Milliseconds(static_cast<int64_t>(Now() - std::min(Now(), since)));
}

}  // namespace pharos::cluster
