// The mounts of this process.
#pragma once

#include <string>

#include "absl/status/statusor.h"

namespace pharos {

struct MountEntry {
  std::string point = "/";
  std::string file_system;  // Empty in a chroot whose root is not a mount.
};

// The mount that holds `directory`, which need not exist yet. It may block on that file system.
absl::StatusOr<MountEntry> FindMountOf(const std::string& directory);

}  // namespace pharos
