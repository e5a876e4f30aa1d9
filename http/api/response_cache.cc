#include "http/api/response_cache.h"

#include <iterator>

namespace pharos::http {
namespace {

// The entry, its nodes in the list and the map, and the Body.
constexpr size_t kCacheEntryBytes = 256;
// The compressed form is made later, if at all. It is counted as this fraction of the JSON.
constexpr size_t kCompressionRatio = 4;

}  // namespace

const EncodedBody* ResponseCache::Find(const std::string& key, Version version) {
  const auto found = by_key_.find(key);
  if (found == by_key_.end() || found->second->version != version) return nullptr;
  entries_.splice(entries_.begin(), entries_, found->second);
  return &found->second->answer;
}

void ResponseCache::Insert(const std::string& key, Version version, EncodedBody answer) {
  if (const auto found = by_key_.find(key); found != by_key_.end()) Erase(found->second);
  const std::string& json = answer.body->plain();
  const size_t bytes =
      kCacheEntryBytes + key.size() + json.capacity() + json.size() / kCompressionRatio;
  if (bytes > bytes_max_) return;
  while (!TakeRoom(bytes_ + bytes)) {
    if (entries_.empty()) return share_.ForceResize(0);
    Erase(std::prev(entries_.end()));
  }
  entries_.push_front({key, version, std::move(answer), bytes});
  by_key_.emplace(entries_.front().key, entries_.begin());
  bytes_ += bytes;
}

bool ResponseCache::TakeRoom(size_t bytes) {
  constexpr size_t kStepBytes = size_t{256} << 10;
  return bytes <= bytes_max_ && share_.TryResize((bytes / kStepBytes + 1) * kStepBytes);
}

void ResponseCache::Erase(Entries::iterator entry) {
  bytes_ -= entry->bytes;
  by_key_.erase(entry->key);
  entries_.erase(entry);
}

}  // namespace pharos::http
