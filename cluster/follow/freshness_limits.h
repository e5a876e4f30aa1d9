// Time limits that mean the same on servers and client agents, so that an outage looks alike on
// all.
#pragma once

#include <cstdint>

namespace pharos::cluster {

// After this long without a leader, the catalog is stale.
inline constexpr uint64_t kStaleAfterMs = 5'000;
// Finding a server takes less. For this long after the start, missed changes may be about to
// arrive.
inline constexpr uint64_t kFindServerMs = 3'000;
// After this long without anyone to commit them, changes of an agent's own node take effect
// locally.
inline constexpr uint64_t kOwnChangesAfterMs = 1'000;

}  // namespace pharos::cluster
