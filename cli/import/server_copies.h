// Whether an import copies the service `consul` (registry/snapshot/server_service.h).
#pragma once

#include <ostream>

#include "absl/status/statusor.h"
#include "cli/import/import_kind.h"

namespace pharos::agent {

// Whether the name `consul` leads to copies of another cluster's servers.
absl::StatusOr<bool> HasServerCopies(const ApiClient& cluster);

// Sets context.copies_servers, and prints where the name leads. Copies are added only if
// `may_begin`, and only to a cluster whose servers give up the name, which Consul's never do.
absl::Status PlanServerCopies(bool may_begin, ImportContext& context, std::ostream& out);

}  // namespace pharos::agent
