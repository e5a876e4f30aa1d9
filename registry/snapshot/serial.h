// The serial number of a zone that is made of the catalog (RFC 1982).
#pragma once

#include <cstdint>

#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

// Grows with every change, and by nothing else: the same on every server that has the same records,
// over restarts and other leaders too; restorations see to it
// (cluster/raft/state/restored_image.h). Its lower 32 bits are what the SOA record says.
uint64_t SerialOf(const Snapshot& snapshot);
// The same as if the catalog's newest change had been at that time.
uint64_t SerialOf(const Snapshot& snapshot, int64_t changed_unix_s);
// The same of a catalog whose newest change was then, and at that index.
uint64_t SerialAt(int64_t changed_unix_s, uint64_t index);

}  // namespace pharos::registry
