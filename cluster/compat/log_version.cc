#include "cluster/compat/log_version.h"

#include <algorithm>

#include "absl/strings/str_format.h"

namespace pharos::cluster {

uint32_t LogVersionOf(const catalog::v1::Command& command) {
  if (command.has_set_entry() || command.has_delete_entry() || command.has_cas())
    return kSteeringLogVersion;
  uint32_t version = kLogVersionMin;
  for (const auto& single : command.batch().commands())
    version = std::max(version, LogVersionOf(single));
  return version;
}

uint32_t LogVersionOf(const log::v1::Entry& entry) {
  uint32_t version = kLogVersionMin;
  for (const auto& command : entry.commands()) version = std::max(version, LogVersionOf(command));
  return version;
}

absl::Status CheckReads(const peer::v1::Server& server, uint32_t log_version) {
  if (log_version <= std::max(server.log_version(), kLogVersionMin)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "Server \"%s\" runs a version of Pharos that cannot read this change, or has not reported "
      "its version yet. Upgrade all servers first; nothing was changed",
      server.name()));
}

}  // namespace pharos::cluster
