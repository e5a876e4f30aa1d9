// The answers of upstreams that are kept, as the API shows and empties them.
#pragma once

#include <optional>
#include <string>

#include "base/json/json_writer.h"
#include "base/mutex.h"
#include "base/subscription.h"
#include "dns/forward/io/shared_resolver.h"
#include "dns/kernel_cache/kernel_cache.h"
#include "dns/transport/server.h"
#include "dns/wire/name.h"

namespace pharos::agent {

// From any thread but the DNS threads, which are asked one after the other.
class DnsCache {
 public:
  // Shows and empties the cache of `resolver`, from which `dns` answers, while the token lives;
  // without one there is nothing. The token ends before all three; `kernel` may be null.
  Subscription Serve(dns::Server& dns, dns::SharedResolver& resolver, dns::KernelCache* kernel);

  // {"Entries": 12, ..., "Upstreams": [{"Address": "1.1.1.1:53", "State": "up", ...}]}.
  std::string Stats(JsonWriter json);
  // Forgets what is known of a name and those below it, or everything. Returns how many answers and
  // failures that were.
  size_t Flush(const std::optional<dns::Name>& domain);

  // As the functions of dns::KernelCache; empty if there is none.
  std::optional<dns::KernelCacheStatus> KernelStatus();
  std::string ExplainKernel(Octets query);

 private:
  // Held while the server is asked, so that it does not end meanwhile.
  Mutex mutex_;
  dns::Server* dns_ ABSL_GUARDED_BY(mutex_) = nullptr;
  dns::SharedResolver* resolver_ ABSL_GUARDED_BY(mutex_) = nullptr;
  dns::KernelCache* kernel_ ABSL_GUARDED_BY(mutex_) = nullptr;
};

}  // namespace pharos::agent
