// Time limits that mean the same on servers and client agents, so that an outage looks alike on
// all.
#pragma once

#include "absl/time/time.h"

namespace pharos::cluster {

// After this long without a leader, the catalog is stale.
inline constexpr absl::Duration kStaleAfter = absl::Seconds(5);
// Finding a server takes less. For this long after the start, missed changes may be about to
// arrive.
inline constexpr absl::Duration kFindServer = absl::Seconds(3);
// After this long without anyone to commit them, changes of an agent's own node take effect
// locally.
inline constexpr absl::Duration kOwnChangesAfter = absl::Seconds(1);

}  // namespace pharos::cluster
