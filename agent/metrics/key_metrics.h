// The metrics of keys and sessions. Only servers have them.
#pragma once

#include "agent/metrics/families.h"
#include "cluster/catalog/catalog_access.h"

namespace pharos::agent {

// From any thread.
void CollectKeys(const cluster::CatalogAccess& catalog, Families& families);

}  // namespace pharos::agent
