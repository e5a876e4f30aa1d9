#include "agent/metrics/key_metrics.h"

#include <algorithm>

#include "cluster/catalog/key_access.h"
#include "kv/import_faults.h"

namespace pharos::agent {

void CollectKeys(const cluster::CatalogAccess& catalog, Families& families) {
  constexpr size_t kPrefixesShown = 5;
  cluster::KeyAccess* const keys = catalog.keys();
  if (keys == nullptr) return;
  const Published<kv::Store>::ReadGuard store(keys->published());
  if (store->is_loading) return;
  const struct {
    const char* kind;
    size_t count, bytes;
  } sizes[] = {{"key", store->keys.size(), store->keys.bytes()},
               {"tombstone", store->tombstones.size() + store->tree_tombstones.size(),
                store->tombstones.bytes() + store->tree_tombstones.bytes()},
               {"session", store->sessions.size(), store->session_bytes},
               {"lock", store->locks.size(), store->locks.bytes()}};
  for (const auto& [kind, count, bytes] : sizes) {
    families.Gauge("pharos_kv_objects", "Keys, tombstones, sessions and locks, by kind.", count,
                   {{"kind", kind}});
    families.Gauge("pharos_kv_bytes", "Bytes in their names and values, by kind.", bytes,
                   {{"kind", kind}});
  }
  constexpr char kPrefixKeys[] = "pharos_kv_prefix_keys";
  constexpr char kPrefixHelp[] = "Keys in the largest top-level folders.";
  families.Declare(kPrefixKeys, "pharos.kv.prefix.keys", kPrefixHelp,
                   prometheus::MetricType::Gauge);
  for (const kv::PrefixSize& largest : kv::LargestPrefixes(*store, kPrefixesShown)) {
    // A key outside any folder is not named.
    if (!largest.prefix.ends_with('/')) continue;
    families.Gauge(kPrefixKeys, kPrefixHelp, largest.keys, {{"prefix", largest.prefix}});
  }
  families.Gauge("pharos_kv_blocking_queries", "Blocking reads of keys and sessions in progress.",
                 keys->waiting());
  families.Counter("pharos_kv_expired_sessions_total",
                   "Sessions that this server ended because their TTL ran out.",
                   catalog.counters().expired_sessions);
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
  const std::vector<kv::ImportFault> faults = kv::FindImportFaults(*store, *snapshot);
  for (const std::string_view name :
       {kv::kImportStale, kv::kReverseImportStale, kv::kImportStopped}) {
    const bool is_found = std::ranges::any_of(faults, [name](const kv::ImportFault& fault) {
      return name == (fault.name == kv::kImportUnmonitored ? kv::kImportStale : fault.name);
    });
    families.Gauge("pharos_import_faults",
                   "1 while `pharos doctor` has this finding about an import.", is_found ? 1 : 0,
                   {{"fault", std::string(name)}});
  }
}

}  // namespace pharos::agent
