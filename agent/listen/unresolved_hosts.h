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

#include "base/loop.h"
#include "base/loop_mailbox.h"
#include "base/mutex.h"
#include "base/subscription.h"
#include "cluster/catalog/catalog_access.h"
#include "dns/answer/answer_config.h"

namespace pharos::agent {

struct UnresolvedHost {
  std::string service, host;
};

// Follows the catalog, and logs a warning when such services appear. Created and destroyed on
// another thread than the loop's; other calls from any thread.
class UnresolvedHosts {
 public:
  // What is borrowed outlives this. `config` returns how DNS answers now.
  UnresolvedHosts(Loop& loop, cluster::CatalogAccess& catalog,
                  std::function<std::shared_ptr<const dns::AnswerConfig>()> config);
  ~UnresolvedHosts();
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

  Loop& loop_;
  cluster::CatalogAccess& catalog_;
  const std::function<std::shared_ptr<const dns::AnswerConfig>()> config_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  // Of the loop.
  std::unique_ptr<LoopTimer> timer_;
  std::map<std::string, std::string> hosts_;  // By service; empty while all such are critical.

  mutable Mutex mutex_;
  Due due_ ABSL_GUARDED_BY(mutex_);
  std::optional<UnresolvedHost> example_ ABSL_GUARDED_BY(mutex_);
  Subscription subscription_;
};

}  // namespace pharos::agent
