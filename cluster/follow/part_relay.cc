#include "cluster/follow/part_relay.h"

namespace pharos::cluster {

struct PartRelay::Watcher : PartWatcher {
  ~Watcher() override {
    const MutexLock lock(relay->mutex_);
    const auto found = relay->parts_.find(key);
    if (found == relay->parts_.end()) return;
    found->second.watchers.erase(this);
    if (found->second.watchers.empty() && found->second.response == nullptr) {
      relay->parts_.erase(found);
    }
  }
  SharedOctets Next() override {
    const MutexLock lock(relay->mutex_);
    const auto found = relay->parts_.find(key);
    if (found == relay->parts_.end() || found->second.version == seen) return nullptr;
    seen = found->second.version;
    const Part& told = found->second;
    if (!only_direct || told.response == nullptr) return told.response;
    const bool was_direct = std::exchange(given_direct, told.is_direct);
    if (told.is_direct) return told.response;
    return was_direct ? AsStale(*told.response) : nullptr;
  }
  static SharedOctets AsStale(const std::string& octets) {
    peer::v1::WatchResponse response;
    if (!response.ParseFromString(octets)) return nullptr;
    response.set_stale(true);
    return std::make_shared<const std::string>(response.SerializeAsString());
  }

  std::shared_ptr<PartRelay> relay;
  Key key;
  std::function<void()> ready;
  uint64_t seen = 0;
  bool only_direct = false;
  bool given_direct = false;  // What was told last came from the datacenter itself.
};

void PartRelay::Set(const Key& key, bool is_direct, const peer::v1::WatchResponse& response) {
  auto bytes = std::make_shared<const std::string>(response.SerializeAsString());
  std::vector<std::function<void()>> ready;
  {
    const MutexLock lock(mutex_);
    Part& part = parts_[key];
    part.response = std::move(bytes);
    ++part.version;
    part.is_direct = is_direct;
    for (Watcher* const watcher : part.watchers) ready.push_back(watcher->ready);
  }
  for (const auto& each : ready) each();
}

void PartRelay::Forget(const Key& key) {
  const MutexLock lock(mutex_);
  parts_[key].response = nullptr;
  if (parts_[key].watchers.empty()) parts_.erase(key);
}

SharedOctets PartRelay::Last(const Key& key) {
  const MutexLock lock(mutex_);
  const auto found = parts_.find(key);
  return found == parts_.end() ? nullptr : found->second.response;
}

std::unique_ptr<PartWatcher> PartRelay::Watch(Key key, bool only_direct,
                                              std::function<void()> ready) {
  auto watcher = std::make_unique<Watcher>();
  watcher->relay = shared_from_this();
  watcher->key = std::move(key);
  watcher->ready = std::move(ready);
  watcher->only_direct = only_direct;
  const MutexLock lock(mutex_);
  parts_[watcher->key].watchers.insert(watcher.get());
  return watcher;
}

bool PartRelay::IsWatched(const Key& key) {
  const MutexLock lock(mutex_);
  const auto found = parts_.find(key);
  return found != parts_.end() && !found->second.watchers.empty();
}

std::vector<PartRelay::Key> PartRelay::Lacking() {
  std::vector<Key> lacking;
  const MutexLock lock(mutex_);
  for (const auto& [key, part] : parts_) {
    if (part.response == nullptr && !part.watchers.empty()) lacking.push_back(key);
  }
  return lacking;
}

}  // namespace pharos::cluster
