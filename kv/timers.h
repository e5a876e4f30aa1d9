// What the leader decides by its clock: when sessions expire, lock delays end and tombstones are
// dropped. Pure. A new leader starts every timer anew, so an
// election can only lengthen them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "base/deadline_queue.h"
#include "kv/store.h"
#include "kv/writer.h"
#include "proto/kv.pb.h"

namespace pharos::kv {

class Timers {
 public:
  // As in Consul, and clients such as Patroni count on it.
  static constexpr int kTtlFactor = 2;
  // Per entry of the log, so that other writes get their turn.
  static constexpr int kBatchMax = 256;
  static constexpr absl::Duration kTombstoneLife = absl::Minutes(15);
  static constexpr absl::Duration kReapStep = absl::Seconds(30);
  // Beyond this, tombstones are dropped after one step.
  static constexpr size_t kTombstoneBytesMax = size_t{64} << 20;

  Timers(const Store& store, MonotonicTime now);

  void Follow(const TimerEvents& events, MonotonicTime now);
  // False if its expiry has been taken already; the log will tell what becomes of it.
  bool Renew(const v1::Session& session, MonotonicTime now);
  // What is due. If it cannot be committed, start new timers.
  std::optional<v1::Upkeep> TakeDue(const Store& store, MonotonicTime now);

 private:
  void StartTtl(const std::string& id, int64_t ttl_ms, MonotonicTime now);
  uint64_t TakeReapIndex(const Store& store, MonotonicTime now);

  DeadlineQueue<std::string> expiries_, delays_;             // By session ID.
  std::deque<std::pair<MonotonicTime, uint64_t>> index_at_;  // Times, with keys_index then.
};

}  // namespace pharos::kv
