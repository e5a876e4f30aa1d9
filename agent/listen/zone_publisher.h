// The registry as a zone for other name servers: made anew as the catalog changes, at most once a
// second, for secondaries that are told of it, and written to a primary that cannot ask for it.
// What is said and when, dns/transfer decides; here are the thread `zone`, its timers and its
// sockets.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "agent/config/build_zone.h"
#include "agent/listen/zone_settings.h"
#include "base/clock.h"
#include "base/ip_address.h"
#include "cluster/catalog_access.h"
#include "dns/answer/answer_config.h"
#include "dns/transfer/notify.h"
#include "dns/transfer/transfer.h"
#include "dns/transfer/zone_updater.h"
#include "dns/transfer/zone_version.h"

namespace pharos::agent {

// As they last were.
struct ZoneFigures {
  bool transferred = false, updated = false;  // Whether either is configured.
  uint32_t serial = 0;
  uint64_t versions = 0, records = 0, changes_kept = 0;
  dns::Notifier::Counts notify;
  dns::ZoneUpdater::Counts update;
  uint64_t update_backlog = 0;
};

// All calls on the main thread, unless it says otherwise.
class ZonePublisher {
 public:
  // What is borrowed outlives this. `listening` is where DNS is answered, which secondaries know us
  // by. `may_tell`, which any thread may call: whether questions see the whole catalog. While they
  // do not, nobody gets a zone.
  ZonePublisher(cluster::CatalogAccess& catalog, const Clock& clock, const std::string& data_dir,
                std::vector<SocketAddress> listening, std::function<bool()> may_tell);
  ~ZonePublisher();
  ZonePublisher(const ZonePublisher&) = delete;
  ZonePublisher& operator=(const ZonePublisher&) = delete;

  // What is made from now on, and for whom; says so in `answers`, too. There is no thread while it
  // is for nobody.
  void Set(const ZoneConfig& config, dns::AnswerConfig& answers);

  // From any thread.
  ZoneFigures figures() const;
  const dns::ZoneStore& store() const { return *store_; }

 private:
  class OnLoop;

  void Tell(const ZoneFigures& figures);

  cluster::CatalogAccess& catalog_;
  const Clock& clock_;
  const std::vector<SocketAddress> listening_;
  const std::function<bool()> may_tell_;
  const std::shared_ptr<dns::ZoneStore> store_;
  ZoneSettings settings_;  // Of the thread `zone`.
  std::unique_ptr<OnLoop> on_loop_;
  mutable std::mutex mutex_;
  ZoneFigures figures_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::agent
