// The names that resolvers and splitters steer, for commands that warn of agents which ignore them.
#pragma once

#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"

namespace pharos::agent {

struct SteeredNames {
  std::set<std::string> names;  // Without those whose resolver only defines subsets.
  bool is_complete = true;      // Otherwise the token may not read all entries.
};

// Needs no leader.
absl::StatusOr<SteeredNames> ReadSteeredNames(const ApiClient& client);

}  // namespace pharos::agent
