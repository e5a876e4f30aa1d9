// What the leader decides by its clock: when sessions expire, lock delays end and tombstones are
// dropped. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "base/containers/deadline_queue.h"
#include "kv/store.h"
#include "kv/writer.h"
#include "proto/kv.pb.h"

namespace pharos::kv {

// A new leader starts these anew, so an election can only lengthen them.
class Timers {
 public:
  // As in Consul, and clients such as Patroni count on it.
  static constexpr int kTtlFactor = 2;
  // Per entry of the log, so that other writes get their turn.
  static constexpr int kBatchMax = 256;

  Timers(const Store& store, MonotonicTime now);

  void Follow(const TimerEvents& events, MonotonicTime now);
  // False if its expiry has been taken already; the log will tell what becomes of it.
  bool Renew(const v1::Session& session, MonotonicTime now);
  // What is due. If it cannot be committed, start new timers.
  std::optional<v1::Upkeep> TakeDue(MonotonicTime now);

 private:
  void StartTtl(const std::string& id, int64_t ttl_ms, MonotonicTime now);

  DeadlineQueue<std::string> expiries_, delays_;  // By session ID.
};

// Every server runs this, or frequent elections would keep tombstones forever.
class TombstoneTimer {
 public:
  static constexpr absl::Duration kLife = absl::Minutes(15);
  static constexpr absl::Duration kStep = absl::Seconds(30);
  // Beyond `bytes_max`, tombstones are dropped after one step.
  static constexpr size_t kBytesMax = size_t{64} << 20;

  void Advance(const Store& store, MonotonicTime now, size_t bytes_max = kBytesMax);
  // The index up to which tombstones are due, or 0. If they stay, the next step includes them.
  uint64_t TakeDue() { return std::exchange(due_index_, 0); }

 private:
  std::deque<std::pair<MonotonicTime, uint64_t>> index_at_;  // Times, with keys_index then.
  uint64_t due_index_ = 0;
};

}  // namespace pharos::kv
