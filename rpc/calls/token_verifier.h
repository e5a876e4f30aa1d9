// Turns the token of a gRPC call into its permissions. A token that this agent does not know yet is
// looked up as for an HTTP request (http/api/token_lookup.h).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/threads/deadline_timer.h"
#include "base/threads/loop_mailbox.h"
#include "http/api/api.h"
#include "rpc/calls/counters.h"

namespace pharos::rpc {

// Created and destroyed on the loop's thread.
class TokenVerifier {
 public:
  static constexpr uint64_t kLookupsMax = 10'000;

  TokenVerifier(Loop& loop, std::shared_ptr<LoopMailbox> mailbox, const http::ApiContext& api,
                RpcCounters& counters)
      : api_(api), mailbox_(std::move(mailbox)), counters_(counters), delays_(loop.uv()) {}

  // From any thread. An empty `secret` stands for the agent's default token. Calls `then` at once
  // if the token is known, else on the loop's thread. PermissionDenied: the token does not exist,
  // or the API is closed. Unavailable: nobody can tell. ResourceExhausted: too many lookups are in
  // flight.
  using Done = std::function<void(const absl::StatusOr<std::shared_ptr<http::Access>>&)>;
  void Verify(std::string secret, Done then);

 private:
  absl::Status Refresh(http::Access& access) const;

  const http::ApiContext api_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  RpcCounters& counters_;
  TimedWaits delays_;
};

}  // namespace pharos::rpc
