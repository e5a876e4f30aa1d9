// The entries that a server's log still holds from before its snapshot. The server does not apply
// them, but a client agent that was slightly behind when the server stopped needs them to resume
// without the whole catalog.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/octets.h"

namespace pharos::cluster {

struct StoredEntry {
  uint64_t index;
  Octets bytes;
};

struct EarlierEntries {
  struct Entry {
    uint64_t index, previous_fingerprint;
    std::string for_clients;
  };

  // How much of the log is read for them.
  static constexpr size_t kBytesMax = size_t{16} << 20;

  // The newest of `stored`, back to the last restore or unreadable entry.
  static EarlierEntries From(std::span<const StoredEntry> stored);

  uint64_t floor = 0;  // `entries` are all that follow this index.
  std::vector<Entry> entries;
  uint64_t last_fingerprint = 0;
};

}  // namespace pharos::cluster
