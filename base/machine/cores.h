// How many cores this process can keep busy.
#pragma once

#include <optional>
#include <string>

namespace pharos {

// The cores of its CPU affinity, or fewer if a cgroup limits its CPU time. At least 1.
int UsableCores();

// The lowest CPU quota of the process's cgroups and their ancestors, in cores, rounded up. `root`
// is put before the paths of /proc and /sys.
std::optional<int> CgroupCores(const std::string& root = "");

}  // namespace pharos
