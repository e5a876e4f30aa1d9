// The address that an agent advertises if its configuration names none. Pure.
#pragma once

#include "base/sockets/ip_address.h"
#include "config/config.h"
#include "config/keys/settings.h"

namespace pharos::agent {

// Sets `advertise_addr` and `is_advertise_addr_provisional`, for a `bind_addr` of 0.0.0.0 or ::.
// Several private IPv4 addresses are a problem. Without any address, it warns and takes 127.0.0.1.
void ChooseDefaultAddress(const Settings& settings, Config& config);

// Whether the machine has got the address that it lacked when `config` was built, as when DHCP
// answers late. A restart would then advertise it.
bool HasBetterDefaultAddress(const Config& config, const InterfaceList& interfaces);

}  // namespace pharos::agent
