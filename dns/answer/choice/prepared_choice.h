// Which instances the name of a prepared query stands for, and a cache of that: filling in a
// template and filtering a service cost far more than writing the answer.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "acl/authorizer.h"
#include "base/counter.h"
#include "dns/answer/choice/chosen_instances.h"
#include "dns/answer/choice/near_order.h"
#include "registry/snapshot/prepared_query.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::dns {

// A query of exactly that name has priority over the form of RFC 2782, and that over templates,
// which might match any name.
absl::StatusOr<registry::ResolvedQuery> ResolveQueryName(const registry::Snapshot& queries,
                                                         std::string_view name);

// Borrows from the snapshots that it was made of.
struct PreparedChoice {
  registry::ResolvedQuery resolved;
  const registry::ServiceEntry* service = nullptr;  // Null: it has no instances.
  // Null if the query filters by health alone, so that the service's own records serve, and if the
  // service is large (see ChooseInLargeService).
  std::shared_ptr<const ChosenInstances> chosen;
};

// Looks the query up in `queries` and its instances in `catalog`. nullopt: no such query.
std::optional<PreparedChoice> ChooseByQuery(const registry::Snapshot& queries,
                                            const registry::Snapshot& catalog,
                                            std::string_view name);

struct LargeChoice {
  const registry::RecordSet* records = nullptr;  // Null: no instance matches.
  registry::Include include = registry::Include::kAll;
  std::shared_ptr<const ChosenInstances> owner = nullptr;  // Of `records`, unless the service is.
};
// The instances of choice.service, which is large, that match the query called `name` and that
// `viewer` may read. `viewer` and `cache` may be null.
LargeChoice ChooseInLargeService(const registry::Snapshot& catalog, const PreparedChoice& choice,
                                 std::string_view name, const acl::Authorizer* viewer,
                                 SubsetCache* cache);

// For one thread, and for published snapshots only. A choice is made again when its query or its
// service has changed.
class PreparedChoiceCache {
 public:
  static constexpr size_t kBytesMax = size_t{4} << 20;

  // `bytes` is borrowed and shows the size. The cache is emptied when a new choice would take it
  // beyond `bytes_max`; that choice is always kept.
  explicit PreparedChoiceCache(Counter& bytes, size_t bytes_max = kBytesMax)
      : bytes_(bytes), bytes_max_(bytes_max), subsets_(bytes), near_orders_(bytes) {}

  // As ChooseByQuery(snapshot, snapshot, name). Valid until the next call; null: no such query.
  const PreparedChoice* Find(const registry::Snapshot& snapshot, std::string_view name);

  // Each has a limit of its own.
  SubsetCache& subsets() { return subsets_; }
  NearOrderCache& near_orders() { return near_orders_; }

 private:
  // `choice` may point to freed memory unless the identities match.
  struct Entry {
    PreparedChoice choice;
    uint64_t snapshot_identity = 0, query_identity = 0, service_identity = 0;
    size_t bytes = 0;
  };

  void SetSize(size_t size) { bytes_.Set(bytes_.value() - std::exchange(size_, size) + size); }
  // Removes the entry from the cache, if there is one.
  std::optional<Entry> Take(absl::string_view name);
  const PreparedChoice* Refresh(const registry::Snapshot& snapshot, absl::string_view name);

  Counter& bytes_;
  const size_t bytes_max_;
  size_t size_ = 0;  // Of entries_.
  SubsetCache subsets_;
  NearOrderCache near_orders_;
  absl::flat_hash_map<std::string, Entry> entries_;
  // Of a service that does not exist. Not cached, as a template matches any number of such names.
  std::optional<PreparedChoice> without_service_;
};

}  // namespace pharos::dns
