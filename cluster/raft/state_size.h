// An estimate of the memory that the replicated state takes, and of what a write would add to it.
// Tombstones are left out, so that a delete always makes room; they have a limit of their own.
#pragma once

#include <cstdint>

#include "kv/store.h"
#include "proto/catalog.pb.h"
#include "proto/kv.pb.h"
#include "registry/snapshot.h"

namespace pharos::cluster {

// In constant time.
uint64_t KeyStoreBytes(const kv::Store& keys);

// On the thread that writes the state. It keeps the last catalog that it was given, so that an
// update costs only as much as has changed.
class CatalogSize {
 public:
  uint64_t Update(const registry::Snapshot& catalog);

 private:
  registry::Snapshot catalog_;
  uint64_t record_bytes_ = 0;
};

// Deletes, health changes, maintenance, locks on existing keys, and updates of existing nodes, ACL
// records, queries and gateways count as 0: they must go on in a full store, and each can add only
// a limited amount to a record.
uint64_t GrowthBytes(const catalog::v1::Command& command, const registry::Snapshot& catalog);
uint64_t GrowthBytes(const kv::v1::Request& request, const registry::Snapshot& catalog,
                     const kv::Store& keys);

// Removes the services and checks that count as growth from the registrations of a batch, and the
// checks of services that would then be missing.
void DropGrowth(catalog::v1::Batch& batch, const registry::NodeEntry& node);

}  // namespace pharos::cluster
