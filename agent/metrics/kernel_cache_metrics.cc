#include "agent/metrics/kernel_cache_metrics.h"

#include <utility>

namespace pharos::agent {

void CollectKernelCache(const dns::KernelCacheStatus& status, Families& families) {
  for (const dns::KernelCacheInterface& interface : status.interfaces) {
    families.Gauge("pharos_dns_kernel_cache_in_use",
                   "1 if the kernel cache answers on this configured interface.",
                   interface.problem.reason.empty() ? 1 : 0, {{"interface", interface.name}});
  }
  families.Counter("pharos_dns_kernel_cache_hits_total", "Queries answered in the kernel.",
                   status.answers);
  for (const auto& [reason, count] : {std::pair{"miss", status.missed},
                                      {"uncacheable", status.uncacheable},
                                      {"no_recursion", status.no_recursion}}) {
    families.Counter("pharos_dns_kernel_cache_passed_total",
                     "Queries that the kernel cache looked up and left to the agent, by reason.",
                     count, {{"reason", reason}});
  }
  families.Counter("pharos_dns_kernel_cache_send_failed_total",
                   "Responses that the kernel could not build or send.", status.send_failed);
  families.Counter("pharos_dns_kernel_cache_lost_total",
                   "Responses of the kernel after which the client repeated its query.",
                   status.lost);
  families.Counter("pharos_dns_kernel_cache_reports_dropped_total",
                   "Reports of misses and hits that did not fit into their queue.",
                   status.reports_dropped);
  families.Counter("pharos_dns_kernel_cache_stored_total", "Responses stored in the kernel cache.",
                   status.stored);
  families.Gauge("pharos_dns_kernel_cache_bytes", "Bytes of entries, outdated ones included.",
                 status.bytes);
  families.Gauge("pharos_dns_kernel_cache_bytes_max", "The most bytes that entries can take.",
                 status.bytes_max);
}

}  // namespace pharos::agent
