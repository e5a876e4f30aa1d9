// Reads the rules of nftables, which include those of iptables-nft.
#pragma once

#include "absl/status/status.h"
#include "dns/kernel_cache/firewall.h"
#include "dns/xdp/netlink.h"

namespace pharos::dns {

// Adds nothing in a kernel without nftables. Fails if the rules change meanwhile, or are too many.
absl::Status ReadNftables(Netlink& netlink, Firewall& firewall);

}  // namespace pharos::dns
