// `host:port`, as checks name what they ask.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace pharos::agent {

struct Endpoint {
  std::string host;  // A name or an address; an IPv6 address without its brackets.
  uint16_t port = 0;
};

// What a target without a host means.
inline constexpr char kThisMachine[] = "127.0.0.1";

// Reads what Go dials: `name:port`, `a.b.c.d:port`, `[v6]:port` or `:port`, where the port may be a
// service name. The error says what was given and what was expected.
absl::StatusOr<Endpoint> ParseEndpoint(std::string_view text);

}  // namespace pharos::agent
