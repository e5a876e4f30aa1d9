// The registry as a zone for other name servers: made anew as the catalog changes, at most once a
// second, for secondaries that are told of it, and written to a primary that cannot ask for it.
// What is said and when, dns/transfer decides; here is the thread `zone`.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "agent/listen/visible_catalog.h"
#include "agent/listen/zone_settings.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "base/sockets/ip_address.h"
#include "cluster/catalog/catalog_access.h"
#include "config/config.h"
#include "dns/answer/names/answer_config.h"
#include "dns/transfer/notify.h"
#include "dns/transfer/transfer.h"
#include "dns/transfer/zone_problem.h"
#include "dns/transfer/zone_updater.h"
#include "dns/transfer/zone_version.h"
#include "registry/snapshot/remote_catalogs.h"

namespace pharos::agent {

// As they last were.
struct ZoneFigures {
  uint32_t serial = 0;
  uint64_t records = 0, changes_kept = 0;
  dns::Notifier::Counts notify;
  dns::ZoneUpdater::Counts update;
  uint64_t update_backlog = 0, update_refused = 0;
  std::vector<dns::ZoneProblem> problems;
};

dns::ZoneProblem NoZone(const std::string& why);

// All calls on the main thread, unless it says otherwise.
class ZonePublisher {
 public:
  // What is borrowed outlives the publisher.
  struct Sources {
    cluster::CatalogAccess& catalog;
    const Published<registry::RemoteCatalogs>& remote;
    const Clock& clock;
    std::vector<SocketAddress> listening;  // Where DNS is answered, which secondaries know us by.
    // Any thread: whether queries see the whole catalog. While they do not, there is no zone.
    std::function<bool()> sees_everything;
    const VisibleCatalog* visible = nullptr;  // For the tokens of prepared queries; null: no ACLs.
  };

  ZonePublisher(Sources sources, const std::string& data_dir);
  ~ZonePublisher();
  ZonePublisher(const ZonePublisher&) = delete;
  ZonePublisher& operator=(const ZonePublisher&) = delete;

  // What is made from now on, and for whom; says so in `answers`, too. There is no thread while it
  // is for nobody.
  void Set(const ZoneConfig& config, dns::AnswerConfig& answers);

  // From any thread.
  ZoneFigures figures() const;
  const dns::ZoneStore& store() const { return *shared_->store; }

 private:
  class OnLoop;
  // Everything of the publisher that the thread `zone` uses. The thread's owner holds a reference
  // and has none to the publisher, so this outlives the thread in any order of destruction.
  struct Shared {
    Shared(Sources given, const std::string& data_dir)
        : sources(std::move(given)), settings(data_dir) {}
    void SetFigures(ZoneFigures next);

    const Sources sources;
    const std::shared_ptr<dns::ZoneStore> store = std::make_shared<dns::ZoneStore>();
    ZoneSettings settings;  // Of the thread `zone`.
    Mutex mutex;
    ZoneFigures figures ABSL_GUARDED_BY(mutex);
  };

  const std::shared_ptr<Shared> shared_;
  std::unique_ptr<OnLoop> on_loop_;
};

}  // namespace pharos::agent
