#include "base/machine/descriptors.h"

#include <sys/resource.h>

#include <algorithm>
#include <limits>

namespace pharos {
namespace {

// An agent with two cores has nearly this many open when nobody is connected.
constexpr int64_t kOwn = 130;
constexpr int64_t kKindsOfPorts = 3;
constexpr int64_t kLeast = 4;

}  // namespace

int64_t RaiseDescriptorLimit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
  }
  return DescriptorLimit();
}

int64_t DescriptorLimit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) {
    return std::numeric_limits<int64_t>::max();
  }
  return static_cast<int64_t>(limit.rlim_cur);
}

int DescriptorsForClients(int64_t limit) {
  const int64_t share = std::max((limit - kOwn) / (kKindsOfPorts + 1), kLeast);
  return static_cast<int>(std::min<int64_t>(share, std::numeric_limits<int>::max()));
}

}  // namespace pharos
