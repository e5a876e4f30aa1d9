// Services whose address is a host name that this agent has no recursor for. Their answer is a
// CNAME alone, which dig shows as NOERROR, but which the C library, dnsmasq and CoreDNS do not
// follow. Nothing else would tell the operator why programs cannot resolve such a service.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "base/mutex.h"
#include "base/subscription.h"
#include "base/threads/work_queue.h"
#include "cluster/catalog/catalog_access.h"
#include "dns/answer/names/answer_config.h"

namespace pharos::agent {

struct UnresolvedHost {
  std::string service, host;
};

// Follows the catalog, and logs a warning when such services appear. Any thread may call it.
class UnresolvedHosts {
 public:
  // What is borrowed outlives this. `config` returns how DNS answers now.
  UnresolvedHosts(cluster::CatalogAccess& catalog,
                  std::function<std::shared_ptr<const dns::AnswerConfig>()> config);
  UnresolvedHosts(const UnresolvedHosts&) = delete;
  UnresolvedHosts& operator=(const UnresolvedHosts&) = delete;

  // Examines all services again, as the recursors may have changed.
  void ExamineAll();
  // One such service that is not critical.
  std::optional<UnresolvedHost> Example() const;

 private:
  struct Due {
    bool scheduled = false;
    bool all = false;
    std::set<std::string> services;
  };

  void OnChanges(const registry::Changes& changes);
  void Schedule() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Examine();

  cluster::CatalogAccess& catalog_;
  const std::function<std::shared_ptr<const dns::AnswerConfig>()> config_;
  // Only for `work_`.
  std::map<std::string, std::string> hosts_;  // By service; empty while all such are critical.

  mutable Mutex mutex_;
  Due due_ ABSL_GUARDED_BY(mutex_);
  std::optional<UnresolvedHost> example_ ABSL_GUARDED_BY(mutex_);
  WorkQueue work_;
  Subscription subscription_;
};

}  // namespace pharos::agent
