// An estimate of the memory that the replicated state takes, and of what a write would add to it.
// The catalog's part is in registry/snapshot/catalog_size.h.
#pragma once

#include <cstdint>

#include "kv/store.h"
#include "proto/catalog.pb.h"
#include "proto/kv.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

// In constant time. The first includes the second.
uint64_t KeyStoreBytes(const kv::Store& keys);
uint64_t TombstoneBytes(const kv::Store& keys);
// What the chunk adds to KeyStoreBytes when it is loaded.
uint64_t KeyStoreBytes(const kv::v1::ImageChunk& chunk);

// Deletes, health changes, maintenance and locks on existing keys count as 0: they must go on in a
// full store. So do updates of nodes, ACL records, queries and entries that add at most this
// much. A check's output, its notes and its other texts may each grow up to this size.
inline constexpr uint64_t kFreeUpdateBytes = uint64_t{8} << 10;
uint64_t GrowthBytes(const catalog::v1::Command& command, const registry::Snapshot& catalog);
uint64_t GrowthBytes(const kv::v1::Request& request, const registry::Snapshot& catalog,
                     const kv::Store& keys);

// Cuts the output and the notes of health changes, so that they do not count as growth.
void ShortenHealthChanges(catalog::v1::Command& command, const registry::Snapshot& catalog);
void ShortenHealthChanges(kv::v1::Request& request, const registry::Snapshot& catalog);

}  // namespace pharos::cluster
