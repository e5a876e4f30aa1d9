// Keeps the kernel cache true: makes the entry for a query from the reply that the fast path gives,
// and outdates entries when their source changes. One thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/subscription.h"
#include "base/threads/published.h"
#include "dns/answer_sources.h"
#include "dns/fast_path.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/kernel_cache/entry.h"
#include "dns/kernel_cache/table.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::dns {

// What service names are answered from. Borrowed.
struct KernelCatalog {
  const Published<registry::Snapshot>* catalog;
  const registry::SharedFreshness* freshness;
  bool is_whole;  // False on an on-demand agent, which must see which parts are in use.
};

class KernelFiller {
 public:
  // Borrows the first three.
  KernelFiller(KernelTable& table, CacheReader& cache, const Clock& clock,
               const KernelCatalog& catalog, const AnswerConfig& config);

  // Both outdate all entries.
  void SetCatalog(const KernelCatalog& catalog);
  void SetConfig(const AnswerConfig& config);

  // `now_ns` is monotonic. Null for an external name that is not in the answer cache.
  std::optional<KernelEntry> MakeEntry(Octets query, uint64_t now_ns);
  // An entry that leaves such a name to the socket for a moment.
  KernelEntry MakeWaitingEntry(uint64_t now_ns) const;
  // Counts an answer from the kernel towards the popularity of its external name.
  void NoteHit(Octets query);

 private:
  void OutdateChanges(const registry::Snapshot& before, const registry::Snapshot& next);
  KernelEntry MakeForService(const ReadQuery& read, const AnswerContext& context);
  std::optional<KernelEntry> MakeForExternal(const ReadQuery& read, const AnswerContext& context,
                                             uint64_t now_ns);
  std::vector<uint8_t> AnswerService(const ReadQuery& read, const AnswerContext& context);

  KernelTable& table_;
  CacheReader& cache_;
  bool has_whole_catalog_ = false;
  AnswerSources sources_;
  FastPath fast_path_;
  std::vector<uint8_t> reply_;
  Subscription replacing_, freshness_changes_, removals_;
};

}  // namespace pharos::dns
