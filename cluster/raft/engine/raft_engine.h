// Drives libraft's consensus core (third_party/raft) through raft_step. The core decides; the
// engine has its decisions stored by a disk, and sent and applied by a host. It does no I/O itself.
// Source: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm" (2014).
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/octets.h"
#include "base/storage/blob.h"
#include "base/times.h"
#include "cluster/raft/engine/raft_configuration.h"
#include "cluster/raft/engine/raft_disk.h"
#include "cluster/raft/engine/raft_log.h"
#include "cluster/raft/engine/send_window.h"
#include "cluster/raft/engine/snapshot_schedule.h"
#include "cluster/raft/state/earlier_entries.h"
#include "proto/peer.pb.h"

struct raft;
struct raft_event;
struct raft_message;

namespace pharos::cluster {

enum class RaftState : uint8_t { kUnavailable, kFollower, kCandidate, kLeader };

struct RaftEngineOptions {
  uint64_t id = 0;                     // Random, never 0, never used again by another server.
  uint32_t election_timeout_ms = 500;  // Of a follower: 1 to 2 times that.
  uint32_t heartbeat_ms = 100;
  // A snapshot is taken after so many log entries, or so many bytes of them, whichever comes
  // first; so many entries, or bytes, are kept behind it for servers that are not far back. Both
  // sizes are raised to half the size of the last snapshot.
  uint32_t snapshot_entries = 16384;
  uint64_t snapshot_bytes = uint64_t{64} << 20;
  uint32_t trailing_entries = 8192;
  uint64_t trailing_bytes = uint64_t{32} << 20;
  uint64_t inflight_bytes = uint64_t{1} << 20;  // Of entries on their way to one follower.
};

// All calls are on the engine's thread, from within a call of the engine or of its disk.
class RaftEngineHost {
 public:
  virtual ~RaftEngineHost() = default;
  // May be lost, duplicated or late. Must not call the engine.
  virtual void Send(uint64_t to, peer::v1::Raft message) = 0;
  // The same for a snapshot, followed by RaftEngine::SnapshotSent. One at a time to each server.
  virtual void SendSnapshot(uint64_t to, peer::v1::InstallSnapshot info,
                            std::shared_ptr<const Blob> image) = 0;
  // A committed command, each once and in order. An error stops the engine.
  virtual absl::Status Apply(uint64_t index, Octets entry) = 0;
  // The image of all that was applied so far. Null if none can be made now. It is read once, on
  // any thread.
  virtual ByteSource TakeImage() = 0;
  // At the start, before Restore: the newest commands that the snapshot includes, in order.
  virtual void OnEarlierEntries(std::span<const StoredEntry> /*entries*/) {}
  // The state becomes that of an image. An error stops the engine.
  virtual absl::Status Restore(const Blob& image) = 0;
  // The state becomes that before the first entry.
  virtual void Clear() = 0;
  // Runs `work` on another thread, and then `done` on this one.
  virtual void RunElsewhere(std::function<void()> work, std::function<void()> done) = 0;
};

class RaftEngine {
 public:
  // An entry's size is a multiple of this, and other servers refuse any other.
  static constexpr size_t kEntryAlignment = 8;
  // Proposals are refused while the leader's own disk is this far behind.
  static constexpr uint64_t kUnwrittenBytesMax = uint64_t{64} << 20;
  // A write that takes longer counts as hanging.
  static constexpr uint64_t kWriteHangsMs = 5'000;
  // Outcome of a proposal: OK once it is applied; Aborted when leadership was lost or the engine
  // closed, so that nobody knows whether it will be.
  using Done = std::function<void(absl::Status)>;

  // `disk` and `host` outlive it. `seed` randomizes election timeouts.
  RaftEngine(const RaftEngineOptions& options, uint64_t seed, RaftDisk& disk, RaftEngineHost& host);
  // After Close has ended, or without Start.
  ~RaftEngine();
  RaftEngine(const RaftEngine&) = delete;
  RaftEngine& operator=(const RaftEngine&) = delete;

