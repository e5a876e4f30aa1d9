#include "registry/snapshot/serial.h"

#include <algorithm>

namespace pharos::registry {

uint64_t SerialOf(const Snapshot& snapshot) {
  return SerialOf(snapshot, snapshot.changed_unix_s());
}

uint64_t SerialOf(const Snapshot& snapshot, int64_t changed_unix_s) {
  return SerialAt(
      changed_unix_s,
      std::max({snapshot.nodes_index(), snapshot.services_index(), snapshot.checks_index(),
                snapshot.queries_index(), snapshot.entries_index(), snapshot.extinction_index()}));
}

// Times alone do not tell two changes of one second apart, and indexes alone begin anew in a
// cluster that was set up again. Both only grow, and one of them does with every change.
uint64_t SerialAt(int64_t changed_unix_s, uint64_t index) {
  return static_cast<uint64_t>(std::max<int64_t>(changed_unix_s, 0)) + index;
}

}  // namespace pharos::registry
