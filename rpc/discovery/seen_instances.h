// What views remember of the instances that they last sent. Each distinct record is stored once, so
// a view needs four bytes for an instance, and the table is no larger than what is watched.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/node_hash_map.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::rpc {

// Everything that Instance shows is in its node, its service and its health.
struct SeenInstance {
  std::string node, id;
  uint64_t node_index = 0, service_index = 0;
  registry::Health health = registry::Health::kPassing;
  // 0 unless its name is steered, or it was changed at the catalog's latest index. A cut-off agent
  // makes all its local changes at that index.
  uint64_t hash = 0;

  friend bool operator==(const SeenInstance&, const SeenInstance&) = default;
  template <typename Hash>
  friend Hash AbslHashValue(Hash state, const SeenInstance& seen) {
    return Hash::combine(std::move(state), seen.node, seen.id, seen.service_index);
  }
};

// One thread.
class SeenInstances {
 public:
  using Id = uint32_t;

  // The record stays until each Add has had its Release.
  Id Add(SeenInstance seen);
  void Release(Id id);
  const SeenInstance& operator[](Id id) const { return by_id_[id]->first; }
  size_t size() const { return records_.size(); }

 private:
  struct Uses {
    Id id = 0;
    uint32_t count = 0;
  };

  absl::node_hash_map<SeenInstance, Uses> records_;
  std::vector<std::pair<const SeenInstance, Uses>*> by_id_;
  std::vector<Id> free_ids_;
};

}  // namespace pharos::rpc
