// Finds out whether a token that this agent does not know exists. It may have been created a moment
// ago, at another server or in the primary datacenter, or the agent may still be catching up.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "http/api/api.h"

namespace pharos::http {

// Calls `done` on the API's thread with OK once the token is in this agent's catalog,
// PermissionDenied if it does not exist, or Unavailable if nobody can tell.
void LookUpToken(Api& api, std::shared_ptr<Exchange> exchange, std::string secret,
                 std::function<void(const absl::Status&)> done);

bool IsTokenKnown(const ApiContext& context, const std::string& secret);

}  // namespace pharos::http
