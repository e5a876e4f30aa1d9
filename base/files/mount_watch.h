// Notices that the disk of a directory was unmounted, for a repair for example. What is written to
// the bare mount point then is hidden once the disk is back. Thread-safe.
#pragma once

#include <string>

#include "absl/status/status.h"

namespace pharos {

// Notes where the file system of `directory` is mounted now. The directory need not exist yet.
void RememberMountOf(const std::string& directory);
// Unavailable if `path` begins with such a directory, and nothing is mounted there any more.
absl::Status CheckStillMounted(const std::string& path);

}  // namespace pharos
