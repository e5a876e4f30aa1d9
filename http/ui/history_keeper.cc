#include "http/ui/history_keeper.h"

#include <utility>

namespace pharos::http {

HistoryKeeper::HistoryKeeper(cluster::CatalogAccess& catalog, const Clock& clock)
    : catalog_(catalog),
      clock_(clock),
      history_(clock.Now()),
      seen_(PinCurrent()),
      subscription_(catalog.Subscribe([this](const registry::Changes&) {
        const MutexLock lock(timer_mutex_);
        has_changed_ = true;
        if (!std::exchange(is_scheduled_, true)) work_.Post([this] { OnTimer(); }, kInterval);
      })) {}

void HistoryKeeper::OnTimer() {
  MutexLock lock(timer_mutex_);
  // While changes keep coming, they need not wake the pool.
  is_scheduled_ =
      std::exchange(has_changed_, false) && work_.Post([this] { OnTimer(); }, kInterval);
  lock.Unlock();
  With([](const History&) {});
}

HistoryKeeper::Pin HistoryKeeper::PinCurrent() const {
  const Published<registry::Snapshot>::ReadGuard guard(catalog_.published());
  return Pin(guard);
}

void HistoryKeeper::CatchUp() {
  // A reader may have a snapshot of which the observers have not been told yet.
  Pin latest = PinCurrent();
  history_.Compare(*seen_, *latest, clock_.Now());
  seen_ = std::move(latest);
}

}  // namespace pharos::http
