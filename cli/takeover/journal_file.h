// Where a move is recorded. It names programs that root starts, so it is kept with the
// configuration, which the agent's user cannot change.
#pragma once

#include <string>

#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// NotFound if the node has not moved, or has gone back.
absl::StatusOr<Journal> LoadJournal(const std::string& config_dir);
absl::Status SaveJournal(const std::string& config_dir, const Journal& journal);
absl::Status RemoveJournal(const std::string& config_dir);

}  // namespace pharos::agent
