// Answers UDP queries through AF_XDP on the configured interfaces, beside the server's sockets.
// docs/decisions/0037-af-xdp.md has the design.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "dns/transport/server.h"
#include "dns/xdp/options.h"
#include "dns/xdp/status.h"

namespace pharos::dns {

class BpfObject;

// The kernel cache, for one interface.
struct XdpCache {
  const BpfObject* maps = nullptr;  // Null: it is not to answer there.
  // Is told why AF_XDP takes queries that the cache should answer; an empty reason when that ends.
  std::function<void(const XdpProblem&)> report = nullptr;
};

class XdpFrontEnd {
 public:
  using CacheOfInterface = std::function<XdpCache(const std::string& name)>;

  // Attaches nothing yet. In a build without AF_XDP, the status of each interface says so.
  static std::unique_ptr<XdpFrontEnd> Create(const XdpOptions& options);
  // Detaches everything.
  virtual ~XdpFrontEnd() = default;

  // Returns at once, as attaching may take seconds, and the sockets answer meanwhile. Once.
  // `server` and the cache outlive this.
  virtual void Start(Server& server, const CacheOfInterface& cache_of) = 0;
  // From any thread but the DNS threads. One element for each configured interface. Waits for
  // an attempt that is under way.
  virtual std::vector<XdpStatus> Status() = 0;

 protected:
  // The status of interfaces on which no attempt was made.
  static std::vector<XdpStatus> AllWith(const XdpOptions& options, const XdpProblem& problem) {
    std::vector<XdpStatus> all;
    all.reserve(options.interfaces.size());
    for (const std::string& name : options.interfaces) {
      all.push_back({.interface = name, .problem = problem});
    }
    return all;
  }
};

}  // namespace pharos::dns
