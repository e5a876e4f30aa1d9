#include "cluster/raft/engine/raft_engine.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/raft/engine/libraft.h"
#include "cluster/raft/engine/message_checks.h"
#include "cluster/raft/engine/raft_events.h"
#include "cluster/raft/engine/raft_messages.h"

namespace pharos::cluster {
namespace {

// Entries on their way to one server; SendWindow limits their bytes.
constexpr unsigned kInflightEntriesMax = 256;
constexpr size_t kHeldMessagesMax = 32;
constexpr uint64_t kWriteRetryMs = 1000;
// The last commit index gets a write of its own once the log has been idle for this long.
constexpr uint64_t kStoreCommitAfterMs = 1000;
constexpr uint32_t kElectionDoublingsMax = 4;

}  // namespace

RaftEngine::RaftEngine(const RaftEngineOptions& options, uint64_t seed, RaftDisk& disk,
                       RaftEngineHost& host)
    : options_(options),
      seed_(seed),
      disk_(disk),
      host_(host),
      core_(std::make_unique<struct raft>()) {
  InitCore();
}

void RaftEngine::InitCore() {
  struct raft* const core = core_.get();
  *core = {};  // NOLINT(bugprone-invalid-enum-default-initialization): set by raft_init.
  CHECK(options_.id != 0 && raft_init(core, nullptr, nullptr, options_.id, "") == 0);
  core->tracer = nullptr;  // The default one formats every line, and then drops it.
  raft_seed(core, static_cast<unsigned>(seed_));
  raft_set_election_timeout(core, options_.election_timeout_ms);
  // Slightly less than a tick, so that an early tick does not skip a heartbeat.
  raft_set_heartbeat_timeout(core, options_.heartbeat_ms * 9 / 10);
  // The core may ask for a snapshot as often as it likes: SendSnapshot sends one at a time.
  raft_set_install_snapshot_timeout(core, 4 * options_.election_timeout_ms);
  raft_set_max_inflight_entries(core, kInflightEntriesMax);
  raft_set_pre_vote(core, true);
}

RaftEngine::~RaftEngine() {
  CHECK(!is_writing_ && !is_taking_snapshot_);
  raft_close(core_.get(), nullptr);
}

absl::Status RaftEngine::Start(const std::vector<RaftServer>& founders) {
  log_.Load(disk_.Load());
  if (last_index() == 0 && !founders.empty()) {
    if (term() == 0) log_.SetVote({.term = 1});
    log_.Append(LogEntry::Make(1, 1, EntryType::kConfiguration, EncodeConfiguration(founders)));
  }
  if (is_only_voter() && last_index() < last_applied()) {
    Fail(absl::DataLossError(
        absl::StrFormat("the log ends at index %d, but this server has applied index %d",
                        last_index(), last_applied())));
    has_final_state_ = true;
  } else {
    Fail(ApplyStored(log_.stored_commit_index()));
  }
  RETURN_IF_ERROR(failure_);
  election_term_ = term();
  std::vector<raft_entry> entries;
  for (uint64_t index = log_.first_index(); index <= last_index(); ++index) {
    const LogEntry& entry = log_.at(index);
    // The core reads the data of configurations only.
    entries.push_back(BorrowEntry(entry.term, static_cast<int>(entry.type),
                                  entry.data == nullptr ? std::string_view() : *entry.data, false));
  }
  raft_snapshot_metadata metadata{};
  if (log_.snapshot() != nullptr) metadata = MetadataOf(*log_.snapshot());
  raft_event event = NewEvent(RAFT_START);
  event.start = {.term = term(),
                 .voted_for = log_.vote().voted_for,
                 .metadata = log_.snapshot() == nullptr ? nullptr : &metadata,
                 .start_index = log_.first_index(),
                 .entries = entries.data(),
                 .n_entries = static_cast<unsigned>(entries.size())};
  persisted_index_ = last_index();
  is_started_ = true;
  CHECK(Step(event) == 0);
  ApplyAndAnswer();
  return failure_;
}

// The core learns again what is committed, so the state is ahead of it until then.
absl::Status RaftEngine::ApplyStored(uint64_t through) {
  RETURN_IF_ERROR(RestoreAtStart());
  while (applied_index_ < through) RETURN_IF_ERROR(ApplyNext());
  applied_index_ = snapshot_index();
  return absl::OkStatus();
}

void RaftEngine::StartReadOnly(const absl::Status& why, bool is_complete) {
  log_.Load(disk_.Load());
  // Other voters may have overruled what is not known to be committed.
  const absl::Status read =
      ApplyStored(is_only_voter() ? last_index() : log_.stored_commit_index());
  Fail(why);
  has_final_state_ = read.ok() && is_complete && is_only_voter();
}

void RaftEngine::Stop(const absl::Status& why) {
  if (!failure_.ok()) failure_ = why;
  Fail(why);
  ApplyAndAnswer();
}

bool RaftEngine::Unload() {
  if (failure_.ok() || is_writing_ || is_taking_snapshot_) return false;
  if (std::exchange(is_unloaded_, true)) return true;
  ApplyAndAnswer();
  raft_close(core_.get(), nullptr);
  InitCore();
  log_ = {};
  held_.clear();
  is_started_ = is_installing_ = false;
  snapshots_.SetDamaged(false);
  applied_index_ = heard_commit_index_ = election_backoff_ = 0;
  disk_full_ = absl::OkStatus();
  return true;
}

void RaftEngine::Reset(uint64_t id) {
  CHECK(std::exchange(is_unloaded_, false));
  options_.id = id;
  raft_close(core_.get(), nullptr);
  InitCore();
  failure_ = absl::OkStatus();
  has_final_state_ = has_other_history_ = false;
}

void RaftEngine::Close(std::function<void()> closed) {
  CHECK(!is_closing_.exchange(true));
  on_closed_ = std::move(closed);
  ApplyAndAnswer();
  MaybeClose();
}

void RaftEngine::MaybeClose() {
  BeginWrite();
  if (on_closed_ != nullptr && !is_writing_ && !is_taking_snapshot_) {
    std::exchange(on_closed_, nullptr)();
  }
}

void RaftEngine::Fail(const absl::Status& status) {
  if (status.ok() || !failure_.ok()) return;
  last_configuration_ = log_.configuration();
  has_final_state_ = is_leader() && is_only_voter() && last_applied() >= commit_index();
  failure_ = status;
}

absl::Status RaftEngine::WhyNotStoring() const {
  RETURN_IF_ERROR(failure_);
  if (!is_write_hanging()) return disk_full_;
  return absl::DeadlineExceededError(
      absl::StrFormat("a write to %s has not finished within %d seconds", disk_.directory(),
                      kWriteHangsMs * TimeoutFactor() / 1000));
}

bool RaftEngine::is_only_voter() const {
  const auto is_voter = [](const RaftServer& server) { return server.role == RaftRole::kVoter; };
  const std::vector<RaftServer>& servers = configuration();
  return std::ranges::count_if(servers, is_voter) == 1 &&
         std::ranges::find_if(servers, is_voter)->id == id();
}

// An election takes two writes in a row. On slow disks it succeeds only once the timeout is longer
// than that. A single split vote is normal, and changes nothing.
void RaftEngine::AdaptElectionTimeout() {
  // A failed pre-vote keeps the term, so servers that are down do not lengthen the timeout.
  if (std::exchange(election_term_, term()) != term()) ++elections_;
  if (followed_leader() != 0) elections_ = 0;
  const uint32_t backoff = std::clamp(elections_, 2U, 2 + kElectionDoublingsMax) - 2;
  if (std::exchange(election_backoff_, backoff) == backoff) return;
  raft_set_election_timeout(core_.get(), options_.election_timeout_ms << backoff);
}

int RaftEngine::Step(raft_event event) {
  event.time = NowMs();
  event.capacity = capacity();
  raft_update update{};
  const int code = raft_step(core_.get(), &event, &update);
  log_.SetVote({raft_current_term(core_.get()), raft_voted_for(core_.get())});
  if ((update.flags & RAFT_UPDATE_ENTRIES) != 0) {
    uint64_t index = update.entries.index;
    persisted_index_ = std::min(persisted_index_, index - 1);
    for (const raft_entry& entry : std::span(update.entries.batch, update.entries.n)) {
      log_.Append(LogEntry::Make(index++, entry.term, static_cast<EntryType>(entry.type),
                                 {static_cast<const char*>(entry.buf.base), entry.buf.len}));
    }
    raft_free(update.entries.batch->batch);
  }
  if ((update.flags & RAFT_UPDATE_SNAPSHOT) != 0) {
    raft_configuration_close(&update.snapshot.metadata.configuration);
    is_installing_ = true;
  }
  for (const raft_message& message : std::span(update.messages.batch, update.messages.n)) {
    Send(message);
  }
  AdaptElectionTimeout();
  return code;
}

void RaftEngine::Tick() {
  if (is_running()) {
    CHECK(Step(NewEvent(RAFT_TIMEOUT)) == 0);
    TransferIfDiskFails();
  }
  ApplyAndAnswer();
}

void RaftEngine::Settle() {
  MaybeTakeSnapshot();
  BeginWrite();
}

// Receiving ------------------------------------------------------------------------------------

void RaftEngine::Receive(uint64_t from, const peer::v1::Raft& message) {
  if (!is_running()) return;
  if (!IsAcceptable(*this, from, message)) return DropInvalid(from);
  // A term or vote that cannot be stored would only silence this server.
  if ((message.has_request_vote() || message.has_timeout_now()) && !is_storing()) return;
  // Raft itself sees to this, unless the disk of this server or of another was rolled back.
  if (message.has_request_vote() && !MayLeadWith(message.request_vote().last_log_index())) return;
  if (message.has_append_entries() && !MatchesHistory(message.term(), message.append_entries()))
    return;
  std::vector<raft_entry> entries;
  raft_message converted = MessageFromProto(message, from, entries);
  Deliver(converted);
  if (message.has_append_entries() && message.term() == term())
    heard_commit_index_ = message.append_entries().leader_commit();
  if (message.has_append_entries_result() && is_leader()) {
    free_space_[from] = {message.append_entries_result().capacity(), NowMs()};
  }
  ApplyAndAnswer();
}

void RaftEngine::Deliver(raft_message& message) {
  raft_event event = NewEvent(RAFT_RECEIVE);
  event.receive.message = &message;
  if (Step(event) != 0) DropInvalid(message.server_id);
}

void RaftEngine::DropInvalid(uint64_t from) {
  ++counters_.messages_invalid;
  PHAROS_LOG(kError, "agent.raft",
             "Dropped a malformed message: raft_id=%d. If this repeats, repair that server "
             "(docs/guides/recovery.md)",
             from);
}

uint64_t RaftEngine::known_commit_index() const {
  return std::min(last_index(),
                  std::max({log_commit_index(), log_.stored_commit_index(), snapshot_index()}));
}

bool RaftEngine::MatchesHistory(uint64_t leader_term, Position entry) {
  // A former leader's entries may differ; libraft rejects them by the term, and tells it so.
  if (leader_term < term() || entry.index == 0 || entry.index > known_commit_index()) return true;
  const uint64_t own = log_.TermAt(entry.index);
  // Terms never fall, so the snapshot's limits those before it.
  if (own == 0 ? entry.term <= log_.TermAt(snapshot_index()) : entry.term == own) return true;
  StopForOtherHistory();
  return false;
}

bool RaftEngine::MatchesHistory(uint64_t leader_term, const peer::v1::AppendEntries& append) {
  uint64_t index = append.prev_log_index();
  return MatchesHistory(leader_term, {index, append.prev_log_term()}) &&
         std::ranges::all_of(append.terms(), [&](uint64_t entry_term) {
           return MatchesHistory(leader_term, {++index, entry_term});
         });
}

void RaftEngine::OnTermStart(uint64_t leader_term, uint64_t index) {
  const uint64_t committed = known_commit_index();
  if (is_running() && leader_term >= term() && index < committed &&
      log_.TermAt(committed) < leader_term)
    StopForOtherHistory();
}

void RaftEngine::OnPeerCommit(uint64_t index, uint64_t entry_term) {
  // With an entry of a later term, this log is of another history, and would refuse that server.
  if (is_running() && followed_leader() == 0 && log_.TermAt(last_index()) <= entry_term)
    heard_commit_index_ = std::max(heard_commit_index_, index);
}

void RaftEngine::StopForOtherHistory() {
  has_other_history_ = true;
  Stop(absl::FailedPreconditionError("the leader lacks changes that are committed here"));
}

void RaftEngine::ForgetProgress(uint64_t id) { raft_forget_progress(core_.get(), id); }

// Sending --------------------------------------------------------------------------------------

void RaftEngine::Send(const raft_message& message) {
  if (message.type == RAFT_REQUEST_VOTE && !(is_storing() && MayLeadWith(last_index()))) return;
  if (message.type == RAFT_INSTALL_SNAPSHOT) {
    const auto reported = free_space_.find(message.server_id);
    if (reported == free_space_.end() || reported->second.kilobytes > 0)
      SendSnapshot(message.server_id);
    return;
  }
  if (message.type == RAFT_APPEND_ENTRIES) return Fail(SendEntries(message));
  SendAfterVote(message.server_id, MessageToProto(message));
}

// No other server may learn of a term or vote that this one could forget in a crash.
void RaftEngine::SendAfterVote(uint64_t to, peer::v1::Raft message) {
  if (log_.is_vote_stored()) return host_.Send(to, std::move(message));
  if (held_.size() < kHeldMessagesMax) held_.emplace_back(to, std::move(message));
}

// Sends the entries that fit the follower's window, and makes the core continue after them.
absl::Status RaftEngine::SendEntries(const raft_message& message) {
  const uint64_t to = message.server_id;
  const SendWindow::Append wanted = {.to = to,
                                     .previous_index = message.append_entries.prev_log_index,
                                     .count = message.append_entries.n_entries,
                                     .match_index = match_index(to),
                                     .probes = !raft_is_pipelining(core_.get(), to)};
  const uint64_t last = wanted.previous_index + window_.Admit(wanted, NowMs());
  if (last < wanted.previous_index + wanted.count) raft_resume_after(core_.get(), to, last);
  peer::v1::Raft out = MessageToProto(message);
  peer::v1::AppendEntries& append = *out.mutable_append_entries();
  append.mutable_data()->reserve(log_.Bytes(wanted.previous_index, last));
  for (uint64_t index = wanted.previous_index + 1; index <= last; ++index) {
    ASSIGN_OR_RETURN(const auto data, Read(index));
    append.add_terms(log_.at(index).term);
    append.add_types(static_cast<uint32_t>(log_.at(index).type));
    append.add_octets(static_cast<uint32_t>(data->size()));
    append.mutable_data()->append(*data);
  }
  SendAfterVote(to, std::move(out));

  // Refers to an entry that the follower has, so that it is not rejected when it arrives first.
  const uint64_t match_term = log_.TermAt(wanted.match_index);
  if (match_term != 0 && window_.TakeHeartbeat(wanted, NowMs(), options_.heartbeat_ms / 2)) {
    peer::v1::Raft heartbeat = MessageToProto(message);
    heartbeat.mutable_append_entries()->set_prev_log_index(wanted.match_index);
    heartbeat.mutable_append_entries()->set_prev_log_term(match_term);
    heartbeat.set_overtakes(true);
    SendAfterVote(to, std::move(heartbeat));
  }
  return absl::OkStatus();
}

// Storing --------------------------------------------------------------------------------------

absl::StatusOr<std::shared_ptr<const std::string>> RaftEngine::Read(uint64_t index) {
  if (const auto& data = log_.at(index).data) return data;
  return disk_.Read(index);
}

// What changes during one write goes into the next, and shares its fsync.
void RaftEngine::BeginWrite() {
  if (is_writing_ || !failure_.ok()) return;
  log_.SetCommitIndex(applied_index_);
  // An only voter knows it anyway.
  const bool stores_commit = !is_closing_ && log_.stored_commit_index() < applied_index_ &&
                             !is_only_voter() && NowMs() - write_began_ms_ >= kStoreCommitAfterMs;
  if (!(log_.has_changes() || stores_commit) || NowMs() < write_retry_ms_) return;
  is_writing_ = true;
  write_began_ms_ = NowMs();
  disk_.Write(log_.BeginWrite(), [this](const absl::Status& status) { OnWritten(status); });
}

void RaftEngine::OnWritten(const absl::Status& status) {
  is_writing_ = false;
  disk_full_ = absl::IsResourceExhausted(status) ? status : absl::OkStatus();
  if (status.ok()) {
    log_.OnWritten();
  } else if (absl::IsResourceExhausted(status)) {
    ++counters_.disk_full;
    write_retry_ms_ = NowMs() + kWriteRetryMs;
  } else {
    Fail(status);
  }
  if (is_closing_) return MaybeClose();
  if (status.ok() && is_running()) {
    if (log_.is_vote_stored()) {
      for (auto& [to, message] : std::exchange(held_, {})) host_.Send(to, std::move(message));
    }
    if (is_installing_) {
      if (log_.stored_index() == snapshot_index()) FinishInstallation();
    } else if (log_.stored_index() > persisted_index_) {
      raft_event event = NewEvent(RAFT_PERSISTED_ENTRIES);
      event.persisted_entries.index = persisted_index_ = log_.stored_index();
      CHECK(Step(event) == 0);
    }
    BeginWrite();  // The disk works while entries are applied.
  }
  ApplyAndAnswer();
}

// Proposing and applying -----------------------------------------------------------------------

absl::Status RaftEngine::Propose(std::string_view entry, Done done, bool only_deletes) {
  CHECK(!entry.empty() && entry.size() % kEntryAlignment == 0);
  RETURN_IF_ERROR(Admit(only_deletes));
  return Submit(EntryType::kCommand, entry, std::move(done));
}

absl::Status RaftEngine::Submit(EntryType type, std::string_view data, Done done) {
  if (!is_leader() || transferring()) return NotLeaderError();
  raft_entry entry = BorrowEntry(term(), static_cast<int>(type), data, true);
  raft_event event = NewEvent(RAFT_SUBMIT);
  event.submit = {.entries = &entry, .n = 1};
  if (applied_index_ == last_index()) committed_ms_ = NowMs();
  if (Step(event) != 0) {
    raft_free(entry.batch);
    return absl::FailedPreconditionError(raft_errmsg(core_.get()));
  }
  proposals_.push_back({last_index(), term(), std::move(done)});
  return absl::OkStatus();
}

absl::Status RaftEngine::ApplyToState(Position position, std::string_view entry) {
  const absl::Status applied =
      entry.empty() ? absl::OkStatus() : host_.Apply(position.index, AsOctets(entry));
  if (!applied.ok()) DistrustState();  // It may have been applied in part.
  state_ = position;
  return applied;
}

absl::Status RaftEngine::ApplyNext() {
  const uint64_t index = applied_index_ + 1;
  const LogEntry& entry = log_.at(index);
  if (index == 1 && std::exchange(is_state_distrusted_, false)) {
    host_.Clear();
    state_ = {};
  }
  if (index > state_.index) {
    ASSIGN_OR_RETURN(const auto data, Read(index));
    RETURN_IF_ERROR(ApplyToState({index, entry.term},
                                 entry.type == EntryType::kCommand ? *data : std::string_view()));
  } else if (entry.term > state_.term || (index == state_.index && entry.term != state_.term) ||
             (is_leader() && last_index() < state_.index)) {
    // Only servers that were rolled back can have committed another history.
    DistrustState();
    return absl::AbortedError(
        absl::StrFormat("the log contradicts the applied entry at index %d", state_.index));
  }
  if (entry.type == EntryType::kConfiguration && is_started_) {
    raft_event event = NewEvent(RAFT_CONFIGURATION);
    event.configuration = {.index = index, .conf = ToLibraftConfiguration(*entry.data)};
    CHECK(Step(event) == 0);
  }
  applied_index_ = index;
  return absl::OkStatus();
}

void RaftEngine::ApplyAndAnswer() {
  const auto answer_first = [this](const absl::Status& status) {
    const Done done = std::move(proposals_.front().done);
    proposals_.pop_front();
    done(status);
  };
  const uint64_t applied_before = applied_index_;
  while (is_running() && !is_installing_ && applied_index_ < log_commit_index()) {
    Fail(ApplyNext());
    if (!proposals_.empty() && proposals_.front().index == applied_index_ &&
        proposals_.front().term == log_.TermAt(applied_index_)) {
      answer_first(absl::OkStatus());
    }
  }
  log_.Evict(applied_index_);
  if (applied_index_ > applied_before || applied_index_ == last_index() || !is_leader())
    committed_ms_ = NowMs();
  while (!proposals_.empty() &&
         (!is_leader() || proposals_.front().term != term() || is_commit_blocked())) {
    answer_first(LeadershipLostError());
  }
  if (!is_leader()) free_space_.clear();
  AdvancePromotion();
  AdvanceTransfer();
}

// The feed -------------------------------------------------------------------------------------

bool RaftEngine::needs_feed() const {
  if (is_closing_ || is_leader() || has_other_history_) return false;
  return !is_storing() || is_state_distrusted_ || last_index() < state_.index;
}

void RaftEngine::FillFeed(uint64_t to, uint64_t snapshot_index_min, peer::v1::FeedResult& result) {
  result.set_commit(applied_index_);
  result.set_is_blocked(!CheckDisks(false).ok());
  result.set_configuration(EncodeConfiguration(configuration()));
  const uint64_t after = result.after();
  if (after == 0 || after < log_.first_index() - 1) {
    if (snapshot_index() >= std::max<uint64_t>(snapshot_index_min, 1)) return SendSnapshot(to);
    if (!is_taking_snapshot_) snapshots_.Request(false);
    return;
  }
  for (uint64_t last = after;
       last < applied_index_ &&
       (last == after || log_.Bytes(after, last + 1) <= options_.inflight_bytes);
       ++last) {
    const auto data = Read(last + 1);
    if (!data.ok()) return Fail(data.status());
    const LogEntry& entry = log_.at(last + 1);
    result.add_entries(entry.type == EntryType::kCommand ? **data : std::string());
    result.set_last_term(entry.term);
  }
}

void RaftEngine::ApplyFeed(uint64_t from, const peer::v1::FeedResult& result) {
  if (!needs_feed()) return;
  feed_leader_ = from;
  feed_heard_ms_ = NowMs();
  has_final_state_ = false;
  if (auto servers = DecodeConfiguration(result.configuration()))
    last_configuration_ = *std::move(servers);
  uint64_t index = result.after();
  for (const std::string& entry : result.entries()) {
    if (++index == state_.index + 1 && !is_state_distrusted_)
      Fail(ApplyToState({index, result.last_term()}, entry));
  }
}

// State ----------------------------------------------------------------------------------------

RaftState RaftEngine::state() const {
  if (is_closing_ || !failure_.ok()) return RaftState::kUnavailable;
  switch (raft_state(core_.get())) {
    case RAFT_CANDIDATE:
      return RaftState::kCandidate;
    case RAFT_LEADER:
      return RaftState::kLeader;
    default:
      return RaftState::kFollower;
  }
}

bool RaftEngine::transferring() const { return is_leader() && raft_transferee(core_.get()) != 0; }

uint64_t RaftEngine::leader() const {
  const bool is_fed = feed_leader_ != 0 && !is_leader() &&
                      NowMs() - feed_heard_ms_ < uint64_t{2} * options_.election_timeout_ms;
  return is_fed && (needs_feed() || followed_leader() == 0) ? feed_leader_ : followed_leader();
}

uint64_t RaftEngine::followed_leader() const {
  raft_id id = 0;
  const char* address = nullptr;
  if (failure_.ok()) raft_leader(core_.get(), &id, &address);
  return id;
}

uint64_t RaftEngine::log_commit_index() const { return raft_commit_index(core_.get()); }

uint64_t RaftEngine::match_index(uint64_t id) const {
  raft_index index = 0;
  return raft_match_index(core_.get(), id, &index) == 0 ? index : 0;
}

}  // namespace pharos::cluster