  // Starts from what the disk has. If that is nothing, `founders` are the first configuration of a
  // new cluster; without any, the server waits for a leader.
  absl::Status Start(const std::vector<RaftServer>& founders = {});
  // Applies what is known to be committed of a log that cannot be written, and then stops.
  // `is_complete`: the log lacks nothing that was stored.
  void StartReadOnly(const absl::Status& why, bool is_complete);
  // Takes no part in Raft any more, like a server that is down. The host's state stays. The engine
  // also stops by itself, when data cannot be written or read.
  void Stop(const absl::Status& why);
  // After Stop: lets go of the log and its files. False until the last write and snapshot have
  // ended.
  bool Unload();
  // After Unload: prepares another Start, which does not apply again what the host's state has.
  void Reset(uint64_t id);
  // `closed` is called when the last write has ended. A snapshot in progress is cancelled, because
  // a large one takes longer than a stop may; the log still has its entries.
  void Close(std::function<void()> closed);

  // Once in every heartbeat interval.
  void Tick();
  // After each event, or group of events: begins the write and the snapshot that are due.
  void Settle();
  void Receive(uint64_t from, const peer::v1::Raft& message);
  // `image` is verified, and was made in the disk's directory. Returns whether it was accepted: not
  // while this server writes or installs another snapshot.
  bool ReceiveSnapshot(uint64_t from, const peer::v1::InstallSnapshot& info,
                       std::shared_ptr<Blob> image);
  // The transfer of a snapshot to a server has ended, successfully or not.
  void SnapshotSent(uint64_t to);

  // Sends a server its entries again, because it has lost some that it had acknowledged.
  void ForgetProgress(uint64_t id);
  // The leader of `term` has no entry of an earlier term after `index`.
  void OnTermStart(uint64_t term, uint64_t index);
  // Another server of the cluster has committed this entry.
  void OnPeerCommit(uint64_t index, uint64_t term);
  // The end of what this log is known to have committed, also before a leader has said so.
  uint64_t known_commit_index() const;
  // Whether a log that ends there may have every committed entry. Otherwise it gets no vote.
  bool MayLeadWith(uint64_t last_index) const {
    return last_index >= std::max(known_commit_index(), heard_commit_index_);
  }

  // For CommitFeed. The leader fills in the committed entries that follow `result.after`, or sends
  // a snapshot that includes at least `snapshot_index_min` if there are none to build on.
  void FillFeed(uint64_t to, uint64_t snapshot_index_min, peer::v1::FeedResult& result);
  // Applies them without storing them. `from` counts as the leader for an election timeout or two.
  void ApplyFeed(uint64_t from, const peer::v1::FeedResult& result);
  // Whether the log cannot keep the host's state current.
  bool needs_feed() const;
  // Nothing more is applied to the host's state before it is replaced as a whole.
  void DistrustState() {
    is_state_distrusted_ = true;
    has_other_history_ = false;
  }

  // ResourceExhausted if too few disks work for a change to be committed. The last of the free
  // space is kept for changes that only delete.
  absl::Status CheckDisks(bool only_deletes) const;
  // The same for a change, whose refusal is counted.
  absl::Status Admit(bool only_deletes);
  // FailedPrecondition unless it leads, or the error of Admit; then nothing was proposed.
  // Otherwise `done` follows.
  absl::Status Propose(std::string_view entry, Done done, bool only_deletes = false);
  // Changes of the configuration, one at a time (FailedPrecondition during another). A server is
  // added as a spare, and becomes a voter only when it has caught up.
  absl::Status Add(uint64_t id, const std::string& address, Done done);
  absl::Status Assign(uint64_t id, RaftRole role, Done done);
  absl::Status Remove(uint64_t id, Done done);
  // To `id`, or 0 for any voter. `done` says whether another server leads now.
  absl::Status Transfer(uint64_t id, Done done);
  // Takes a snapshot if anything was applied since the last.
  void RequestSnapshot() { snapshots_.Request(); }
  // An upper estimate of the next snapshot's size.
  void SetStateBytes(uint64_t bytes) { snapshots_.SetStateBytes(bytes); }
  // Takes one in any case, because the stored one is damaged.
  void ReplaceSnapshot() { snapshots_.SetDamaged(true); }
  bool is_taking_snapshot() const { return is_taking_snapshot_ || snapshots_.is_requested(); }

