#include "agent/startup_wait.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>

#include "absl/time/clock.h"
#include "base/lifecycle/stop_deadline.h"
#include "base/log/log.h"
#include "base/times.h"

namespace pharos::agent {
namespace {

// The manual promises 2 s and 1.5 s; the rest is a margin.
constexpr absl::Duration kStartupWaitMax = absl::Milliseconds(1900);
constexpr absl::Duration kQueryHeldMax = absl::Milliseconds(1400);
// An agent outside its gossip pool would wait for its registration in vain.
constexpr absl::Duration kRegistrationWaitMax = absl::Milliseconds(500);
constexpr absl::Duration kStartupPollMin = absl::Microseconds(200);
constexpr absl::Duration kStartupPollMax = absl::Milliseconds(10);

bool HasCurrentCatalog(const cluster::CatalogAccess& catalog, const acl::AccessControl& access) {
  if (!catalog.has_leader() || catalog.freshness().load() != registry::Freshness::kFresh)
    return false;
  return !access.enabled() ||
         access.HasAllTokens(Published<registry::Snapshot>::ReadGuard(catalog.published())->acl());
}

// Returns whether the condition holds. Meanwhile, answers the queries that have waited too long.
bool PollAtStartup(DnsListener& dns, MonotonicTime deadline, const std::function<bool()>& is_done) {
  for (absl::Duration pause = kStartupPollMin; !is_done();
       pause = std::min(2 * pause, kStartupPollMax)) {
    const MonotonicTime now = MonotonicTime::Now();
    if (now >= deadline || IsStopSignalPending()) return false;
    dns.AnswerHeldQueries(now - kQueryHeldMax);
    absl::SleepFor(pause);
  }
  return true;
}

}  // namespace

void WaitForCurrentCatalog(LocalAgent& local, const acl::AccessControl& access,
                           VisibleCatalog* visible, DnsListener& dns) {
  const MonotonicTime deadline = MonotonicTime::Now() + kStartupWaitMax;
  if (PollAtStartup(dns, deadline, [&] { return HasCurrentCatalog(local.catalog(), access); })) {
    struct Progress {
      std::atomic<bool> is_registered = false, is_visible = false;
    };
    const auto progress = std::make_shared<Progress>();
    local.WhenFirstSynced([progress] { progress->is_registered = true; });
    PollAtStartup(dns, std::min(deadline, MonotonicTime::Now() + kRegistrationWaitMax),
                  [&] { return progress->is_registered.load(); });
    if (visible != nullptr) {
      visible->LookAgain([progress] { progress->is_visible = true; });
      PollAtStartup(dns, deadline, [&] { return progress->is_visible.load(); });
    }
  } else {
    PHAROS_LOG(kInfo, "agent", "Starting without a current catalog");
  }
  dns.StopHoldingQueries();
}

}  // namespace pharos::agent
