// A checksum of the catalog, ACLs, keys and sessions, by which servers notice that they differ.
//
// It is a sum over all records, so it does not depend on their order, and an update costs only as
// much as has changed. It covers all fields of each record, and its modify index.
// It must be the same whether a record came from the log or from a snapshot.
#pragma once

#include <cstdint>

#include "kv/store.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

// Servers compare only checksums of one version. Raise it with any change to what is summed.
inline constexpr uint32_t kChecksumVersion = 2;

// On the thread that writes the state. It keeps the last state that it was given.
class StateChecksum {
 public:
  uint64_t Update(const registry::Snapshot& catalog, const kv::Store& keys);

 private:
  registry::Snapshot catalog_;
  kv::Store keys_;
  uint64_t sum_ = 0;
};

}  // namespace pharos::cluster
