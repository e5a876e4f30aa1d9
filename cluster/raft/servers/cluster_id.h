// A cluster's ID is a UUID. A recovery gives it a new one, `UUID.TIME`, so that the servers of the
// former cluster are refused, and every agent can tell which of the two is the later one.
#pragma once

#include <string>

#include "absl/time/time.h"

namespace pharos::cluster {

// A UUID that contains the time (RFC 9562, version 7), for a new cluster or a restore.
std::string NewTimedId(absl::Time now);
// When that UUID was made, or the cluster was recovered. 0 for those made before 0.4.0.
int64_t UnixMsOfId(const std::string& id);
// Infinite for those.
absl::Duration AgeOfId(const std::string& id, absl::Time now);

// Later than `id`, even if the clock is behind.
std::string RecoveredClusterId(const std::string& id, absl::Time now);
// Whether `later` comes from a recovery of the same cluster that is newer than `earlier`.
bool IsLaterRecovery(const std::string& later, const std::string& earlier);

// For a server that a recovery has left out.
inline constexpr char kHowToRejoin[] =
    "To add the former server again, stop it, move data_dir/raft aside and start it";
// Why two servers with different IDs cannot work together, and what to do.
std::string DescribeMismatch(const std::string& ours, const std::string& theirs);

}  // namespace pharos::cluster
