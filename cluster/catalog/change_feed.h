// Changes of the catalog on their way from the raft thread to a loop: what those who wait for them
// (HTTP blocking queries, gRPC watches and xDS) are woken by. However many publications come before
// the loop gets its turn, it is told once, of all their topics.
#pragma once

#include <functional>
#include <memory>
#include <set>

#include "base/mutex.h"
#include "base/subscription.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/catalog_access.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

class ChangeFeed {
 public:
  // Called on the loop's thread, when what it is told of is published.
  using Listener = std::function<void(const std::set<registry::Topic>& topics)>;

  // On the loop's thread; what is borrowed outlives this.
  ChangeFeed(Loop& loop, CatalogAccess& catalog, Listener listener);
  // On the loop's thread, or once it has ended: nothing is told any more.
  ~ChangeFeed();
  ChangeFeed(const ChangeFeed&) = delete;
  ChangeFeed& operator=(const ChangeFeed&) = delete;

  // Whether anybody waits; nobody does at first, and changes then cost nothing. What is published
  // after Want(true) has returned is told.
  void Want(bool wanted);

 private:
  // On the raft thread.
  void OnChanges(const registry::Changes& changes);
  void Tell();

  Listener listener_;
  std::shared_ptr<LoopMailbox> mailbox_;
  Mutex mutex_;
  bool wanted_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<registry::Topic> topics_ ABSL_GUARDED_BY(mutex_);  // Not empty: a turn is on its way.
  Subscription subscription_;
};

}  // namespace pharos::cluster
