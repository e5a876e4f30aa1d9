#include "cluster/catalog/change_feed.h"

#include <utility>

#include "registry/snapshot/topic.h"

namespace pharos::cluster {

ChangeFeed::ChangeFeed(Loop& loop, CatalogAccess& catalog, Listener listener)
    : listener_(std::move(listener)),
      mailbox_(std::make_shared<LoopMailbox>(loop)),
      subscription_(
          catalog.Subscribe([this](const registry::Changes& changes) { OnChanges(changes); })) {}

ChangeFeed::~ChangeFeed() {
  subscription_.End();
  mailbox_->Close();
}

void ChangeFeed::Want(bool wanted) {
  const MutexLock lock(mutex_);
  wanted_ = wanted;
}

void ChangeFeed::OnChanges(const registry::Changes& changes) {
  const MutexLock lock(mutex_);
  if (!wanted_) return;
  const bool post = topics_.empty();
  topics_.merge(TopicsOf(changes));
  if (post) LoopMailbox::Post(mailbox_, [this] { Tell(); });
}

void ChangeFeed::Tell() {
  std::set<registry::Topic> topics;
  {
    const MutexLock lock(mutex_);
    topics.swap(topics_);
  }
  listener_(topics);
}

}  // namespace pharos::cluster
