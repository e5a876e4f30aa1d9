// Who listens on a port of this machine.
#pragma once

#include <string>

namespace pharos::agent {

// The process that has the UDP or TCP port, as `dnsmasq (pid 7)`. Empty: none has, or it is another
// user's and this is not root.
std::string FindPortHolder(int port);

}  // namespace pharos::agent
