#include "base/cores.h"

#include <sched.h>

#include <algorithm>
#include <climits>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <thread>

#include "absl/strings/match.h"

namespace pharos {
namespace {

// Without a limit, the quota is `max` in cgroup v2 and -1 in v1.
std::optional<int> ReadQuota(const std::filesystem::path& group) {
  int64_t quota = 0, period = 0;
  if (!(std::ifstream(group / "cpu.max") >> quota >> period)) {
    std::ifstream(group / "cpu.cfs_quota_us") >> quota;
    std::ifstream(group / "cpu.cfs_period_us") >> period;
  }
  if (quota <= 0 || period <= 0) return std::nullopt;
  return static_cast<int>(std::min<int64_t>((quota - 1) / period + 1, INT_MAX));
}

}  // namespace

std::optional<int> CgroupCores(const std::string& root) {
  std::optional<int> lowest;
  std::ifstream groups(root + "/proc/self/cgroup");
  std::string id, controllers, path;
  while (std::getline(groups, id, ':') && std::getline(groups, controllers, ':') &&
         std::getline(groups, path)) {
    if (!controllers.empty() && !absl::StrContains("," + controllers + ",", ",cpu,")) continue;
    // In a container, the mount's root may be the process's own group, whatever the path says.
    const std::filesystem::path mount =
        root + (controllers.empty() ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu");
    for (auto group = std::filesystem::path(path).relative_path();; group = group.parent_path()) {
      const std::optional<int> cores = ReadQuota(mount / group);
      if (cores && (!lowest || *cores < *lowest)) lowest = cores;
      if (group.empty()) break;
    }
  }
  return lowest;
}

int UsableCores() {
  cpu_set_t allowed;
  const int cores = sched_getaffinity(0, sizeof allowed, &allowed) == 0
                        ? CPU_COUNT(&allowed)
                        : static_cast<int>(std::thread::hardware_concurrency());
  return std::max(1, std::min(cores, CgroupCores().value_or(cores)));
}

}  // namespace pharos
