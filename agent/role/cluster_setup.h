// Converts the configuration into the options of cluster/.
#pragma once

#include <optional>
#include <string>

#include "cluster/catalog/replica_catalog.h"
#include "cluster/catalog/server_catalog.h"
#include "cluster/gossip/pool.h"
#include "cluster/gossip/serf.h"
#include "cluster/parts/part_cache.h"
#include "cluster/paths/named_servers.h"
#include "config/config.h"

namespace pharos::agent {

// An agent in development mode is a cluster of its own in memory.
cluster::ServerCatalogOptions MakeServerCatalogOptions(const Config& config,
                                                       const std::string& node_id,
                                                       const cluster::PeerTls& tls);

// With a new TlsSource, which all parts of one agent share.
cluster::PeerTls MakePeerTls(const Config& config);
// For a server: reports a trouble while its own certificate lacks the name that others ask for.
void ReportServerName(const cluster::PeerTls& tls);
cluster::ReplicaOptions MakeReplicaOptions(const Config& config, const cluster::PeerTls& tls);

cluster::PartCacheOptions MakePartCacheOptions(const Config& config, const cluster::PeerTls& tls);

// Where a member of the pool takes the calls of other agents, IP:PORT; nullopt: it is no server.
std::optional<std::string> ServerAddressOf(const gossip::Member& member);

// Whether the member has left, or was given up.
bool IsGone(const gossip::MemberEvent& event);

// Where a server of `retry_join` is asked for others: as given, but without a port, or with that of
// gossip, at our own port for servers. IPv6 addresses may be in brackets or not.
std::string JoinAddress(const std::string& given, const Ports& ports);

// The servers that an attempt to join has led to. One that is down is taken to use `server_port`.
cluster::JoinResult FindJoinedServers(const gossip::Serf& serf, gossip::JoinReason reason,
                                      const gossip::JoinedAddresses& addresses, int server_port);

// Whether the agent can come to serve the data of a cluster that others have started.
bool MayJoinCluster(const Config& config);

}  // namespace pharos::agent
