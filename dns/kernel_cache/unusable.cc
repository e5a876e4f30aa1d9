// The kernel cache where it cannot run.
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/log/fault.h"
#include "dns/kernel_cache/kernel_cache.h"

namespace pharos::dns {
namespace {

class UnusableCache : public KernelCache {
 public:
  explicit UnusableCache(KernelCacheStatus status) : status_(std::move(status)) {}

  KernelCacheStatus Status() override { return status_; }
  std::string Explain(Octets /*query*/) override {
    return absl::StrCat("is not in use: ", status_.interfaces.front().problem.reason);
  }

 private:
  const KernelCacheStatus status_;
};

}  // namespace

std::unique_ptr<KernelCache> KernelCache::Unusable(const KernelCacheOptions& options,
                                                   const XdpProblem& problem) {
  ReportFault(FaultKind::kKernelCacheUnused, absl::UnavailableError(problem.reason));
  KernelCacheStatus status;
  for (const std::string& name : options.interfaces) {
    status.interfaces.push_back({.name = name, .problem = problem});
  }
  return std::make_unique<UnusableCache>(std::move(status));
}

}  // namespace pharos::dns
