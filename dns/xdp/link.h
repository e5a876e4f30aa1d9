// What the kernel says about network interfaces, their addresses and their routes.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "base/sockets/ip_address.h"

namespace pharos::dns {

using MacAddress = std::array<uint8_t, 6>;

// What a UDP socket's packets get unless their route says otherwise.
struct IpDefaults {
  uint32_t mtu = 0;
  uint8_t hop_limit = 0;      // 0: unknown.
  bool may_fragment = false;  // Routers may: the IPv4 flag "don't fragment" is not set.

  friend bool operator==(const IpDefaults&, const IpDefaults&) = default;
};

struct Link {
  // An AF_XDP socket can be bound to a queue that only receives, but never sends from it.
  uint32_t usable_queues() const { return std::min(queues, transmit_queues); }

  int index = 0;
  std::string name = {};
  std::string kind = {};         // Such as `veth` or `bond`; empty for a card.
  std::string master_kind = {};  // Of the interface that this one is a member of.
  std::string qdisc = {};        // The kind of its root queueing discipline.
  bool has_master = false;
  int master_index = 0;
  int peer_index = 0;
  std::optional<uint32_t> peer_namespace = {};  // Its ID, if the peer is in another.
  bool is_ethernet = false;
  bool is_loopback = false;
  bool is_up = false;
  bool has_carrier = false;
  uint32_t mtu = 0;
  IpDefaults ipv4 = {}, ipv6 = {};
  MacAddress mac = {};
  uint32_t xdp_program = 0;  // The ID of the attached program; 0: none.
  bool has_native_xdp = false;
  uint32_t queues = 1;  // Receive queues in use.
  uint32_t transmit_queues = 1;
  uint32_t queues_max = 0;  // 0: the driver does not say.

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
  std::optional<IpAddress> gateway;
  uint32_t mtu = 0;  // 0: that of the link.
  bool is_mtu_locked = false;
  uint8_t hop_limit = 0;  // 0: that of the link.
};

struct Neighbor {
  int link_index = 0;
  IpAddress ip;
  MacAddress mac = {};
  bool is_stale = false;  // The kernel has not confirmed the MAC address recently.
};

}  // namespace pharos::dns
