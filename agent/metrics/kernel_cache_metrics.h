// The metrics of the kernel cache; docs/reference/metrics.md lists them.
#pragma once

#include "agent/metrics/families.h"
#include "dns/kernel_cache/status.h"

namespace pharos::agent {

void CollectKernelCache(const dns::KernelCacheStatus& status, Families& families);

}  // namespace pharos::agent
