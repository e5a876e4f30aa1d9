// The instance metadata service of EC2.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "net/discover/aws_settings.h"
#include "net/discover/discover.h"

namespace pharos::net {

// Uses version 2, and version 1 if no session token can be had: the response with the token does
// not reach a container that is more hops away than the instance allows.
class AwsMetadata {
 public:
  AwsMetadata(const AwsSettings& settings, const StillWanted& wanted)
      : settings_(settings), wanted_(wanted) {}

  // `path` is relative to `/latest/`.
  absl::StatusOr<std::string> Get(const std::string& path);

 private:
  absl::StatusOr<std::string> Ask(const char* method, const std::string& path,
                                  std::vector<std::string> headers) const;

  const AwsSettings& settings_;
  const StillWanted& wanted_;
  std::optional<std::string> token_;  // Empty: version 1.
};

}  // namespace pharos::net
