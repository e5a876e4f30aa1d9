// How much space the file system of a directory has.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace pharos {

// Both are nullopt if it cannot be examined, or reports no size.
std::optional<uint64_t> TotalDiskBytes(const std::string& directory);
// What this process may still use.
std::optional<uint64_t> FreeDiskBytes(const std::string& directory);

}  // namespace pharos
