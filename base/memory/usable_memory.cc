#include "base/memory/usable_memory.h"

#include <pthread.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "base/machine/cgroup.h"
#include "base/machine/proc_file.h"

namespace pharos {
namespace {

// glibc reserves this much address space for each thread that allocates, up to eight times per
// core.
constexpr uint64_t kMallocArenaBytes = uint64_t{64} << 20;
constexpr uint64_t kMallocArenasPerCore = 8;

uint64_t SystemValue(int name) { return static_cast<uint64_t>(std::max(sysconf(name), 0L)); }

uint64_t ThreadStackBytes() {
  pthread_attr_t attributes;
  size_t bytes = 0;
  if (pthread_getattr_default_np(&attributes) != 0) return 0;
  pthread_attr_getstacksize(&attributes, &bytes);
  pthread_attr_destroy(&attributes);
  return bytes;
}

uint64_t LeftOfLimit(int resource, uint64_t stack_bytes, uint64_t arena_bytes) {
  rlimit limit{};
  if (getrlimit(resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return UINT64_MAX;
  // The arenas are an estimate, so they never bring the reservations above half.
  const uint64_t reserved_bytes =
      std::max(stack_bytes, std::min<uint64_t>(stack_bytes + arena_bytes, limit.rlim_cur / 2));
  return limit.rlim_cur - std::min<uint64_t>(reserved_bytes, limit.rlim_cur);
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
  const uint64_t threads = LeadingNumber(ReadKeyedLines(root + "/proc/self/status"), "Threads");
  const uint64_t stacks = threads * ThreadStackBytes();
  const uint64_t arenas =
      std::min(threads, kMallocArenasPerCore * SystemValue(_SC_NPROCESSORS_ONLN));
  return std::min({lowest, LeftOfLimit(RLIMIT_DATA, stacks, 0),
                   LeftOfLimit(RLIMIT_AS, stacks, arenas * kMallocArenaBytes)});
}

uint64_t UsedMemoryBytes() {
  return LeadingNumber(ReadKeyedLines("/proc/self/status"), "RssAnon") << 10;
}

uint64_t MemoryLeftBytes() {
  const KeyedLines status = ReadKeyedLines("/proc/self/status");
  const auto less_used = [&status](uint64_t limit, const char* name) {
    return limit - std::min(limit, LeadingNumber(status, name) << 10);
  };
  const uint64_t available = LeadingNumber(ReadKeyedLines("/proc/meminfo"), "MemAvailable") << 10;
  return std::min({available == 0 ? UINT64_MAX : available,
                   less_used(UsableMemoryBytes(), "RssAnon"),
                   less_used(LeftOfLimit(RLIMIT_DATA, 0, 0), "VmData"),
                   less_used(LeftOfLimit(RLIMIT_AS, 0, 0), "VmSize")});
}

}  // namespace pharos
