// Keeps DNS answering during a restart. While the agent stops, the DNS threads answer from its last
// catalog, marked stale. They then move to a child process (base/lifecycle/stand_in.h), with their
// connections, cache and queries in flight, until the new program serves.
#pragma once

#include <memory>
#include <vector>

#include "agent/listen/query_taps.h"
#include "base/lifecycle/stand_in.h"
#include "base/sockets/handed_sockets.h"
#include "base/threads/published.h"
#include "config/config.h"
#include "dns/answer_sources.h"
#include "dns/forward/io/shared_resolver.h"
#include "dns/transport/server.h"
#include "registry/snapshot/freshness.h"

namespace pharos::agent {

// All calls on the main thread.
class DnsStandIn {
 public:
  // All of it is borrowed. The server's handlers are Workers.
  struct Parts {
    dns::Server& server;
    dns::SharedResolver& resolver;
    const DnsConfig& config;
    const Published<registry::RemoteCatalogs>& remote;
    bool on_demand;
    HandedSockets& sockets;
  };

  // For how long one may answer from the catalog; zero if there is nothing to answer from, or the
  // memory does not hold the catalog twice. `age` counts if it is stale.
  static absl::Duration TimeAllowed(const DnsConfig& config, registry::Freshness freshness,
                                    absl::Duration age);

  // Call it before the sources of the catalog stop. They must stay readable until Fork returns.
  DnsStandIn(Parts parts, absl::Duration serve_max);

  // Call it when no other thread of the agent runs. If it succeeds, the server and the resolver
  // belong to the child: they must not be used or destroyed here.
  bool Fork();

 private:
  void Serve(const StandIn& stand_in, const std::vector<Loop*>& loops);

  const Parts parts_;
  const absl::Duration serve_max_;
  const Published<registry::RemoteCatalogs> remote_;
  const registry::SharedFreshness freshness_{registry::Freshness::kStale};
  std::vector<dns::ThreadHandler*> handlers_;  // By thread.
};

// How long the queries in flight at a restart may take.
absl::Duration DrainLimit(const DnsConfig& config);

}  // namespace pharos::agent
