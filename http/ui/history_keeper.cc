#include "http/ui/history_keeper.h"

#include <utility>

namespace pharos::http {

HistoryKeeper::HistoryKeeper(cluster::CatalogAccess& catalog, const Clock& clock)
    : catalog_(catalog),
      clock_(clock),
      history_(clock.Now()),
      seen_(PinCurrent()),
      subscription_(catalog.Subscribe([this](const registry::Changes& changes) {
        const MutexLock lock(changed_mutex_);
        changed_.insert(changes.node_names.begin(), changes.node_names.end());
        latest_ = PinCurrent();  // On the thread that publishes, so it is that of the changes.
        if (!std::exchange(is_scheduled_, true)) work_.Post([this] { OnTimer(); }, kInterval);
      })) {}

void HistoryKeeper::OnTimer() {
  MutexLock lock(changed_mutex_);
  // While changes keep coming, they need not wake the pool.
  is_scheduled_ = latest_ && work_.Post([this] { OnTimer(); }, kInterval);
  lock.Unlock();
  With([](const History&) {});
}

HistoryKeeper::Pin HistoryKeeper::PinCurrent() const {
  const Published<registry::Snapshot>::ReadGuard guard(catalog_.published());
  return Pin(guard);
}

void HistoryKeeper::CatchUp() {
  std::set<std::string> changed;
  Pin latest;
  {
    const MutexLock lock(changed_mutex_);
    if (!latest_) return;
    changed.swap(changed_);
    latest = std::exchange(latest_, Pin());
  }
  history_.Compare(*seen_, *latest, changed, clock_.Now());
  seen_ = std::move(latest);
}

}  // namespace pharos::http
