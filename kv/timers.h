// What the leader decides by its clock: when sessions expire, lock delays end and tombstones are
// dropped. Pure; times are monotonic milliseconds. A new leader starts every timer anew, so an
// election can only lengthen them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "kv/store.h"
#include "kv/writer.h"
#include "proto/kv.pb.h"

namespace pharos::kv {

class Timers {
 public:
  // As in Consul, and clients such as Patroni count on it.
  static constexpr uint64_t kTtlFactor = 2;
  // Per entry of the log, so that other writes get their turn.
  static constexpr int kBatchMax = 256;
  static constexpr uint64_t kTombstoneLifeMs = uint64_t{15} * 60 * 1000;
  static constexpr uint64_t kReapStepMs = 30'000;
  // Beyond this, tombstones are dropped after one step.
  static constexpr size_t kTombstoneBytesMax = size_t{64} << 20;

  Timers(const Store& store, uint64_t now_ms);

  void Follow(const TimerEvents& events, uint64_t now_ms);
  // False if its expiry has been taken already; the log will tell what becomes of it.
  bool Renew(const v1::Session& session, uint64_t now_ms);
  // What is due. If it cannot be committed, start new timers.
  std::optional<v1::Upkeep> TakeDue(const Store& store, uint64_t now_ms);

 private:
  using Schedule = std::set<std::pair<uint64_t, std::string>>;

  void StartTtl(const std::string& id, int64_t ttl_ms, uint64_t now_ms);
  uint64_t TakeReapIndex(const Store& store, uint64_t now_ms);

  Schedule expiries_, delays_;
  absl::flat_hash_map<std::string, uint64_t> expiry_of_;
  std::deque<std::pair<uint64_t, uint64_t>> index_at_;  // Times, with keys_index then.
};

}  // namespace pharos::kv
