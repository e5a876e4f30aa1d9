// Finds the log index that a read must see. A follower asks the leader. The leader answers a
// default read under its lease, and confirms its leadership first for a consistent one. The reads
// themselves wait in NodeContext::pending.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include <set>
#include "cluster/raft/confirm_rounds.h"
#include "cluster/raft/node_context.h"

namespace pharos::cluster {

// Whether a leader whose lease ends then may answer without asking the others. A single voter may
// in every mode, and `now` is not called for it.
template <typename Now>
bool IsCoveredByLease(ReadMode mode, MonotonicTime lease_end, Now now) {
  return lease_end == MonotonicTime::InfiniteFuture() ||
         (mode == ReadMode::kDefault && now() < lease_end);
}

class ReadIndex {
 public:
  // `extend` adds what else followers learn in each round, such as the checksum of the state.
  ReadIndex(NodeContext& node, std::function<void(peer::v1::Confirm&)> extend)
      : node_(node), extend_(std::move(extend)) {}

  // The read waits for the next Pump.
  void Read(ReadMode mode, StatusDone done);
  // Asks for the index of each read that has none.
  void Pump();
  // For the leader. On each tick it asks all servers, which renews the lease and replaces a lost
  // round. In between, reads ask only those that answered first.
  enum class Asked : uint8_t { kAll, kQuickest };
  void StartRound(Asked asked = Asked::kAll);
  void OnLeadershipChanged();
  // On each tick. Asking again at once would flood a deposed leader until the next is elected.
  void RetryRefused();

  void OnRequest(uint64_t from, const peer::v1::ReadIndexRequest& request);
  void OnResult(const peer::v1::ReadIndexResult& result);
  // False if the result is for a round that is over, so that its other fields are outdated too.
  bool OnConfirmResult(uint64_t from, const peer::v1::ConfirmResult& result);

  // Until when default reads need no round. A single voter's lease never ends.
  MonotonicTime lease_end() const;
  uint64_t rounds_started() const { return last_round_; }

 private:
  void PumpAsLeader();
  void AskLeader(uint64_t leader);

  NodeContext& node_;
  const std::function<void(peer::v1::Confirm&)> extend_;
  ConfirmRounds rounds_;
  uint64_t last_round_ = 0;
  std::set<uint64_t> refused_;  // IDs of reads, since the last tick.
};

}  // namespace pharos::cluster
