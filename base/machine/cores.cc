#include "base/machine/cores.h"

#include <sched.h>

#include <algorithm>
#include <climits>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <thread>

#include "base/machine/cgroup.h"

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
  for (const std::string& group : CgroupFolders("cpu", root)) {
    const std::optional<int> cores = ReadQuota(group);
    if (cores && (!lowest || *cores < *lowest)) lowest = cores;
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
