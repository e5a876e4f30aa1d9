// How agents ask servers for DNSSEC keys: a POST with a message of proto/dnssec.proto, on the
// servers' port. The HTTP API neither has nor forwards these paths.
#pragma once

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "base/log/fault.h"
#include "base/times.h"
#include "cluster/parts/part_cache.h"

namespace pharos::agent {

// A GrantRequest for a GrantResponse; needs dnssec:write or keyring:write.
inline constexpr char kGrantPath[] = "/secrets/dnssec/grant";
// A Datacenter for the Keys, or for nothing if it has them; also needs acl:read.
inline constexpr char kKeyCopyPath[] = "/secrets/dnssec/keys";

struct SecretRequest {
  std::string datacenter, path, token, body;
};
// Calls `done` on any thread with the body of the response. PermissionDenied if the token is
// refused; a KeyRefusal is passed on. What is returned cancels the request; it may be null.
std::function<void()> AskForKeys(cluster::PartCache& remote, SecretRequest request,
                                 std::function<void(absl::StatusOr<std::string>)> done);

// A fault that is reported only if it outlasts an election.
class LastingFault {
 public:
  explicit LastingFault(FaultKind kind) : kind_(kind) {}
  void Report(const absl::Status& status, MonotonicTime now);

 private:
  const FaultKind kind_;
  MonotonicTime since_ = MonotonicTime::InfiniteFuture();
};

}  // namespace pharos::agent
