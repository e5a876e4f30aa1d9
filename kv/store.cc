#include "kv/store.h"

#include <algorithm>
#include <functional>

namespace pharos::kv {
namespace {

constexpr size_t kPrefixStepsMax = 4096;

uint64_t HighestIndex(const EntryList& list, std::string_view prefix) {
  const Positions span = list.WithPrefix(prefix);
  return list.entries().Highest(span.begin, span.end);
}

}  // namespace

Sessions::Point LowerBound(const Sessions& sessions, std::string_view id) {
  return sessions.PartitionPoint([id](const auto& each) { return each->definition.id() < id; });
}

std::string LockKey(std::string_view session, std::string_view key) {
  return std::string(session).append(key);
}

const v1::Session* Store::FindSession(std::string_view id) const {
  const auto* const found = LowerBound(sessions, id).element;
  return found != nullptr && (*found)->definition.id() == id ? &(*found)->definition : nullptr;
}

uint64_t Store::PrefixIndex(std::string_view prefix) const {
  if (prefix.empty()) return keys_index;
  uint64_t index = std::max({HighestIndex(keys, prefix), HighestIndex(tombstones, prefix),
                             HighestIndex(tree_tombstones, prefix)});
  if (index == 0) return keys_index;
  // A tree that was deleted above it may have taken its newest key.
  for (size_t size = 0; size < prefix.size() && tree_tombstones.size() > 0; ++size) {
    if (const Entry* const above = tree_tombstones.Find(prefix.substr(0, size))) {
      index = std::max(index, above->modify_index());
    }
  }
  return index;
}

void Changes::Add(std::vector<std::string>& names, std::string_view name) {
  bytes += sizeof(std::string) + name.size();
  many = many || bytes > kBytesMax;
  if (!many) names.emplace_back(name);
}

void Changes::Append(const Changes& later) {
  for (const std::string& key : later.keys) AddKey(key);
  for (const std::string& prefix : later.trees) AddTree(prefix);
  sessions = sessions || later.sessions;
  many = many || later.many;
}

std::vector<PrefixSize> LargestPrefixes(const Store& store, size_t count) {
  std::vector<PrefixSize> largest;
  size_t position = 0;
  for (size_t step = 0; position < store.keys.size() && step < kPrefixStepsMax; ++step) {
    const std::string_view key = store.keys[position++].key();
    const size_t slash = key.find('/');
    if (slash == std::string_view::npos) continue;
    PrefixSize size{std::string(key.substr(0, slash + 1))};
    const EntryList::Span span = store.keys.WithPrefix(size.prefix);
    position = span.end;
    size.keys = span.size();
    const auto at = std::ranges::upper_bound(largest, size.keys, std::greater(), &PrefixSize::keys);
    largest.insert(at, std::move(size));
    if (largest.size() > count) largest.pop_back();
  }
  return largest;
}

}  // namespace pharos::kv
