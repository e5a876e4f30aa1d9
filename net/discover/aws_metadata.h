// The instance metadata service of EC2.
#pragma once

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "net/discover/discover.h"

namespace pharos::net {

// Uses version 2, and version 1 if no session token can be had: the response with the token does
// not reach a container that is more hops away than the instance allows.
class AwsMetadata {
 public:
  explicit AwsMetadata(const StillWanted& wanted) : wanted_(wanted) {}

  // `path` is relative to `/latest/`.
  absl::StatusOr<std::string> Get(const std::string& path);

 private:
  const StillWanted& wanted_;
  std::optional<std::string> token_;  // Empty: version 1.
};

}  // namespace pharos::net