  // OK unless it has stopped, the disk is full, or a write hangs. It does not vote meanwhile.
  absl::Status WhyNotStoring() const;
  bool is_storing() const { return failure_.ok() && disk_full_.ok() && !is_write_hanging(); }
  // Why it has stopped; OK if it has not.
  const absl::Status& failure() const { return failure_; }
  // It has stopped as the only voter, so the host's state has every acknowledged change.
  bool has_final_state() const { return has_final_state_; }

  // It has stopped because the leader lacks entries that are committed here. That happens only if
  // the disks of other servers were rolled back. The host's state stays until DistrustState.
  bool has_other_history() const { return has_other_history_; }
  void StopForOtherHistory();

  RaftState state() const;
  bool is_leader() const { return state() == RaftState::kLeader; }
  bool transferring() const;
  uint64_t id() const { return options_.id; }
  uint64_t term() const { return log_.vote().term; }
  uint64_t leader() const;  // 0: not known.
  // The same, but not by the feed: this server votes for no other.
  uint64_t followed_leader() const;
  uint64_t commit_index() const { return std::max(log_commit_index(), last_applied()); }
  // Later entries of the log may be replaced, even where the feed has applied that index.
  uint64_t log_commit_index() const;
  uint64_t last_index() const { return log_.last_index(); }
  // Of the host's state, which the feed may have taken beyond the log.
  uint64_t last_applied() const { return is_state_distrusted_ ? 0 : state_.index; }
  uint64_t snapshot_index() const { return log_.snapshot_index(); }
  const RaftLog& log() const { return log_; }
  // The data of an entry that the log has.
  absl::StatusOr<std::shared_ptr<const std::string>> Read(uint64_t index);
  // Of another server, while this one leads; 0 where it is not known.
  uint64_t match_index(uint64_t id) const;
  const std::vector<RaftServer>& configuration() const {
    return failure_.ok() ? log_.configuration() : last_configuration_;
  }
  bool has_configuration() const { return !configuration().empty(); }
  bool change_pending() const;
  uint64_t NowMs() const { return disk_.NowMs(); }
  MonotonicTime Now() const { return MonotonicTime::FromMillis(NowMs()); }

  // Counted since the start.
  struct Counters {
    uint64_t snapshots_taken = 0, snapshots_installed = 0, snapshots_sent = 0;
    uint64_t snapshots_failed = 0;
    uint64_t snapshots_refused = 0;  // By ReceiveSnapshot.
    uint64_t messages_invalid = 0;   // Dropped: no correct server sends them.
    uint64_t disk_full = 0;          // Writes and proposals that found no free space.
  };
  const Counters& counters() const { return counters_; }

 private:
  struct Proposal {
    uint64_t index, term;
    Done done;
  };
  // An operation of the leader that waits for another server.
  struct Wait {
    uint64_t id, index, deadline_ms;
    Done done;
  };
  struct FreeSpace {
    uint32_t kilobytes;
    uint64_t heard_ms;
  };

  struct Position {
    uint64_t index = 0, term = 0;
  };

