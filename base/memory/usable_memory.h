// How much memory this process can use before it is killed or an allocation fails.
#pragma once

#include <cstdint>
#include <string>

namespace pharos {

// The lowest of the machine's memory, the limits of its cgroups, and what RLIMIT_DATA and RLIMIT_AS
// leave after the reservations of its threads. Reads several small files on each call. `root` is
// put before the paths of /proc and /sys.
uint64_t UsableMemoryBytes(const std::string& root = "");

// How much of that the process has not used yet, and the machine can still give.
uint64_t MemoryLeftBytes();

// What it has used, without files.
uint64_t UsedMemoryBytes();

}  // namespace pharos
