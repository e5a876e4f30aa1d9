// What `pharos import` leaves in a cluster's keys and sessions to show that it is working, and what
// a server concludes from that. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pharos::registry {
class Snapshot;
}

namespace pharos::kv {

struct Store;

// A key with one of these prefixes says that an import has copied agents' nodes into this cluster,
// or out of it. While it keeps them up to date, it renews a session that has the key's name.
inline constexpr char kImportsAgentsKey[] = "_pharos-import/agents/from-";
inline constexpr char kExportsAgentsKey[] = "_pharos-import/agents/to-";
// The flags of such a key if its import keeps no session: it ran once, or lacks the permission.
inline constexpr uint64_t kWithoutSession = 1;
// Below it, SOURCE/KIND says why an import has stopped for that kind of data.
inline constexpr char kImportStopsFolder[] = "_pharos-import/stopped/";
// The flags of such a key if its import copies agents' nodes. It then counts only while any are
// left.
inline constexpr uint64_t kStopEndsWithCopies = 1;

// The names of faults, for monitoring.
inline constexpr char kImportStale[] = "import-stale";
inline constexpr char kImportUnmonitored[] = "import-unmonitored";
inline constexpr char kReverseImportStale[] = "reverse-import-stale";
inline constexpr char kImportStopped[] = "import-stopped";

struct ImportFault {
  std::string_view name;
  std::string text;  // Anyone may read it, so it names no key, node or address.
};

// At most one of each name. It looks at all sessions and nodes only if an import has left such
// keys.
std::vector<ImportFault> FindImportFaults(const Store& store, const registry::Snapshot& catalog);

}  // namespace pharos::kv
