// The kernel cache of a build with `-Dxdp=false`.
#include "dns/kernel_cache/kernel_cache.h"

namespace pharos::dns {

// NOLINTNEXTLINE(performance-unnecessary-value-param): the other definition keeps the sources.
std::unique_ptr<KernelCache> KernelCache::Start(const KernelCacheOptions& options, Sources) {
  return Unusable(
      options, {"this program was built without BPF", "pharos version  # then install a release"});
}

}  // namespace pharos::dns
