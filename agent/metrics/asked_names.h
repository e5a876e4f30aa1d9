// The names that this agent was asked for most in one interval, estimated from a sample.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "dns/querylog/name_sample.h"

namespace pharos::agent {

inline constexpr size_t kAskedNamesMax = 20;

struct AskedName {
  dns::Name name;
  dns::RrType qtype;  // With `rcode`, the name's most frequent kind of response.
  dns::Rcode rcode;
  double responses;
  double share;  // Of all responses, 0 to 1.
};

// The most frequent first. With `failures`, only responses with NXDOMAIN or SERVFAIL count.
std::vector<AskedName> FindMostAsked(std::span<const dns::SampledName> sample, bool failures);

}  // namespace pharos::agent
