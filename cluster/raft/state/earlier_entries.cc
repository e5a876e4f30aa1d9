#include "cluster/raft/state/earlier_entries.h"

#include "cluster/raft/state/state_machine.h"

namespace pharos::cluster {

EarlierEntries EarlierEntries::From(std::span<const StoredEntry> stored) {
  EarlierEntries earlier;
  for (const StoredEntry& each : stored) {
    const absl::StatusOr<log::v1::Entry> entry = DecodeEntry(each.bytes);
    if (entry.ok() && !entry->requests().empty()) continue;  // See key_effect_index.
    // The first entry only provides the fingerprint that the second is checked by.
    if (earlier.floor == 0 || !entry.ok() || entry->has_restore()) {
      earlier.floor = each.index;
      earlier.entries.clear();
    } else {
      earlier.entries.push_back({each.index, earlier.last_fingerprint,
                                 WithoutSecrets(*entry).value_or(std::string(AsText(each.bytes)))});
    }
    earlier.last_fingerprint = entry.ok() ? FingerprintOf(each.index, *entry) : 0;
  }
  return earlier;
}

}  // namespace pharos::cluster
