// Finds out whether a token that this agent does not know exists. It may have been created a moment
// ago, at another server or in the primary datacenter, or the agent may still be catching up.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "http/api/api.h"

namespace pharos::http {

// The request that waits, and its thread.
struct TokenWaiter {
  std::shared_ptr<LoopMailbox> mailbox;
  // Whether the client has left. The lookup then ends without calling `done`.
  std::function<bool()> is_gone;
  // Calls a function on that thread after a delay. It may be dropped once the client has left.
  std::function<void(absl::Duration, std::function<void()>)> after;
  bool is_asked_by_secondary = false;
};

// Calls `done` on the waiter's thread with OK once the token is in this agent's catalog,
// PermissionDenied if it does not exist, or Unavailable if nobody can tell.
// `context` outlives the waiter's mailbox.
void LookUpToken(const ApiContext& context, TokenWaiter waiter, std::string secret,
                 std::function<void(const absl::Status&)> done);
// The same for an HTTP request.
void LookUpToken(Api& api, const std::shared_ptr<Exchange>& exchange, std::string secret,
                 std::function<void(const absl::Status&)> done);

// Whether a lookup may change this result of Access::Refresh.
bool IsAboutUnknownToken(const absl::Status& refreshed);
bool IsTokenKnown(const ApiContext& context, const std::string& secret);

}  // namespace pharos::http
