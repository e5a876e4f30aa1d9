// Reads what the parts of an agent counted. Each function adds its metrics to `families`; all of
// them are in docs/reference/metrics.md.
#pragma once

#include "agent/listen/query_taps.h"
#include "agent/listen/zone_publisher.h"
#include "agent/local/local_agent.h"
#include "agent/metrics/families.h"
#include "base/times.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/parts/part_cache.h"
#include "dns/forward/io/shared_resolver.h"
#include "dns/transport/server.h"
#include "http/server/server.h"
#include "rpc/server.h"

namespace pharos::agent {

// How much the catalog holds.
struct CatalogCounts {
  uint64_t nodes = 0, services = 0, instances = 0;
};

// From a thread that is neither the servers' nor blocks them: each is asked on its own threads.
void CollectDns(dns::Server& dns, dns::SharedResolver& resolver, Families& families);
void CollectHttp(http::Server& http, Families& families);
// From any thread.
void CollectGrpc(const rpc::Server& server, Families& families);
void CollectParts(const cluster::PartCacheCounters& counters, Families& families);
void CollectZones(const ZonePublisher& zones, Families& families);
void CollectTaps(const TapCounts& counts, Families& families);
CatalogCounts CollectCatalog(const cluster::CatalogAccess& catalog, absl::Time now,
                             Families& families);
void CollectProcess(absl::Time started, Families& families);
// On the control loop.
void CollectLocal(const LocalAgent& local, MonotonicTime now, Families& families);

}  // namespace pharos::agent
