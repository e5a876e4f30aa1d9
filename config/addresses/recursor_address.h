// One word of `recursors` or `forward_zones`, in any of the forms that Consul accepts: those of
// Go's net.ResolveTCPAddr, with port 53 as the default.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "dns/forward/upstreams/upstream.h"

namespace pharos::agent {

struct RecursorAddress {
  // Complete unless `host` or `interface` is set: then it lacks the IP address or its scope, and
  // `upstream.deferred` is a text that ParseRecursor reads to the same result.
  dns::Upstream upstream;
  std::string host;       // A name to look up.
  std::string interface;  // Name or index; the address is link-local.
};

// Reads what dns::ParseUpstream reads, and also `dns.example`, `dns.example:5353`, a service name
// as the port (`:domain`), brackets around any host, no host (this machine), leading zeros, and an
// interface that does not exist now. Looks up no host and no interface. InvalidArgument says what
// was given and what was expected.
absl::StatusOr<RecursorAddress> ParseRecursor(std::string_view text);

}  // namespace pharos::agent
