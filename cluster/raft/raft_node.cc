#include "cluster/raft/raft_node.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/raft/peer_status.h"

namespace pharos::cluster {

using peer::v1::Message;

RaftNode::RaftNode(RaftNodeOptions options, RaftDisk& disk, RaftNodeHost& host)
    : options_(std::move(options)),
      host_(host),
      state_machine_(options_.self.datacenter()),
      engine_(options_.engine, options_.seed, disk, *this) {}

absl::Status RaftNode::Start(bool bootstrap) {
  std::vector<RaftServer> founders;
  if (bootstrap) founders = {{engine_.id(), EncodeServerAddress(options_.self), RaftRole::kVoter}};
  RETURN_IF_ERROR(engine_.Start(founders));
  if (!state_machine_.cluster_id().empty()) host_.OnClusterId(state_machine_.cluster_id());
  Settle();
  return absl::OkStatus();
}

void RaftNode::StartReadOnly(const absl::Status& why, bool is_complete) {
  engine_.StartReadOnly(why, is_complete);
  Settle();
}

void RaftNode::Reset(const peer::v1::Server& self, uint32_t peak_size) {
  options_.self = self;
  engine_.Reset(self.raft_id());
  health_.known().SetSelf(self);
  changes_.planner().SetPeakSize(peak_size);
  history_.OnLeadershipChanged();
  divergence_ = MakeDivergenceCheck();
}

void RaftNode::SetOwnAcls(std::string policy, std::string primary_datacenter) {
  options_.self.set_acl_policy(std::move(policy));
  options_.self.set_primary_datacenter(std::move(primary_datacenter));
  health_.known().SetSelf(options_.self);
}

void RaftNode::Close(std::function<void()> closed) {
  closing_ = true;
  waiting_.Close();
  forwarded_.Expire(MonotonicTime::InfiniteFuture());
  leader_writes_.Close();
  node_.pending.Close();
  changes_.Expire(MonotonicTime::InfiniteFuture(), Stopping());
  health_.Expire(MonotonicTime::InfiniteFuture());
  engine_.Close(std::move(closed));
}

// The order matters: a change is visible before it is acknowledged, and acknowledged before more
// are taken on.
void RaftNode::Settle() {
  if (closing_) return;
  NoticeLeadership();
  ProposeClusterId();
  changes_.FormCluster();
  PublishApplied();
  if (node_.led_term != 0) lag_.OnCommit(engine_.last_applied(), node_.Now());
  lag_.OnApplied(engine_.last_applied());
  node_.pending.OnApplied(engine_.last_applied());
  feed_.Pump();
  if (step_down_ && leader_writes_.is_idle()) std::exchange(step_down_, nullptr)();
  if (!node_.is_forming && !step_down_) leader_writes_.Pump();
  if (!engine_.is_leader()) forwarded_.Pump();
  reads_.Pump();
  Hint();
  divergence_.OnState(state_machine_.applied_index(), engine_.last_applied());
  engine_.Settle();
}

void RaftNode::Tick() {
  if (closing_) return;
  engine_.Tick();
  engine_.SetStateBytes(state_limit_.bytes());
  const MonotonicTime now = node_.Now();
  waiting_.Expire(now);
  forwarded_.Expire(now);
  node_.pending.Expire(now);
  reads_.RetryRefused();
  health_.Expire(now);
  changes_.Expire(now, NoLeader());
  if (is_ready()) {
    std::set<uint64_t> voters = node_.Voters();
    voters.insert(engine_.id());
    divergence_.Lead(now.millis(), engine_.last_index(), voters);
  }
  if (const uint64_t index = divergence_.diverged_at();
      index != 0 && !engine_.has_other_history()) {
    divergence_ = MakeDivergenceCheck();
    engine_.DistrustState();
    engine_.Stop(absl::DataLossError(
        absl::StrFormat("its data differ from those of the other servers at index %d", index)));
    host_.OnDiverged(index);
  }
  feed_.Tick();
  if (node_.led_term != 0) {
    lag_.SetBlocked(!engine_.CheckDisks(false).ok());
    state_limit_.SetServers(engine_.configuration(), engine_.id());
    if (engine_.configuration().size() > 1) reads_.StartRound();
    health_.progress().OnCommit(engine_.commit_index(), now);
  }
  changes_.RunAutopilot();
  Settle();
}

void RaftNode::RunKeyTimers(int64_t now_unix_ms) {
  state_machine_.FreeKeyGarbage();
  sessions_.SetTombstoneBytesMax(state_limit_.tombstone_bytes_max());
  if (!closing_) sessions_.ProposeDue(now_unix_ms);
}

void RaftNode::NoticeLeadership() {
  const uint64_t led_term = engine_.is_leader() ? engine_.term() : 0;
  if (std::exchange(node_.led_term, led_term) != led_term) {
    // libraft has put an entry of the new term at the end, unless all there was is committed.
    node_.ready_index = engine_.last_index();
    is_proposing_cluster_id_ = false;
    commit_sent_.clear();
    health_.OnLeadershipChanged();
    history_.OnLeadershipChanged();
    reads_.OnLeadershipChanged();
    changes_.OnLeadershipChanged();
    PHAROS_LOG(kInfo, "agent.server", "cluster leadership %s", led_term == 0 ? "lost" : "acquired");
    if (led_term != 0)
      PHAROS_LOG(kInfo, "agent.server", "New leader elected: payload=%s", options_.self.name());
  }
  const uint64_t leader = engine_.leader();
  if (leader == 0 || std::exchange(last_leader_, leader) == leader) return;
  node_.pending.AskAllAgain();
  forwarded_.OnNewLeader(leader);
}

void RaftNode::ProposeClusterId() {
  if (!state_machine_.cluster_id().empty() || !is_ready() || is_proposing_cluster_id_) return;
  log::v1::Entry entry;
  entry.set_proposer(engine_.id());
  entry.set_cluster_id(host_.NewClusterId());
  // What the first leader was configured with is the cluster's until somebody changes it there.
  *entry.mutable_set_autopilot()->mutable_autopilot() = ToProto(options_.autopilot);
  const auto end = [this](const absl::Status& status) {
    if (!status.ok()) is_proposing_cluster_id_ = false;
  };
  is_proposing_cluster_id_ = true;
  end(engine_.Propose(EncodeEntry(entry), end));
}

void RaftNode::PublishApplied() {
  if (state_machine_.has_unpublished_keys()) host_.OnKeysPublished(state_machine_.PublishKeys());
  if (!state_machine_.has_unpublished()) return;
  const registry::Changes& changes = state_machine_.Publish();
  const bool changed = changes.nodes || changes.services || changes.checks || changes.queries ||
                       changes.entries || changes.acl || !changes.service_names.empty();
  if (changed) host_.OnPublished(changes);
}

void RaftNode::Propose(Proposal proposal) {
  // No leader will come that it could wait for.
  if (engine_.has_final_state()) return proposal.done(engine_.Admit(false));
  leader_writes_.Accept(std::move(proposal));
}

void RaftNode::Read(ReadMode mode, StatusDone done) {
  if (closing_) return done(Stopping());
  reads_.Read(mode, std::move(done));
}

void RaftNode::ChangeMembership(peer::v1::MembershipRequest request, StatusDone done) {
  if (closing_) return done(Stopping());
  changes_.Request(std::move(request), std::move(done));
}

void RaftNode::StepDown(uint64_t successor, StatusDone done) {
  step_down_ = [this, successor, done = std::move(done)] {
    if (const absl::Status started = engine_.Transfer(successor, done); !started.ok())
      done(started);
  };
}

void RaftNode::AskAutopilot(ServerHealth::Done done) {
  if (closing_) return done(health_.State());
  health_.AskLeader(std::move(done));
}

void RaftNode::Describe(AutopilotState& state) const {
  changes_.Describe(state);
  for (const uint64_t id : feed_.Readers()) {
    const peer::v1::Server* const reader = health_.known().Find(id);
    if (reader != nullptr && !reader->shared_id().empty())
      state.faults.push_back(reader->shared_id());
  }
  if (divergence_.is_undecided()) {
    state.faults.emplace_back(
        "the servers hold different data, and no majority agrees: start the missing servers, or "
        "restore a snapshot (docs/guides/recovery.md)");
  }
}

void RaftNode::PeerLost(uint64_t id) {
  forwarded_.OnConnectionLost(id);
  if (!engine_.is_leader()) node_.pending.AskAllAgain();
}

void RaftNode::Receive(uint64_t from, Message message) {
  if (closing_) return;
  switch (message.message_case()) {
    case Message::kRaft:
      return OnRaft(from, message.raft());
    case Message::kWrite:
      return leader_writes_.OnForwarded(from, std::move(*message.mutable_write()));
    case Message::kWriteResult:
      return forwarded_.OnResult(message.write_result());
    case Message::kReadIndex:
      return reads_.OnRequest(from, message.read_index());
    case Message::kReadIndexResult:
      return reads_.OnResult(message.read_index_result());
    case Message::kConfirm:
      return OnConfirm(from, message.confirm());
    case Message::kConfirmResult:
      return OnConfirmResult(from, message.confirm_result());
    case Message::kMembership:
      return changes_.OnRequest(from, message.membership());
    case Message::kMembershipResult:
      return changes_.OnResult(message.membership_result());
    case Message::kAutopilot:
      return health_.OnRequest(from, message.autopilot().id());
    case Message::kAutopilotResult:
      return health_.OnResult(message.autopilot_result());
    case Message::kFeed:
      return feed_.OnRequest(from, message.feed());
    case Message::kFeedResult:
      return feed_.OnResult(from, message.feed_result());
    case Message::kContacts:
      return host_.OnContacts(message.contacts());
    case Message::MESSAGE_NOT_SET:
      return;  // Of a newer version, which does without an answer.
  }
}

bool RaftNode::IsQuick(const Message& message) const {
  const uint64_t commit = engine_.log_commit_index();
  if (engine_.last_applied() < commit) return false;
  const peer::v1::Raft& raft = message.raft();
  if (raft.has_append_entries()) return raft.append_entries().leader_commit() <= commit;
  if (raft.has_append_entries_result())
    return raft.append_entries_result().last_log_index() <= commit;
  return message.has_confirm() || message.has_confirm_result() || message.has_read_index() ||
         message.has_read_index_result() || message.has_write() || message.has_write_result();
}

void RaftNode::OnRaft(uint64_t from, const peer::v1::Raft& message) {
  // Only an answer shows that the connection works in both directions.
  const bool is_answer = message.has_append_entries_result() && node_.led_term != 0;
  if (is_answer) health_.progress().OnHeard(from, node_.Now());
  history_.BeforeMessage();
  is_taking_hint_ =
      message.has_append_entries() && message.append_entries().terms().empty() &&
      std::min(message.append_entries().leader_commit(),
               message.append_entries().prev_log_index()) > engine_.log_commit_index();
  engine_.Receive(from, message);
  is_taking_hint_ = false;
  if (is_answer) health_.OnAppendResult(from, message);
  if (message.has_append_entries() && engine_.followed_leader() == from &&
      message.term() == engine_.term()) {
    health_.OnLeaderHeard();
    lag_.OnCommit(message.append_entries().leader_commit(), node_.Now());
  }
}

void RaftNode::ExtendConfirm(peer::v1::Confirm& confirm) const {
  confirm.set_peak_size(peak_size());
  confirm.set_state_max_bytes(state_limit_.bytes_max());
  confirm.set_state_max_cause(state_limit_.lowest().cause);
  confirm.set_restore_max_bytes(state_limit_.restore_room().bytes_max);
  confirm.set_is_blocked(lag_.is_blocked());
  history_.FillRequest(confirm);
  divergence_.FillRequest(confirm);
}

void RaftNode::OnConfirm(uint64_t from, const peer::v1::Confirm& confirm) {
  if (confirm.term_start() != 0) engine_.OnTermStart(confirm.term(), confirm.term_start());
  Message message;
  peer::v1::ConfirmResult& result = *message.mutable_confirm_result();
  result.set_number(confirm.number());
  const bool follows = !engine_.is_leader() && engine_.followed_leader() == from;
  result.set_term(follows ? engine_.term() : 0);
  const uint64_t ago = absl::ToInt64Milliseconds(node_.Now() - health_.leader_heard());
  result.set_heard_ms_ago(static_cast<uint32_t>(std::min<uint64_t>(ago, UINT32_MAX)));
  result.set_last_index(engine_.last_index());
  result.set_state_max_bytes(state_limit_.own().bytes);
  result.set_state_max_cause(state_limit_.own().cause);
  result.set_restore_max_bytes(state_limit_.own().restore_bytes);
  result.set_is_short_of_memory(state_limit_.is_short_of_memory());
  result.set_disk_fault(ToUtf8(std::string(engine_.WhyNotStoring().message())));
  result.set_is_stopping(node_.is_stopping);
  if (follows) {
    lag_.SetBlocked(confirm.is_blocked());
    state_limit_.OnLeaderLimit(
        {confirm.state_max_bytes(), confirm.state_max_cause(), confirm.restore_max_bytes()});
    if (confirm.peak_size() != 0) changes_.planner().SetPeakSize(confirm.peak_size());
    divergence_.OnRequest(confirm);
    divergence_.FillReport(result);
    history_.FillReport(result);
    history_.OnRequest(confirm);
  }
  host_.SendTo(from, std::move(message));
}

void RaftNode::OnConfirmResult(uint64_t from, const peer::v1::ConfirmResult& result) {
  if (node_.led_term == 0) return;
  health_.progress().OnHeard(from, node_.Now());
  if (!result.is_stopping()) health_.progress().OnDiskFault(from, result.disk_fault());
  health_.progress().OnStopping(from, result.is_stopping());
  divergence_.OnReport(node_.Now().millis(), from, result);
  history_.OnReport(from, result);
  state_limit_.OnFollowerLimit(
      from, {result.state_max_bytes(), result.state_max_cause(), result.restore_max_bytes()});
  if (result.is_short_of_memory()) state_limit_.OnFollowerShortOfMemory();
  if (reads_.OnConfirmResult(from, result))
    health_.progress().OnLog(from, result.last_index(), result.term());
}

bool RaftNode::ReceiveSnapshot(uint64_t from, const peer::v1::InstallSnapshot& info,
                               std::shared_ptr<Blob> image) {
  if (closing_) return false;
  const bool taken = engine_.ReceiveSnapshot(from, info, std::move(image));
  if (engine_.followed_leader() == from) health_.OnLeaderHeard();
  return taken;
}

void RaftNode::Send(uint64_t to, peer::v1::Raft raft) {
  if (retired_) return;
  if (raft.has_append_entries()) {
    commit_sent_[to] = std::max(commit_sent_[to], raft.append_entries().leader_commit());
  }
  if (raft.has_append_entries_result() && raft.append_entries_result().rejected() == 0) {
    const std::pair position(raft.term(), raft.append_entries_result().last_log_index());
    // The answer to a hint would only repeat what has made the leader send it.
    if (std::exchange(acknowledged_, position) == position && is_taking_hint_) return;
  }
  Message message;
  *message.mutable_raft() = std::move(raft);
  host_.SendTo(to, std::move(message));
}

// libraft tells followers what is committed with the next entries, or with the next heartbeat. When
// there are no next entries, a heartbeat now makes the change visible everywhere at once.
void RaftNode::Hint() {
  if (node_.led_term == 0 || !engine_.is_leader() || !leader_writes_.is_idle()) return;
  const uint64_t commit = engine_.log_commit_index();
  if (commit <= node_.ready_index) return;  // Of an earlier term: its entry's term is not at hand.
  for (const RaftServer& server : engine_.configuration()) {
    if (server.id == engine_.id() || commit_sent_[server.id] >= commit) continue;
    const uint64_t match = engine_.match_index(server.id);
    if (match < commit) continue;
    peer::v1::Raft raft;
    raft.set_term(node_.led_term);
    raft.mutable_append_entries()->set_prev_log_index(match);
    raft.mutable_append_entries()->set_prev_log_term(node_.led_term);
    raft.mutable_append_entries()->set_leader_commit(commit);
    Send(server.id, std::move(raft));
  }
}

absl::Status RaftNode::Apply(uint64_t index, Octets octets) {
  divergence_.OnState(state_machine_.applied_index(), index - 1);
  const absl::StatusOr<log::v1::Entry> entry = DecodeEntry(octets);
  if (!entry.ok()) host_.OnFatal(std::string(entry.status().message()));
  const bool had_cluster_id = !state_machine_.cluster_id().empty();
  KeyEffects effects;
  effects.records = leader_writes_.PrepareRecords(*entry);
  const auto outcomes = state_machine_.Apply(index, *entry, effects);
  if (absl::IsUnavailable(outcomes.status())) return outcomes.status();  // A file error.
  if (!outcomes.ok()) host_.OnFatal(std::string(outcomes.status().message()));
  sessions_.OnApplied(entry->restore().last());
  if (!effects.catalog_changes.empty()) {
    const log::v1::Entry changed = WithCatalogChanges(*entry, effects);
    host_.OnApplied(index, AsOctets(WithoutSecrets(changed).value_or(EncodeEntry(changed))));
  } else if (entry->requests().empty()) {
    const std::optional<std::string> for_clients = WithoutSecrets(*entry);
    host_.OnApplied(index, for_clients ? AsOctets(*for_clients) : octets);
  }
  if (entry->restore().last()) host_.OnRestored(index);
  if (!had_cluster_id && !state_machine_.cluster_id().empty()) {
    host_.OnClusterId(state_machine_.cluster_id());
  }
  leader_writes_.OnApplied(index, *entry, *outcomes, effects);
  return absl::OkStatus();
}

ByteSource RaftNode::TakeImage(int64_t time_unix_ms, registry::Secrets secrets) {
  PublishApplied();  // The image is of what is published.
  return state_machine_.TakeImage(engine_.term(), time_unix_ms, secrets);
}

ByteSource RaftNode::TakeImage() {
  if (!options_.makes_images && engine_.configuration().size() == 1) return SourceOf("");
  return state_machine_.is_restoring() ? nullptr : TakeImage(0, registry::Secrets::kPlain);
}

void RaftNode::Clear() {
  StateMachine empty(options_.self.datacenter());
  Blob image;
  CHECK(empty.TakeImage(0, 0)(image.sink()).ok() && Restore(image).ok());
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

}  // namespace pharos::cluster
