// Keeps the history of the catalog as this agent has it, from its start on.
#pragma once

#include <set>
#include <string>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/published.h"
#include "base/subscription.h"
#include "base/work_queue.h"
#include "cluster/catalog/catalog_access.h"
#include "http/ui/history.h"

namespace pharos::http {

class HistoryKeeper {
 public:
  // How long a change may wait to be noted while nobody reads: its time is so much too late.
  static constexpr absl::Duration kInterval = absl::Milliseconds(250);

  // What is borrowed outlives this.
  HistoryKeeper(cluster::CatalogAccess& catalog, const Clock& clock);
  // From then on, only readers update the history.
  void Stop() { work_.Stop(); }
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
  void OnTimer();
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
  bool is_scheduled_ ABSL_GUARDED_BY(changed_mutex_) = false;
  WorkQueue work_;
  Subscription subscription_;
};

}  // namespace pharos::http
