// Compares a node's answers after a move with those before it.
#pragma once

#include <string>
#include <vector>

#include "cli/takeover/agent_state.h"
#include "cli/takeover/catalog_node.h"
#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

// The names of the node and of its healthy instances for which the local agent has an answer.
std::vector<std::string> ResolvedNames(const Config& config, const CatalogNode& entry);

// These say what differs from the journal. They skip what is not in `all` any more, as programs may
// deregister during a move.
absl::Status CompareInstances(const Journal& journal, const AgentState& all,
                              const CatalogNode& entry);
absl::Status CompareNames(const Journal& journal, const AgentState& all, const Config& config);

}  // namespace pharos::agent
