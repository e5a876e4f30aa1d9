// The PartFeed of each datacenter whose parts this agent caches, or that somebody watches through
// it. Any thread.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "cluster/parts/part_feed.h"

namespace pharos::cluster {

class PartRelay {
 public:
  // It lasts while the cache or a reader holds it.
  std::shared_ptr<PartFeed> FeedOf(const std::string& datacenter);
  // By datacenter.
  std::map<std::string, std::shared_ptr<PartFeed>> Feeds();

 private:
  Mutex mutex_;
  std::map<std::string, std::weak_ptr<PartFeed>> feeds_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::cluster
