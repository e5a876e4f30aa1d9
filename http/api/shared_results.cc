#include "http/api/shared_results.h"

namespace pharos::http {

struct SharedResults::Entry {
  ~Entry() { owner->RemoveIfUnused(key); }

  std::shared_ptr<SharedResults> owner;
  std::string key;
  Mutex mutex;
  std::optional<ReadResult> result ABSL_GUARDED_BY(mutex);
};

std::optional<ReadResult> SharedResults::Get(const std::string& key, Make make) {
  const std::shared_ptr<Entry> entry = FindOrAdd(key);
  const MutexLock lock(entry->mutex);
  std::optional<ReadResult> result = entry->result ? entry->result : make();
  // Another client may have room.
  if (!result || result->response.needed_bytes > 0) return result;
  entry->result = result;
  // Whoever holds the body holds the entry.
  result->response.body = {entry, result->response.body.get()};
  return result;
}

std::shared_ptr<SharedResults::Entry> SharedResults::FindOrAdd(const std::string& key) {
  const MutexLock lock(mutex_);
  std::weak_ptr<Entry>& known = entries_[key];
  std::shared_ptr<Entry> entry = known.lock();
  if (entry != nullptr) return entry;
  known = entry = std::make_shared<Entry>();
  entry->owner = shared_from_this();
  entry->key = key;
  return entry;
}

void SharedResults::RemoveIfUnused(const std::string& key) {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(key);
  if (found != entries_.end() && found->second.expired()) entries_.erase(found);
}

}  // namespace pharos::http
