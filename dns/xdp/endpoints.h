// Which addresses and ports AF_XDP takes queries for. Pure.
#pragma once

#include <span>
#include <vector>

#include "base/sockets/ip_address.h"
#include "dns/xdp/link.h"

namespace pharos::dns {

// Whether a socket that is bound to `bound` receives what is sent to the local address `local`.
bool Receives(const SocketAddress& bound, const SocketAddress& local);

// Whether queries for an address of `owner` are taken on the interface `link_index`. Anycast
// addresses are on the loopback or a dummy interface. Those of a VLAN interface are not taken, as
// a card may have removed the tag.
bool TakesAddressesOf(const Link& owner, int link_index);

// Each of `addresses` with each port that one of the `listening` sockets receives it on.
std::vector<SocketAddress> ListEndpoints(std::span<const IpAddress> addresses,
                                         std::span<const SocketAddress> listening);

}  // namespace pharos::dns
