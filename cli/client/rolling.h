// Waits for rolling restarts and upgrades: until a server may be stopped, and until an agent is
// back.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <ostream>
#include <string>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"
#include "cli/client/flags.h"

namespace pharos::agent {

inline constexpr Flag kWaitTimeoutFlag = {"timeout", "duration", "How long to wait. Default: 5m."};

// `state` is the answer of /v1/operator/autopilot/state. Unavailable with the reason if stopping
// the server now might cost the quorum; NotFound if a healthy cluster has no such server.
absl::Status CheckSafeToStop(const nlohmann::json& state, const std::string& node);

// The bodies of `operator autopilot safe-to-stop` and `reload -restart`.
absl::StatusOr<int> WaitUntilSafeToStop(const ApiClient& client, const ParsedFlags& parsed,
                                        std::ostream& out);
absl::StatusOr<int> RestartAndWait(const ApiClient& client, const ParsedFlags& parsed,
                                   std::ostream& out);

}  // namespace pharos::agent
