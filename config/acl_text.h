// The ways in which a policy's text can be read. Consul ends a comment only at LF. An editor may
// also show CR, VT, FF, U+0085, U+2028 and U+2029 as line breaks, and hides other characters.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos::agent {

struct AclReading {
  std::string text;        // For ReadHcl or ReadJson.
  bool may_grant = false;  // Otherwise only its denials count.
};

// The distinct readings, in order of preference. Consul's is the first, unless the text has
// characters that Consul refuses. Plain text has only one. Fails as DecodeSourceText does.
absl::StatusOr<std::vector<AclReading>> AclReadings(std::string_view given);

bool IsJsonPolicy(std::string_view text);

}  // namespace pharos::agent