  void InitCore();
  bool is_write_hanging() const {
    return is_writing_ && NowMs() - write_began_ms_ >= kWriteHangsMs * TimeoutFactor();
  }
  bool is_only_voter() const;
  void AdaptElectionTimeout();
  bool is_running() const { return is_started_ && !is_closing_ && failure_.ok(); }
  // Gives the core an event, and carries out what it decides. Returns libraft's error code.
  int Step(raft_event event);
  void Deliver(raft_message& message);
  // After Step, unless the caller may be one of the callbacks that this calls.
  void ApplyAndAnswer();
  absl::Status ApplyNext();
  absl::Status ApplyStored(uint64_t through);
  absl::Status Submit(EntryType type, std::string_view data, Done done);
  void Send(const raft_message& message);
  absl::Status SendEntries(const raft_message& message);
  void SendAfterVote(uint64_t to, peer::v1::Raft message);
  void BeginWrite();
  void OnWritten(const absl::Status& status);
  void Fail(const absl::Status& status);
  // Both move `state_` there. An empty entry is no command.
  absl::Status ApplyToState(Position position, std::string_view entry);
  absl::Status RestoreState(Position position, const Blob& image);
  void MaybeClose();
  void DropInvalid(uint64_t from);
  // Stops the engine and returns false if the leader's entry contradicts a committed one.
  bool MatchesHistory(uint64_t leader_term, Position entry);
  bool MatchesHistory(uint64_t leader_term, const peer::v1::AppendEntries& append);

  // raft_engine_snapshots.cc
  absl::Status RestoreAtStart();
  void MaybeTakeSnapshot();
  void OnSnapshotTaken(const std::shared_ptr<RaftSnapshot>& snapshot, const absl::Status& status);
  void SendSnapshot(uint64_t to);
  void FinishInstallation();

  // raft_engine_members.cc
  absl::Status CheckMayChange() const;
  absl::Status SubmitRole(uint64_t id, RaftRole role, Done done);
  void AdvancePromotion();
  void AdvanceTransfer();
  // How many voters have at least so much space, as far as the leader knows.
  size_t CountVotersWith(uint32_t kilobytes) const;
  uint16_t capacity() const { return is_storing() ? disk_.free_kilobytes() : 0; }
  bool is_commit_blocked() const;
  void TransferIfDiskFails();

  RaftEngineOptions options_;
  const uint64_t seed_;
  RaftDisk& disk_;
  RaftEngineHost& host_;
  const std::unique_ptr<struct raft> core_;
  RaftLog log_;
  SendWindow window_{log_, options_.inflight_bytes};
  Counters counters_;

  bool is_started_ = false;
  std::atomic<bool> is_closing_ = false;  // The thread that writes a snapshot reads it.
  absl::Status failure_;
  std::function<void()> on_closed_;

  bool is_unloaded_ = false;
  bool has_final_state_ = false;
  bool has_other_history_ = false;
  uint64_t heard_commit_index_ = 0;             // From other servers. It may lie beyond this log.
  std::vector<RaftServer> last_configuration_;  // Used once it has stopped.

  Position state_;  // Of the host's state.
  bool is_state_distrusted_ = false;
  uint64_t feed_leader_ = 0, feed_heard_ms_ = 0;
  uint64_t election_term_ = 0;
  uint32_t elections_ = 0;  // Since a leader was last known.
  uint32_t election_backoff_ = 0;

  uint64_t applied_index_ = 0;    // In the log. Never beyond a trusted `state_`.
  uint64_t committed_ms_ = 0;     // When an entry was last applied, or none was waiting.
  uint64_t persisted_index_ = 0;  // As the core was told.
  bool is_writing_ = false;
  uint64_t write_began_ms_ = 0, write_retry_ms_ = 0;
  absl::Status disk_full_;                                 // Of the last write.
  std::vector<std::pair<uint64_t, peer::v1::Raft>> held_;  // Until the vote is stored.
  std::deque<Proposal> proposals_;

  bool is_taking_snapshot_ = false;
  bool is_installing_ = false;
  SnapshotSchedule snapshots_{log_,
                              {options_.snapshot_entries, options_.snapshot_bytes},
                              {options_.trailing_entries, options_.trailing_bytes}};
  std::map<uint64_t, uint64_t> next_snapshot_ms_;  // When a server may be sent another.

  std::optional<Wait> promotion_;
  std::optional<Wait> transfer_;
  std::map<uint64_t, FreeSpace> free_space_;  // Of other servers, while this one leads.
  uint64_t transfer_retry_ms_ = 0;
};

}  // namespace pharos::cluster
