// Asks the servers of PathFinder::PathsToProbe whether they have a leader.
#pragma once

#include "cluster/paths/path_finder.h"
#include "cluster/paths/server_connections.h"
#include "cluster/peer/peer_channel.h"

namespace pharos::cluster {

// Does not wait. `paths` is told on gRPC's threads, until `calls` has stopped.
void ProbeLeaders(PathFinder& paths, ServerConnections& servers, PeerCalls& calls);

}  // namespace pharos::cluster
