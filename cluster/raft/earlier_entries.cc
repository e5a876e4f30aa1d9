#include "cluster/raft/earlier_entries.h"

#include "cluster/raft/state_machine.h"

namespace pharos::cluster {
namespace {

constexpr size_t kEarlierBytesMax = size_t{16} << 20;

}  // namespace

EarlierEntries EarlierEntries::From(std::span<const StoredEntry> stored) {
  size_t first = stored.size();
  for (size_t bytes = 0; first > 0 && bytes < kEarlierBytesMax;)
    bytes += stored[--first].bytes.size();
  EarlierEntries earlier;
  for (const StoredEntry& each : stored.subspan(first)) {
    bool repaired = false;
    const absl::StatusOr<log::v1::Entry> entry = DecodeEntry(each.bytes, &repaired);
    if (entry.ok() && !entry->requests().empty()) continue;  // See key_effect_index.
    // The first entry only provides the fingerprint that the second is checked by.
    if (earlier.floor == 0 || !entry.ok() || repaired || entry->has_restore()) {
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
