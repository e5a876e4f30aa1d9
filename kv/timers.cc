#include "kv/timers.h"

namespace pharos::kv {

Timers::Timers(const Store& store, uint64_t now_ms) {
  for (const auto& session : store.sessions) {
    const v1::Session& definition = session->definition;
    if (definition.ttl_ms() > 0) StartTtl(definition.id(), definition.ttl_ms(), now_ms);
  }
  for (const EntryRef& delay : store.lock_delays.all()) {
    delays_.emplace(now_ms + delay->fields().flags, delay->session());
  }
}

void Timers::StartTtl(const std::string& id, int64_t ttl_ms, uint64_t now_ms) {
  uint64_t& expiry = expiry_of_[id];
  expiries_.erase({expiry, id});
  expiry = now_ms + kTtlFactor * static_cast<uint64_t>(ttl_ms);
  expiries_.emplace(expiry, id);
}

void Timers::Follow(const TimerEvents& events, uint64_t now_ms) {
  for (const auto& [id, ttl_ms] : events.sessions) StartTtl(id, ttl_ms, now_ms);
  for (const std::string& id : events.ended_sessions) {
    const auto ended = expiry_of_.extract(id);
    if (!ended.empty()) expiries_.erase({ended.mapped(), id});
  }
  for (const auto& [id, delay_ms] : events.lock_delays) {
    delays_.emplace(now_ms + static_cast<uint64_t>(delay_ms), id);
  }
}

bool Timers::Renew(const v1::Session& session, uint64_t now_ms) {
  if (session.ttl_ms() <= 0) return true;
  if (!expiry_of_.contains(session.id())) return false;
  StartTtl(session.id(), session.ttl_ms(), now_ms);
  return true;
}

std::optional<v1::Upkeep> Timers::TakeDue(const Store& store, uint64_t now_ms) {
  v1::Upkeep upkeep;
  const auto take = [now_ms](Schedule& schedule, auto& ids) {
    while (!schedule.empty() && schedule.begin()->first <= now_ms && ids.size() < kBatchMax) {
      ids.Add(std::move(schedule.extract(schedule.begin()).value().second));
    }
  };
  take(expiries_, *upkeep.mutable_expired_sessions());
  take(delays_, *upkeep.mutable_ended_lock_delays());
  for (const std::string& id : upkeep.expired_sessions()) expiry_of_.erase(id);
  upkeep.set_reap_index(TakeReapIndex(store, now_ms));
  if (upkeep.ByteSizeLong() == 0) return std::nullopt;
  return upkeep;
}

uint64_t Timers::TakeReapIndex(const Store& store, uint64_t now_ms) {
  const size_t count = store.tombstones.size() + store.tree_tombstones.size();
  if (count == 0) {
    index_at_.clear();
    return 0;
  }
  if (index_at_.empty() || now_ms >= index_at_.back().first + kReapStepMs) {
    index_at_.emplace_back(now_ms, store.keys_index);
  }
  const size_t bytes =
      count * sizeof(Entry) + store.tombstones.bytes() + store.tree_tombstones.bytes();
  const uint64_t life_ms = bytes > kTombstoneBytesMax ? kReapStepMs : kTombstoneLifeMs;
  uint64_t index = 0;
  for (; !index_at_.empty() && now_ms >= index_at_.front().first + life_ms; index_at_.pop_front()) {
    index = index_at_.front().second;
  }
  return index;
}

}  // namespace pharos::kv
