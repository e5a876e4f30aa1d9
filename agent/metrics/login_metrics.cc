#include "agent/metrics/login_metrics.h"

#include <utility>

namespace pharos::agent {

void CollectLogins(const acl::LoginCounters& counters, const cluster::CatalogAccess& catalog,
                   Families& families) {
  const std::pair<const char*, uint64_t> results[] = {
      {"ok", counters.succeeded}, {"refused", counters.refused}, {"error", counters.failed}};
  for (const auto& [result, count] : results) {
    families.Counter("pharos_acl_logins_total", "Logins that this server handled, by result.",
                     count, {{"result", result}});
  }
  families.Counter("pharos_acl_key_fetches_total", "Times the keys of an auth method were fetched.",
                   counters.key_fetches);
  families.Gauge("pharos_acl_login_queue_bytes",
                 "Bytes in logins that wait for an identity provider.", counters.queued_bytes);
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  families.Gauge("pharos_acl_tokens", "ACL tokens in this datacenter.",
                 snapshot->acl().token_count());
}

}  // namespace pharos::agent
