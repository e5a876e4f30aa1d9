// Answers repeated UDP queries from BPF programs, on the CPU that the query arrives on.
// docs/decisions/0040-kernel-cache.md has the design.
#pragma once

#include <memory>
#include <string>

#include "base/clock.h"
#include "base/octets.h"
#include "dns/answer/names/answer_config.h"
#include "dns/forward/io/shared_resolver.h"
#include "dns/kernel_cache/filler.h"
#include "dns/kernel_cache/options.h"
#include "dns/kernel_cache/status.h"
#include "dns/querylog/name_sample.h"
#include "dns/transport/server.h"

namespace pharos::dns {

class BpfObject;

struct KernelCacheConfig {
  std::shared_ptr<const AnswerConfig> answers;
  // The setting that has to see every query, so that the kernel answers none; or empty.
  std::string observer;
};

// From any thread but the DNS threads and the resolver's.
class KernelCache {
 public:
  // What is borrowed outlives the cache. The server's handlers are Workers.
  struct Sources {
    Server& server;
    SharedResolver& resolver;
    const Clock& clock;
    bool counts_names = false;  // Whether the answered names are sampled.
    KernelCatalog catalog;
    KernelCacheConfig config;
  };

  // Never null. If the kernel refuses the programs, that is logged and the status says why.
  static std::unique_ptr<KernelCache> Start(const KernelCacheOptions& options, Sources sources);
  // Detaches everything.
  virtual ~KernelCache() = default;

  // When these return, no answer is made from the previous value. Call them before the workers'.
  virtual void SetCatalog(const KernelCatalog& /*catalog*/) {}
  virtual void SetConfig(const KernelCacheConfig& /*config*/) {}

  // Adds the answers since the last call to the counters of the first worker.
  virtual void UpdateWorkerCounters() {}
  // The sample of the answers since the last call.
  virtual std::vector<SampledName> TakeNames() { return {}; }
  virtual KernelCacheStatus Status() = 0;
  // Whether the kernel would answer this query, or why not. It continues "the kernel cache".
  virtual std::string Explain(Octets query) = 0;
  // For the XDP program. Null if the cache is not in use.
  virtual const BpfObject* maps() const { return nullptr; }
  // Why XDP keeps an interface's queries from the cache; an empty reason if it no longer does.
  virtual void SetXdpProblem(const std::string& /*interface*/, const XdpProblem& /*problem*/) {}

 protected:
  // A cache that answers nothing, and reports why.
  static std::unique_ptr<KernelCache> Unusable(const KernelCacheOptions& options,
                                               const XdpProblem& problem);
};

}  // namespace pharos::dns
