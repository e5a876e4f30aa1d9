// A copy of a catalog with only some of its nodes and services, kept up to date at the cost of what
// changes. One thread owns it, and destroys the snapshots that it makes.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "registry/catalog.h"
#include "registry/snapshot/catalog_size.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

class FilteredCatalog {
 public:
  // Each must always give the same result for the same record. A service is in the copy only if its
  // node is. All prepared queries and ingress gateways are: what they find is filtered.
  // `steered_name` takes the name of a resolver or a splitter.
  struct Filter {
    std::function<bool(const Node&)> node;
    std::function<bool(const Service&)> service;
    std::function<bool(std::string_view)> steered_name;
  };

  FilteredCatalog(std::string datacenter, Filter filter);
  ~FilteredCatalog();
  FilteredCatalog(const FilteredCatalog&) = delete;
  FilteredCatalog& operator=(const FilteredCatalog&) = delete;

  // The estimated memory of all copies in this process. From any thread.
  static uint64_t AllBytes();

  // `before` is the last call's `after`, or an empty snapshot. Returns the first error of a change
  // that could not be copied, which would be a bug; the others are copied all the same.
  absl::Status Update(const Snapshot& before, const Snapshot& after);
  std::unique_ptr<const Snapshot> MakeSnapshot();

 private:
  // Null: the node does not exist.
  void UpdateNode(const std::string& lower_name, const NodeEntry* before, const NodeEntry* after);
  bool Shows(const Service* service) const;
  bool Shows(const NodeEntry& node, const HealthCheck* check) const;
  void UpdateQueries(const Snapshot& from);
  void UpdateEntry(const ConfigEntry* before, const ConfigEntry* after);
  void Apply(const catalog::v1::Command& command);

  const Filter filter_;
  Catalog copy_;
  CatalogSize size_;
  uint64_t bytes_ = 0;  // Its part of AllBytes.
  uint64_t index_ = 0;
  absl::Status status_;
  std::set<std::string> queries_;  // IDs of those in the copy,
  uint64_t queries_index_ = 0;     // as the whole catalog had them then.
};

}  // namespace pharos::registry
