// Reads the JSON that `kv export` prints.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/client/key_client.h"

namespace pharos::agent {

// `data` comes from DecodeText. InvalidArgument, with the line and column.
absl::StatusOr<std::vector<KeyEntry>> ParseKeyExport(std::string data);

}  // namespace pharos::agent
