// Gives the servers of a release the policies and tokens that its pods use.
#pragma once

#include <map>
#include <string>

#include "absl/status/status.h"
#include "cli/chart/release.h"
#include "cli/chart/secrets.h"
#include "cli/client/api_client.h"

namespace pharos::agent::chart {

// `rules` are by component. Rules are replaced, but other policies of a token stay.
// FailedPrecondition if `root` lacks a token. `client` has the management token.
absl::Status EnsureTokens(const ApiClient& client, const Release& release, const SecretData& root,
                          const std::map<std::string, std::string>& rules);

}  // namespace pharos::agent::chart
