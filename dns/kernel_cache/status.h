// What the kernel cache reports, for metrics, `pharos doctor` and `pharos explain`.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "dns/xdp/status.h"

namespace pharos::dns {

// One element of dns_config.kernel_cache.
struct KernelCacheInterface {
  std::string name;
  uint32_t attached = 0;  // A bridge counts its ports, and a pattern its matches.
  // Why queries there are not answered in the kernel. Its reason is empty if they are.
  XdpProblem problem = {};
  // Which queries are left to the socket nevertheless, or empty. It continues "it stands aside".
  std::string exceptions = {};
};

// Counts are since the start of the agent.
struct KernelCacheStatus {
  std::vector<KernelCacheInterface> interfaces;
  uint64_t answers = 0;
  // Queries of admitted clients that went on to the socket.
  uint64_t missed = 0, uncacheable = 0, no_recursion = 0;
  uint64_t send_failed = 0;
  uint64_t lost = 0;  // Answers after which the client repeated its query.
  uint64_t reports_dropped = 0;
  uint64_t stored = 0;  // Entries.
  uint64_t bytes = 0;   // In use, outdated entries included.
  uint64_t bytes_max = 0;
};

}  // namespace pharos::dns
