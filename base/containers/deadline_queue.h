// Values that wait for a deadline, unless they are taken out first. It reads no clock, so
// protocol code and simulations can use it; DeadlineTimer runs one on a loop.
#pragma once

#include <map>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "base/times.h"

namespace pharos {

// Each operation takes logarithmic time. Equal deadlines keep the order in which they were set.
template <typename Key, typename Value = std::monostate>
class DeadlineQueue {
 public:
  using Item = std::pair<Key, Value>;

  DeadlineQueue() = default;
  // A copy would point into the original.
  DeadlineQueue(DeadlineQueue&&) noexcept = default;
  DeadlineQueue& operator=(DeadlineQueue&&) noexcept = default;

  // Replaces what the key had.
  void Set(Key key, MonotonicTime deadline, Value value = {}) {
    const auto [at, is_new] = by_key_.try_emplace(std::move(key));
    if (!is_new) by_deadline_.erase(at->second.place);
    at->second = {std::move(value), by_deadline_.emplace(deadline, &at->first)};
  }
  // Makes a waiting key due at `deadline`, unless it is due earlier.
  void Shorten(const Key& key, MonotonicTime deadline) {
    Entry& entry = by_key_.at(key);
    if (deadline >= entry.place->first) return;
    auto node = by_deadline_.extract(entry.place);
    node.key() = deadline;
    entry.place = by_deadline_.insert(std::move(node));
  }

  // Null if the key is not waiting.
  Value* Find(const Key& key) {
    const auto found = by_key_.find(key);
    return found == by_key_.end() ? nullptr : &found->second.value;
  }
  std::optional<Value> Take(const Key& key) {
    auto node = by_key_.extract(key);
    if (node.empty()) return std::nullopt;
    by_deadline_.erase(node.mapped().place);
    return std::move(node.mapped().value);
  }
  // What is due at `now`, the earliest first.
  std::vector<Item> TakeDue(MonotonicTime now, size_t count_max = SIZE_MAX) {
    std::vector<Item> due;
    while (!empty() && next_deadline() <= now && due.size() < count_max) {
      auto node = by_key_.extract(next_key());
      by_deadline_.erase(by_deadline_.begin());
      due.emplace_back(std::move(node.key()), std::move(node.mapped().value));
    }
    return due;
  }
  std::vector<Item> TakeAll() { return TakeDue(MonotonicTime::InfiniteFuture()); }
  // The keys for which matches(key, value) is true, in order. Takes linear time.
  std::vector<Key> KeysIf(const auto& matches) const {
    std::vector<Key> keys;
    for (const auto& [key, entry] : by_key_) {
      if (matches(key, entry.value)) keys.push_back(key);
    }
    return keys;
  }

  bool empty() const { return by_key_.empty(); }
  size_t size() const { return by_key_.size(); }
  MonotonicTime next_deadline() const {
    return empty() ? MonotonicTime::InfiniteFuture() : by_deadline_.begin()->first;
  }
  // It must not be empty.
  const Key& next_key() const { return *by_deadline_.begin()->second; }

 private:
  using Order = std::multimap<MonotonicTime, const Key*>;
  struct Entry {
    Value value;
    typename Order::iterator place;
  };

  std::map<Key, Entry> by_key_;
  Order by_deadline_;
};

}  // namespace pharos
