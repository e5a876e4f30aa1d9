// When a catalog on disk was last known to be current, stored as the modification time of a file.
// It lets `dns_config.max_stale` count across restarts. Any thread may call these.
#pragma once

#include <optional>
#include <string>

#include "absl/time/time.h"

namespace pharos::cluster {

// nullopt if there is no such file.
std::optional<absl::Time> ReadStamp(const std::string& path);

// A failure is only logged: the catalog then counts as older than it is.
void WriteStamp(const std::string& path, absl::Time time);

}  // namespace pharos::cluster
