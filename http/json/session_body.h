// The body of PUT /v1/session/create.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "proto/kv.pb.h"

namespace pharos::http {

inline constexpr char kNodeAliveCheck[] = "serfHealth";

// Without an ID. `node` is the default. InvalidArgument for a body that cannot be read; Internal,
// in Consul's words, for a value that is not allowed.
absl::StatusOr<kv::v1::Session> ParseSessionBody(std::string_view body, const std::string& node,
                                                 absl::Duration ttl_min);

// Internal, with Consul's text, if the ID is not a UUID.
absl::Status CheckSessionId(std::string_view id);

}  // namespace pharos::http
