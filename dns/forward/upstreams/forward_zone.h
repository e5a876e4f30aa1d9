// Whom the configuration has asked about which names.
#pragma once

#include <cstdint>
#include <vector>

#include "dns/forward/upstreams/upstream.h"
#include "dns/wire/name.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// The DS RRset of a zone's apex is in the parent zone (RFC 4035 section 3.1.4.1).
inline constexpr RrType kTypeDs = RrType{43};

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
  friend bool operator==(const ForwardZone&, const ForwardZone&) = default;
};

}  // namespace pharos::dns
