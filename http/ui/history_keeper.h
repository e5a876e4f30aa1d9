// Keeps the history of the catalog as this agent has it, from its start on.
#pragma once

#include "base/clock.h"
#include "base/mutex.h"
#include "base/subscription.h"
#include "base/threads/published.h"
#include "base/threads/work_queue.h"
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
  Mutex timer_mutex_;                 // The only lock that the catalog's thread takes here.
  bool has_changed_ ABSL_GUARDED_BY(timer_mutex_) = false;  // Since the timer last fired.
  bool is_scheduled_ ABSL_GUARDED_BY(timer_mutex_) = false;
  WorkQueue work_;
  Subscription subscription_;
};

}  // namespace pharos::http
