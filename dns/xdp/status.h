// What the AF_XDP front end reports about one interface, for metrics and `pharos doctor`.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "dns/xdp/program_types.h"

namespace pharos::dns {

struct XdpReasonText {
  const char* name;
  const char* meaning;
};

// By XdpPassReason.
inline constexpr std::array<XdpReasonText, kXdpPassReasons> kXdpReasonTexts = {{
    {"other", "not UDP to a DNS address and port"},
    {"vlan", "with a VLAN tag"},
    {"fragment", "fragmented"},
    {"ip_options", "with IP options or extension headers"},
    {"length", "too short, over 512 bytes, or with a wrong length"},
    {"checksum", "with a wrong checksum, or an unfinished one from a veth with offload"},
    {"queue", "on a queue without a socket"},
    {"next_hop", "from a client whose next hop was not known yet"},
    {"route", "from a client whose route does not use this interface"},
    {"policy", "from a client that an IPsec policy or an unsupported routing rule may apply to"},
}};

// The values of XdpStatus::mode.
inline constexpr char kXdpZeroCopy[] = "zero-copy";
inline constexpr char kXdpCopy[] = "copy";
inline constexpr char kXdpGeneric[] = "generic";
inline constexpr char kXdpFallback[] = "sockets";

// Why AF_XDP does not take all the queries that it should.
struct XdpProblem {
  std::string reason;
  std::string fix;  // A shell command.
};

// The kernel's XDP_STATISTICS.
struct XdpKernelCounts {
  uint64_t rx_dropped = 0, rx_ring_full = 0, rx_invalid_descs = 0, tx_invalid_descs = 0;
  uint64_t rx_fill_ring_empty = 0, tx_ring_empty = 0;

  void Add(const XdpKernelCounts& other) {
    rx_dropped += other.rx_dropped;
    rx_ring_full += other.rx_ring_full;
    rx_invalid_descs += other.rx_invalid_descs;
    tx_invalid_descs += other.tx_invalid_descs;
    rx_fill_ring_empty += other.rx_fill_ring_empty;
    tx_ring_empty += other.tx_ring_empty;
  }
};

// Counts are since the start of the agent.
struct XdpStatus {
  std::string interface;
  std::string mode = kXdpFallback;
  XdpProblem problem = {};  // Its reason is empty if there is none.
  uint32_t queues = 0, bound_queues = 0;
  uint64_t frame_bytes = 0;  // Locked in memory.
  uint64_t queries = 0;
  uint64_t responses = 0;        // Sent through AF_XDP.
  uint64_t large_responses = 0;  // Sent through a socket, as they may exceed the frame or path MTU.
  uint64_t send_failed = 0;
  uint64_t route_lookups = 0;
  std::array<uint64_t, kXdpPassReasons> passed = {};
  XdpKernelCounts kernel = {};
};

}  // namespace pharos::dns
