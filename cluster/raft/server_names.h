// Renames the servers' service (registry/server_service.h) in the very change that adds the first
// copy of another cluster's server or removes the last. So the name `consul` is never empty, and
// never leads to both clusters.
#pragma once

#include "proto/catalog.pb.h"
#include "registry/snapshot.h"

namespace pharos::cluster {

// False if AddServerRenames leaves the command as it is, whatever the catalog has.
bool MayAffectServerName(const catalog::v1::Command& command);

// For the leader. It adds only commands that every version knows. Changes that are in flight are
// not in `catalog`; if one of them makes the result wrong, each server corrects its own instance.
void AddServerRenames(const registry::Snapshot& catalog, catalog::v1::Command& command);

}  // namespace pharos::cluster
