// One string of `dns_config.records`.
#pragma once

#include <string_view>

#include "absl/status/statusor.h"
#include "dns/forward/upstreams/resolver.h"

namespace pharos::agent {

// Reads `NAME [TTL] [IN] TYPE DATA` as in a zone file (RFC 1035 section 5.1). All names are
// absolute, and the default TTL is 0. InvalidArgument, with a reason that can follow the quoted
// text, for bad syntax, a number out of range, and a class or type that only a zone can have.
absl::StatusOr<dns::Record> ParseRecordText(std::string_view text);

}  // namespace pharos::agent
