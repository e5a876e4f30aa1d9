// The identity of this node, which outlives restarts and changes of name and address.
#pragma once

#include <string>

#include "absl/status/statusor.h"

namespace pharos::agent {

// `given` if it is not empty, else what ReadNodeId returns, else a new UUID; stored in the file
// `node-id`. Without a data_dir (as in -dev) nothing is stored. Where the disk cannot be read or
// written, it is derived from the machine's ID and `node_name`, so that it is the same next time.
std::string LoadNodeId(const std::string& given, const std::string& data_dir,
                       const std::string& node_name);

// The ID in the file `node-id` or, if that is missing or damaged, the one in a server's Raft data.
absl::StatusOr<std::string> ReadNodeId(const std::string& data_dir);

}  // namespace pharos::agent
