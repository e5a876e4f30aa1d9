// Keeps the history of the catalog as this agent has it, from its start on.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "base/clock.h"
#include "base/loop.h"
#include "base/mutex.h"
#include "base/published.h"
#include "base/subscription.h"
#include "cluster/catalog/catalog_access.h"
#include "http/ui/history.h"

namespace pharos::http {

class HistoryKeeper {
 public:
  // How long a change may wait to be noted while nobody reads: its time is so much too late.
  static constexpr absl::Duration kInterval = absl::Milliseconds(250);

  // What is borrowed outlives this. Has a thread of its own, `history`.
  HistoryKeeper(cluster::CatalogAccess& catalog, const Clock& clock);
  // Ends the thread.
  void Stop();
  ~HistoryKeeper() { Stop(); }

  // Any thread: calls `read` with the history, in which all is that is published by now. Others
  // wait meanwhile, but for the catalog's thread.
  template <typename Read>
  void With(Read read) {
    const MutexLock lock(mutex_);
    CatchUp();
    read(history_);
  }

 private:
  using Pin = Published<registry::Snapshot>::Pin;

  Pin PinCurrent() const;
  void CatchUp() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  cluster::CatalogAccess& catalog_;
  const Clock& clock_;
  Mutex mutex_;
  History history_ ABSL_GUARDED_BY(mutex_);
  Pin seen_ ABSL_GUARDED_BY(mutex_);  // All up to it is in the history.
  // The nodes that changed since, and the catalog that has it all. The catalog's thread adds to
  // them, and waits for nothing else.
  Mutex changed_mutex_;
  std::set<std::string> changed_ ABSL_GUARDED_BY(changed_mutex_);
  Pin latest_ ABSL_GUARDED_BY(changed_mutex_);  // Empty: nothing has changed.
  Subscription subscription_;
  Loop loop_;
  std::unique_ptr<LoopTimer> timer_;  // Of the loop.
};

}  // namespace pharos::http
