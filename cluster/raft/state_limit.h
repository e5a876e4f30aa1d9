// The limit on the size of the replicated state (decision 0042). The leader refuses growth before
// it proposes it, so applying the log never depends on the limit. It belongs to the raft loop.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "absl/status/status.h"
#include "cluster/raft/engine/raft_engine.h"
#include "cluster/raft/state/restore_size.h"
#include "cluster/raft/state/state_machine.h"
#include "cluster/raft/state/state_size.h"
#include "registry/snapshot/catalog_size.h"

namespace pharos::cluster {

class StateLimit {
 public:
  static constexpr uint64_t kNone = UINT64_MAX;
  // While a server is short of memory, requests with more bytes of values are refused.
  static constexpr size_t kSmallWriteBytes = size_t{64} << 10;
  struct Limit {
    uint64_t bytes = kNone;
    peer::v1::LimitCause cause = peer::v1::LIMIT_CAUSE_UNSPECIFIED;
    uint64_t restore_bytes = kNone;  // For RestoreRoom::bytes_max.
    std::string_view HowToRaise() const;
  };

  explicit StateLimit(const StateMachine& state) : state_(state) {}

  // What this server can hold.
  void SetOwn(Limit limit) { own_ = limit; }
  Limit own() const { return own_; }
  // The lowest limit of all servers, as far as this one knows.
  Limit lowest() const;
  uint64_t bytes_max() const { return lowest().bytes; }
  // The catalog's part is as of the last call of Measure.
  uint64_t bytes() const { return catalog_bytes_ + KeyStoreBytes(state_.keys()); }
  uint64_t refused() const { return refused_; }
  RestoreRoom restore_room() const;
  // So much of tombstones is not held against the limit, so that a delete makes room at once.
  uint64_t tombstone_bytes_max() const;

  // Overwritten values stay in memory while a snapshot or a reader needs them. So when memory is
  // short, large writes must pause, even if they are not growth.
  void SetShortOfMemory(bool is_short) { is_short_ = is_short; }
  bool is_short_of_memory() const { return is_short_; }
  // It counts for the next few calls of Measure.
  void OnFollowerShortOfMemory() { follower_short_measures_ = kShortMeasures; }

  // From a follower's ConfirmResult, and from the leader's Confirm. 0 means no limit.
  void OnFollowerLimit(uint64_t server, Limit limit);
  void OnLeaderLimit(Limit limit);
  // On the leader, whose ID is `self`.
  void SetServers(const std::vector<RaftServer>& servers, uint64_t self);

  // To be called regularly, with the last log index that was applied and the last one of the log.
  void Measure(uint64_t applied, uint64_t last_index);
  // For a write that would go into the log after `last_index`; `request` is null for a command.
  // ResourceExhausted if it adds more than there is room for. Health changes are shortened instead.
  absl::Status Admit(catalog::v1::Command& command, kv::v1::Request* request, uint64_t applied,
                     uint64_t last_index);

 private:
  static constexpr int kShortMeasures = 3;

  // Writes up to `settled_index` were applied or have failed.
  void Recount(uint64_t settled_index);

  const StateMachine& state_;
  registry::CatalogSize catalog_size_;
  uint64_t catalog_bytes_ = 0;
  uint64_t refused_ = 0;
  bool is_short_ = false;
  int follower_short_measures_ = 0;

  Limit own_;
  // What the last leader said. A new leader uses it until all its followers have reported.
  Limit told_;
  std::map<uint64_t, Limit> followers_;

  // Growth that was admitted and may not be in bytes() yet, by log index, and its sum.
  std::map<uint64_t, uint64_t> pending_;
  uint64_t pending_bytes_ = 0;
};

}  // namespace pharos::cluster
