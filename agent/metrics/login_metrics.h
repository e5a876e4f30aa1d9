// Metrics of logins and tokens, on servers.
#pragma once

#include "agent/acl/verifiers.h"
#include "agent/metrics/families.h"
#include "cluster/catalog_access.h"

namespace pharos::agent {

void CollectLogins(const LoginCounters& counters, const cluster::CatalogAccess& catalog,
                   Families& families);

}  // namespace pharos::agent
