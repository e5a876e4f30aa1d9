#include "cluster/parts/part_relay.h"

namespace pharos::cluster {

std::shared_ptr<PartFeed> PartRelay::FeedOf(const std::string& datacenter) {
  const MutexLock lock(mutex_);
  std::weak_ptr<PartFeed>& known = feeds_[datacenter];
  std::shared_ptr<PartFeed> feed = known.lock();
  if (feed == nullptr) known = feed = std::make_shared<PartFeed>();
  return feed;
}

std::map<std::string, std::shared_ptr<PartFeed>> PartRelay::Feeds() {
  std::map<std::string, std::shared_ptr<PartFeed>> feeds;
  const MutexLock lock(mutex_);
  std::erase_if(feeds_, [](const auto& each) { return each.second.expired(); });
  for (const auto& [datacenter, known] : feeds_) {
    if (auto feed = known.lock()) feeds[datacenter] = std::move(feed);
  }
  return feeds;
}

}  // namespace pharos::cluster
