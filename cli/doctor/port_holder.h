// Who listens on a port of this machine.
#pragma once

#include <optional>
#include <string>

#include "base/sockets/ip_address.h"

namespace pharos::agent {

// The process that has the UDP or TCP port, as `dnsmasq (pid 7)`. Empty: none has, or it is another
// user's and this is not root. With `ip`, only sockets on that address or on all addresses count.
std::string FindPortHolder(int port, const std::optional<IpAddress>& ip = std::nullopt);

}  // namespace pharos::agent
