// Metrics of logins and tokens, on servers.
#pragma once

#include "acl/login/verifiers.h"
#include "agent/metrics/families.h"
#include "cluster/catalog/catalog_access.h"

namespace pharos::agent {

void CollectLogins(const acl::LoginCounters& counters, const cluster::CatalogAccess& catalog,
                   Families& families);

}  // namespace pharos::agent
