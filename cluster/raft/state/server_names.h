// Renames the servers' service (registry/snapshot/server_service.h) in the very change that adds
// the first copy of another cluster's server or removes the last. So the name `consul` is never
// empty, and never leads to both clusters.
#pragma once

#include "proto/catalog.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

// Whether the command registers or removes the instance of a server, or a copy.
bool AffectsServerName(const registry::Snapshot& catalog, const catalog::v1::Command& command);

// For the leader, with a catalog that has all earlier commands that affect the name. It adds only
// commands that every version knows.
void AddServerRenames(const registry::Snapshot& catalog, catalog::v1::Command& command);

}  // namespace pharos::cluster
