// A server's vote, snapshot and log as its engine sees them, and how much of that is on the disk.
// Only recent entries have their data in memory.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "cluster/raft/engine/raft_configuration.h"
#include "cluster/raft/engine/raft_disk.h"

namespace pharos::cluster {

class RaftLog {
 public:
  // Of applied entries that stay in memory, for followers that are slightly behind.
  static constexpr uint64_t kCachedBytes = uint64_t{2} << 20;

  void Load(LogState state);

  void SetVote(RaftVote vote) { vote_ = vote; }
  // It is stored with the next write, but is no reason for one.
  void SetCommitIndex(uint64_t index) { commit_index_ = std::max(commit_index_, index); }
  // Replaces the entries from its index on.
  void Append(LogEntry entry);
  // A snapshot of this log. Removes the entries up to `through`, which are stored.
  void Compact(std::shared_ptr<const RaftSnapshot> snapshot, uint64_t through);
  // The leader's snapshot, which replaces all entries.
  void Install(std::shared_ptr<const RaftSnapshot> snapshot);
  // Frees the data of old entries that are stored and applied.
  void Evict(uint64_t applied_index);

  bool has_changes() const;
  // All that is not stored yet. The log may change until the write has ended.
  LogState BeginWrite();
  void OnWritten();

  const RaftVote& vote() const { return vote_; }
  bool is_vote_stored() const { return vote_ == stored_.vote; }
  // Null: none.
  const std::shared_ptr<const RaftSnapshot>& snapshot() const { return snapshot_; }
  uint64_t snapshot_index() const { return snapshot_ == nullptr ? 0 : snapshot_->index; }
  uint64_t first_index() const { return first_index_; }
  uint64_t last_index() const { return first_index_ + slots_.size() - 1; }
  // The disk agrees with the log up to here.
  uint64_t stored_index() const { return stored_.index; }
  uint64_t stored_commit_index() const { return stored_.commit_index; }
  const LogEntry& at(uint64_t index) const { return slots_.at(index - first_index_).entry; }
  // 0 if it is not known.
  uint64_t TermAt(uint64_t index) const;
  // Of the entries in (after, through] that it has.
  uint64_t Bytes(uint64_t after, uint64_t through) const;
  // The newest configuration, committed or not. Empty before the first.
  const std::vector<RaftServer>& configuration() const { return configurations_.rbegin()->second; }
  // The one in effect at `index`, which the snapshot does not exceed, and its own index.
  const std::pair<const uint64_t, std::vector<RaftServer>>& ConfigurationAt(uint64_t index) const;

 private:
  struct Slot {
    LogEntry entry;
    uint64_t total_bytes;  // Of this entry and all earlier ones, including those removed.
  };
  struct Version {
    RaftVote vote;
    std::shared_ptr<const RaftSnapshot> snapshot;
    uint64_t index = 0;
    uint64_t commit_index = 0;
  };

  uint64_t BytesThrough(uint64_t index) const;

  RaftVote vote_;
  std::shared_ptr<const RaftSnapshot> snapshot_;
  std::deque<Slot> slots_;
  uint64_t first_index_ = 1;
  uint64_t commit_index_ = 0;
  uint64_t removed_bytes_ = 0;
  uint64_t evicted_index_ = 0;
  std::map<uint64_t, std::vector<RaftServer>> configurations_{{0, {}}};  // By index.
  Version stored_;
  Version writing_;  // What `stored_` becomes when the current write has ended.
};

}  // namespace pharos::cluster
