#include "cluster/compat/log_version.h"

#include <algorithm>

#include "absl/strings/str_format.h"

namespace pharos::cluster {

absl::Status CheckReads(const peer::v1::Server& server, uint32_t log_version) {
  if (log_version <= std::max(server.log_version(), kLogVersionMin)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "Server \"%s\" runs a version of Pharos that cannot read this change, or has not reported "
      "its version yet. Upgrade all servers first; nothing was changed",
      server.name()));
}

}  // namespace pharos::cluster
