// Passes the parts of catalogs that this agent has cached on to other agents that watch them. It
// holds the last response for each part. Any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "cluster/follow/part_watcher.h"
#include "proto/peer.pb.h"
#include "registry/topic.h"

namespace pharos::cluster {

// Its watchers share it, because they may outlive the cache.
class PartRelay : public std::enable_shared_from_this<PartRelay> {
 public:
  using Key = std::pair<std::string, registry::Topic>;  // With the datacenter.

  // `is_direct`: it came from that datacenter itself, and not by way of a neighbor.
  void Set(const Key& key, bool is_direct, const peer::v1::WatchResponse& response);
  // The part has left the cache. Its watchers stay.
  void Forget(const Key& key);
  // Serialized; null if there is none.
  SharedOctets Last(const Key& key);

  // Calls `ready` when there is something new. With `only_direct`, a neighbor's data are never
  // passed on, so that two servers cannot keep each other's copy fresh.
  std::unique_ptr<PartWatcher> Watch(Key key, bool only_direct, std::function<void()> ready);
  bool IsWatched(const Key& key);
  // The parts that are watched and have no response.
  std::vector<Key> Lacking();

 private:
  struct Watcher;
  struct Part {
    SharedOctets response;
    uint64_t version = 0;
    bool is_direct = true;
    std::set<Watcher*> watchers;
  };

  Mutex mutex_;
  std::map<Key, Part> parts_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::cluster
