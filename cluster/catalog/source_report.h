// Tells operators why a server does not store its log, as a fault (base/log/fault.h) and in the
// log.
#pragma once

#include "cluster/catalog/catalog_source.h"
#include "cluster/raft/engine/raft_engine.h"

namespace pharos::cluster {

// To be called regularly. `before` is the state at the last call.
void ReportSource(const CatalogSource& source, CatalogSource::State before,
                  const RaftEngine& engine, const RaftDisk& disk);
// Ends the fault.
void EndSourceReport();

}  // namespace pharos::cluster
