// What the kernel says about network interfaces, their addresses and their routes.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "base/ip_address.h"

namespace pharos::dns {

using MacAddress = std::array<uint8_t, 6>;

struct Link {
  int index = 0;
  std::string kind = {};         // Such as `veth` or `bond`; empty for a card.
  std::string master_kind = {};  // Of the interface that this one is a member of.
  bool has_master = false;
  bool is_ethernet = false;
  bool is_loopback = false;
  bool is_up = false;
  uint32_t mtu = 0;
  MacAddress mac = {};
  uint32_t xdp_program = 0;  // The ID of the attached program; 0: none.
  uint32_t queues = 1;       // Receive queues in use.
  uint32_t queues_max = 0;   // 0: the driver does not say.

  friend bool operator==(const Link&, const Link&) = default;
};

// An address of this machine that other machines can send to.
struct LinkAddress {
  IpAddress ip;
  int link_index = 0;
};

// A unicast route without encapsulation.
struct Route {
  int link_index = 0;
  IpAddress next_hop;  // The gateway, or else the destination.
  uint32_t mtu = 0;    // 0: that of the link.
};

struct Neighbor {
  int link_index = 0;
  IpAddress ip;
  MacAddress mac = {};
  bool is_stale = false;  // The kernel has not confirmed the MAC address recently.
};

}  // namespace pharos::dns
