// The files that a move adds to the configuration directory of Pharos. The journal is among them
// because it names programs that root starts, and the agent's user cannot write there.
#pragma once

#include "cli/takeover/agent_process.h"
#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// Adds the overrides to the journal, and returns what Pharos would start with. `key` is the gossip
// key in use, if it has been rotated since it was configured.
absl::StatusOr<LoadedConfig> PlanOverrides(const TakeoverContext& context, const std::string& key,
                                           Journal& journal);

// Where the package's unit lets the agent write. Only a node with the default configuration
// directory gets them.
inline constexpr char kLogDirectory[] = "/var/log/pharos", kRuntimeDirectory[] = "/run/pharos";

// Not while another agent may log there.
bool MayTakeLogDirectory();

// Also gives the agent's user access to what was meant for the user `pharos`.
absl::Status WriteOverrides(const std::string& config_dir, const Journal& journal);
absl::Status RemoveOverridesAndJournal(const std::string& config_dir, const Journal& journal);

std::string JournalPath(const std::string& config_dir);
// NotFound if the node has not moved, or has gone back.
absl::StatusOr<Journal> LoadJournal(const std::string& config_dir);
absl::Status SaveJournal(const std::string& config_dir, const Journal& journal);

}  // namespace pharos::agent
