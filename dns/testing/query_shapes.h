// For tests: one question in all the shapes in which real clients send it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "base/sockets/ip_address.h"
#include "dns/wire/cookie.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// Without EDNS and with several payload sizes; with RD, AD, CD and DO; with a client cookie, a
// wrong server cookie and one that is valid for `client` at `now`; with NSID, client subnet,
// keepalive and padding.
std::vector<std::vector<uint8_t>> QueryShapes(const std::string& name, RrType type,
                                              const CookieSettings& cookies,
                                              const IpAddress& client, absl::Time now);

}  // namespace pharos::dns
