// Whether the catalog takes this node for alive, and for the one that has its name.
#pragma once

#include <string>

#include "proto/catalog.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {

// Whether another node has its name.
bool IsNameTaken(const registry::Snapshot& catalog, const catalog::v1::Node& self);

// What the catalog has against the node, in words for its operator; empty: nothing, or it is not
// there yet.
std::string WhyNotInStanding(const registry::Snapshot& catalog, const catalog::v1::Node& self);

}  // namespace pharos::agent
