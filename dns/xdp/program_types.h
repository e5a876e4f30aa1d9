// What the BPF program (program.bpf.c) and the agent share. Valid as C and as C++.
#pragma once

#include <linux/types.h>

#include "dns/bpf/flow.h"

enum {
  kXdpQueryBytesMax = 512,  // A longer DNS message is passed to the kernel.
  kXdpQueuesMax = 1024,
  kXdpEndpointsMax = 4096,
  kXdpClientsMax = 65536,  // The least recently used is forgotten.
  kXdpLookupQueueBytes = 65536,
};

// Why a packet was passed to the kernel. status.h has the names and the meanings.
enum XdpPassReason {
  kXdpPassOther,
  kXdpPassVlan,
  kXdpPassFragment,
  kXdpPassIpOptions,
  kXdpPassLength,
  kXdpPassChecksum,
  kXdpPassQueue,
  kXdpPassNextHop,
  kXdpPassRoute,
  kXdpPassPolicy,
  kXdpPassReasons,
};

// A request to look up the next hop of a client.
struct XdpLookup {
  struct BpfFlow client;
  __u8 sender[6];  // The source MAC address of its query.
};

// How responses reach one client. It has no padding, which the verifier would find uninitialized.
struct XdpNextHop {
  __u64 look_up_at_ns;  // CLOCK_MONOTONIC. The first query after this asks for a new lookup.
  __u32 generation;     // The entry is outdated unless this equals that of XdpSettings.
  __u8 pass_reason;     // Why the client's queries are passed, if `mtu` is 0.
  __u8 hop_limit;
  __u16 mtu;  // The longest IP packet that may bypass the socket. IPv4 sets "don't fragment".
  __u8 mac[6];
  // The query that caused the lookup came from `mac`. If one comes from elsewhere, the next hop may
  // just have changed its address.
  __u16 was_sender;
};

struct XdpSettings {
  __u32 generation;
  __u8 mac[6];         // Of the interface.
  __u16 may_transmit;  // XDP_TX reaches the clients.
};
