#include "kv/timers.h"

namespace pharos::kv {

Timers::Timers(const Store& store, MonotonicTime now) {
  for (const auto& session : store.sessions) {
    const v1::Session& definition = session->definition;
    if (definition.ttl_ms() > 0) StartTtl(definition.id(), definition.ttl_ms(), now);
  }
  for (const EntryRef& delay : store.lock_delays.all()) {
    delays_.Set(std::string(delay->session()), now + absl::Milliseconds(delay->fields().flags));
  }
}

void Timers::StartTtl(const std::string& id, int64_t ttl_ms, MonotonicTime now) {
  expiries_.Set(id, now + kTtlFactor * absl::Milliseconds(ttl_ms));
}

void Timers::Follow(const TimerEvents& events, MonotonicTime now) {
  for (const auto& [id, ttl_ms] : events.sessions) StartTtl(id, ttl_ms, now);
  for (const std::string& id : events.ended_sessions) expiries_.Take(id);
  for (const auto& [id, delay_ms] : events.lock_delays) {
    delays_.Set(id, now + absl::Milliseconds(delay_ms));
  }
}

bool Timers::Renew(const v1::Session& session, MonotonicTime now) {
  if (session.ttl_ms() <= 0) return true;
  if (expiries_.Find(session.id()) == nullptr) return false;
  StartTtl(session.id(), session.ttl_ms(), now);
  return true;
}

std::optional<v1::Upkeep> Timers::TakeDue(MonotonicTime now) {
  v1::Upkeep upkeep;
  for (const auto& due : expiries_.TakeDue(now, kBatchMax)) upkeep.add_expired_sessions(due.first);
  for (const auto& due : delays_.TakeDue(now, kBatchMax)) upkeep.add_ended_lock_delays(due.first);
  if (upkeep.ByteSizeLong() == 0) return std::nullopt;
  return upkeep;
}

void TombstoneTimer::Advance(const Store& store, MonotonicTime now, size_t bytes_max) {
  const size_t count = store.tombstones.size() + store.tree_tombstones.size();
  if (count == 0) {
    index_at_.clear();
    due_index_ = 0;
    return;
  }
  if (index_at_.empty() || now >= index_at_.back().first + kStep) {
    index_at_.emplace_back(now, store.keys_index);
  }
  // With its allocation and its place in a list, an entry takes up to twice its size.
  const size_t bytes =
      count * 2 * sizeof(Entry) + store.tombstones.bytes() + store.tree_tombstones.bytes();
  const absl::Duration life = bytes > bytes_max ? kStep : kLife;
  for (; !index_at_.empty() && now >= index_at_.front().first + life; index_at_.pop_front()) {
    due_index_ = index_at_.front().second;
  }
}

}  // namespace pharos::kv
