// Finds nodes by their ID and by their metadata. Copies share structure
// (base/containers/persistent_list.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/containers/persistent_list.h"
#include "registry/records/types.h"

namespace pharos::registry {

// Borrows the nodes. Changed and copied on the writer's thread; read on any.
class NodeIndex {
 public:
  struct Entry {
    uint64_t hash;  // Of the node's ID, or of one pair of its metadata.
    const Node* node;
  };
  // In no order. It may have a few other nodes too, so the caller still compares.
  struct Candidates {
    PersistentList<Entry>::Range entries;
    size_t size = 0;
  };

  Candidates WithMeta(std::string_view key, std::string_view value) const;
  // Null if there is none. Of several with that ID, the first by name.
  const Node* FindId(std::string_view lower_id) const;
  // Null: the node is not there.
  void Replace(const Node* before, const Node* after);

 private:
  Candidates WithHash(uint64_t hash) const;
  void Set(Entry entry, bool is_there);

  PersistentList<Entry> entries_;  // By hash, then by pointer.
};

}  // namespace pharos::registry
