// Has the successor answer the queries that a stand-in (base/lifecycle/stand_in.h) has read, but
// has no data for: names in other datacenters, or on an on-demand agent, that are uncached or
// missing.
#pragma once

#include "base/sockets/ip_address.h"
#include "dns/transport/server.h"

namespace pharos::agent {

// Asks at `successor`, over UDP or TCP, and waits a few seconds for the replies. Queries that get
// none, or SERVFAIL, go on waiting. The server's handlers are Workers, and no longer read from that
// address.
void RelayWaitingQueries(dns::Server& server, const SocketAddress& successor);

}  // namespace pharos::agent
