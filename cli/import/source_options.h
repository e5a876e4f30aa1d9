// The options that name the cluster to copy or move from.
#pragma once

#include <vector>

#include "cli/client/api_client.h"

namespace pharos::agent {

// -from and its companions, followed by `own`.
std::vector<Flag> WithSourceFlags(const std::vector<Flag>& own);

// Never from the environment: the target's token must not go to the source.
absl::StatusOr<ApiOptions> ReadSourceOptions(const ParsedFlags& parsed);

}  // namespace pharos::agent
