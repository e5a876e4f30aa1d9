// The addresses of a DNS datagram, as BPF programs and the agent store them. Valid as C and as C++.
#pragma once

#include <linux/types.h>

// An address and a port that DNS listens on.
struct BpfEndpoint {
  __u8 address[16] __attribute__((aligned(4)));  // IPv4 in the first four bytes; the rest is zero.
  __be16 port;
  __u16 ip_version;  // 4 or 6.
};

// A client and the endpoint that it queries.
struct BpfFlow {
  __u8 address[16];
  struct BpfEndpoint endpoint;
};
