// The journal of a node that has moved, also if the operator has deleted that file.
#pragma once

#include <string>

#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// What the node's files and processes show. It serves a repair, but not the way back. NotFound if
// the node has not moved.
absl::StatusOr<Journal> InferJournal(const std::string& config_dir);

// False if the operator has since made it an ordinary node, and left the journal.
bool IsStillMoved(const std::string& config_dir, const Journal& journal);

}  // namespace pharos::agent
