#include "base/usable_memory.h"

#include <pthread.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "base/cgroup.h"

namespace pharos {
namespace {

// glibc reserves this much address space for each thread that allocates, up to eight times per
// core.
constexpr uint64_t kMallocArenaBytes = uint64_t{64} << 20;
constexpr uint64_t kMallocArenasPerCore = 8;

uint64_t SystemValue(int name) { return static_cast<uint64_t>(std::max(sysconf(name), 0L)); }

uint64_t CountOwnThreads(const std::string& root) {
  std::ifstream status(root + "/proc/self/status");
  uint64_t threads = 0;
  for (std::string word; status >> word;) {
    if (word == "Threads:" && status >> threads) break;
  }
  return threads;
}

uint64_t ThreadStackBytes() {
  pthread_attr_t attributes;
  size_t bytes = 0;
  if (pthread_getattr_default_np(&attributes) != 0) return 0;
  pthread_attr_getstacksize(&attributes, &bytes);
  pthread_attr_destroy(&attributes);
  return bytes;
}

uint64_t LeftOfLimit(int resource, uint64_t reserved_bytes) {
  rlimit limit{};
  if (getrlimit(resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return UINT64_MAX;
  // The reservations are an estimate, so they never count for more than half.
  return limit.rlim_cur - std::min<uint64_t>(reserved_bytes, limit.rlim_cur / 2);
}

}  // namespace

uint64_t UsableMemoryBytes(const std::string& root) {
  const uint64_t machine = SystemValue(_SC_PHYS_PAGES) * SystemValue(_SC_PAGESIZE);
  uint64_t lowest = machine == 0 ? UINT64_MAX : machine;
  for (const std::string& group : CgroupFolders("memory", root)) {
    // Without a limit, v2 has `max` and v1 a huge number.
    for (const char* name : {"/memory.max", "/memory.limit_in_bytes"}) {
      if (uint64_t bytes = 0; std::ifstream(group + name) >> bytes)
        lowest = std::min(lowest, bytes);
    }
  }
  const uint64_t threads = CountOwnThreads(root);
  const uint64_t stacks = threads * ThreadStackBytes();
  const uint64_t arenas =
      std::min(threads, kMallocArenasPerCore * SystemValue(_SC_NPROCESSORS_ONLN));
  return std::min({lowest, LeftOfLimit(RLIMIT_DATA, stacks),
                   LeftOfLimit(RLIMIT_AS, stacks + arenas * kMallocArenaBytes)});
}

}  // namespace pharos
