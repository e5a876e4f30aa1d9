// Subsets of a service for which the snapshot has no records: what a prepared query or a
// resolver selects, and what a token may read. They are made on the thread that answers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "base/counter.h"
#include "registry/records/service_entry.h"

namespace pharos::dns {

// Borrows the instances.
struct ChosenInstances {
  explicit ChosenInstances(std::vector<const registry::Instance*> chosen);
  explicit ChosenInstances(registry::RecordSet trees) : records(std::move(trees)) {}

  // An estimate of the memory that it owns.
  size_t bytes() const;

  std::vector<const registry::Instance*> instances;  // Empty if the records are trees.
  registry::RecordSet records;
};

using InstanceFilter = absl::FunctionRef<bool(const registry::Instance&)>;

// O(n log n) in the size of the service.
std::shared_ptr<const ChosenInstances> FilterService(const registry::ServiceEntry& service,
                                                     InstanceFilter filter);

// Subsets of services, for one thread. When a large service changes, its subsets follow the changed
// instances (ServiceEntry::steps) and are not filtered again.
class SubsetCache {
 public:
  static constexpr size_t kBytesMax = size_t{32} << 20;

  // The size is added to `bytes`, which is borrowed. The cache is emptied when a subset would take
  // it beyond `bytes_max`; that subset is always kept.
  explicit SubsetCache(Counter& bytes, size_t bytes_max = kBytesMax)
      : bytes_(bytes), bytes_max_(bytes_max) {}

  // As FilterService. `key` identifies the service and the filter.
  std::shared_ptr<const ChosenInstances> Find(const std::string& key,
                                              const registry::ServiceEntry& service,
                                              InstanceFilter filter);

 private:
  // `chosen` points to freed instances unless the service has this identity or steps from it.
  struct Entry {
    std::shared_ptr<const ChosenInstances> chosen;
    uint64_t service_identity = 0;
    bool is_of_large = false;
    size_t bytes = 0;
  };
  void SetSize(size_t size);

  Counter& bytes_;
  const size_t bytes_max_;
  size_t size_ = 0;
  absl::flat_hash_map<std::string, Entry> entries_;
};

}  // namespace pharos::dns
