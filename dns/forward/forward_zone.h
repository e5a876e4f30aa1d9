// Whom the configuration has asked about which names.
#pragma once

#include <cstdint>
#include <vector>

#include "dns/forward/upstream.h"
#include "dns/wire/name.h"

namespace pharos::dns {

enum class RecursorStrategy : uint8_t {
  kSequential,  // In the order configured, which also says who is believed.
  kRandom,      // In a new order for each question; one is as good as another.
};

// Who is asked about the names at and below a domain, and nobody else; empty: nobody at all.
struct ForwardZone {
  Name domain;
  std::vector<Upstream> upstreams;
  // It has upstreams, in a file that names none yet: its names fail, and are not denied.
  bool awaits_file = false;
};

}  // namespace pharos::dns
