// IP and UDP headers, for all BPF programs.
//
// Without CAP_PERFMON the verifier is strict, and most so in older kernels, which the tests in
// tests/machines/system run:
//   - Offsets into a packet must be constant.
//   - It also follows branches that cannot be taken. So loops must be unrolled, and a pointer that
//     is known to be null must not be tested.
//   - Part of a stack word cannot be overwritten, so structures are kept in per-CPU maps.
//   - A variable offset into a map value needs the same bounds on every path, so it is masked.
//   - Each pointer that is spilled to the stack is followed by a slow speculation barrier.
#pragma once

#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/in.h>
#include <linux/in6.h>
#include <linux/ip.h>
#include <linux/ipv6.h>
#include <linux/udp.h>
// These need the types above.
#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "dns/bpf/flow.h"

enum {
  kDnsHeaderBytes = 12,
  kFragmentBits = 0x3fff,  // "More fragments" and the offset.
  kDoNotFragment = 0x4000,
};

enum IpContent { kIpUdp, kIpOther, kIpFragment, kIpOptions, kIpBadChecksum };

#define MAP_WITH_FLAGS(name, map_type, key_type, value_type, entries, flags) \
  struct {                                                                   \
    __uint(type, map_type);                                                  \
    __type(key, key_type);                                                   \
    __type(value, value_type);                                               \
    __uint(max_entries, entries);                                            \
    __uint(map_flags, flags);                                                \
  } name SEC(".maps")
#define MAP(name, map_type, key_type, value_type, entries) \
  MAP_WITH_FLAGS(name, map_type, key_type, value_type, entries, 0)

// Reads memory again. The verifier then forgets what it knew of the value, and can merge paths.
#define RELOAD(value) (*(const volatile typeof(value)*)&(value))

// `value & mask`, in a form that the compiler cannot leave out.
static __always_inline __u64 Masked(__u64 value, __u64 mask) {
  barrier_var(value);
  value &= mask;
  barrier_var(value);
  return value;
}

// The sums are in network byte order (RFC 1071 section 2B).
static __always_inline __u64 SumWords(const void* bytes, int count) {
  __u64 sum = 0;
#pragma clang loop unroll(full)
  for (int i = 0; i < count; ++i) {
    sum += ((const __u32*)bytes)[i];
    barrier_var(sum);  // Or else all words are loaded first, and other registers spilled.
  }
  return sum;
}

static __always_inline __u64 FoldSum(__u64 sum) {
  sum = (sum & 0xffffffff) + (sum >> 32);
  for (int i = 0; i < 3; ++i) sum = (sum & 0xffff) + (sum >> 16);
  return sum;
}

static __always_inline int IsValidSum(__u64 sum) { return FoldSum(sum) == 0xffff; }

static __always_inline __u64 SumPseudoHeader(const struct BpfFlow* flow, __be16 udp_bytes) {
  return SumWords(flow->address, 4) + SumWords(flow->endpoint.address, 4) + udp_bytes +
         bpf_htons(IPPROTO_UDP);
}

static __always_inline int IsSameMac(const void* a, const void* b) {
  const __u16 *x = a, *y = b;
  return x[0] == y[0] && x[1] == y[1] && x[2] == y[2];
}

// Both take a complete header. Unless the result is kIpOther, they fill in the addresses of `flow`,
// with the source as the client.
static __always_inline enum IpContent ReadIpv4(const struct iphdr* ip, struct BpfFlow* flow) {
  if (ip->version != 4 || ip->protocol != IPPROTO_UDP) return kIpOther;
  __builtin_memset(flow, 0, sizeof *flow);
  *(__u32*)flow->address = ip->saddr;
  *(__u32*)flow->endpoint.address = ip->daddr;
  flow->endpoint.ip_version = 4;
  if (ip->frag_off & bpf_htons(kFragmentBits)) return kIpFragment;
  if (ip->ihl != sizeof *ip / 4) return kIpOptions;
  return IsValidSum(SumWords(ip, sizeof *ip / 4)) ? kIpUdp : kIpBadChecksum;
}

static __always_inline enum IpContent ReadIpv6(const struct ipv6hdr* ip, struct BpfFlow* flow) {
  if (ip->version != 6) return kIpOther;
  enum IpContent content;
  switch (ip->nexthdr) {
    case IPPROTO_UDP:
      content = kIpUdp;
      break;
    case IPPROTO_FRAGMENT:
      content = kIpFragment;
      break;
    case IPPROTO_HOPOPTS:
    case IPPROTO_ROUTING:
    case IPPROTO_DSTOPTS:
      content = kIpOptions;
      break;
    default:
      return kIpOther;
  }
  for (int i = 0; i < 4; ++i) {
    ((__u32*)flow->address)[i] = ip->saddr.in6_u.u6_addr32[i];
    ((__u32*)flow->endpoint.address)[i] = ip->daddr.in6_u.u6_addr32[i];
  }
  flow->endpoint.port = 0;
  flow->endpoint.ip_version = 6;
  return content;
}

// Both write the header of a datagram from the endpoint to the client. `label` is the IPv4
// identification or the IPv6 flow label.
static __always_inline void WriteIpv4(const struct BpfFlow* flow, __u32 udp_bytes, __u8 hop_limit,
                                      __u16 label, struct iphdr* ip) {
  const __u32 source = *(const __u32*)flow->endpoint.address;
  const __u32 destination = *(const __u32*)flow->address;
  const __be16 words[] = {bpf_htons(0x4500), bpf_htons(sizeof *ip + udp_bytes), label,
                          bpf_htons(kDoNotFragment), bpf_htons(hop_limit << 8 | IPPROTO_UDP)};
  __u64 sum = (__u64)source + destination;
#pragma clang loop unroll(full)
  for (int i = 0; i < 5; ++i) sum += ((__be16*)ip)[i] = words[i];
  ip->check = ~FoldSum(sum);
  ip->saddr = source;
  ip->daddr = destination;
}

static __always_inline void WriteIpv6(const struct BpfFlow* flow, __u32 udp_bytes, __u8 hop_limit,
                                      __u16 label, struct ipv6hdr* ip) {
  *(__be32*)ip = bpf_htonl(6 << 28 | label);
  ip->payload_len = bpf_htons(udp_bytes);
  ip->nexthdr = IPPROTO_UDP;
  ip->hop_limit = hop_limit;
  for (int i = 0; i < 4; ++i) {
    ip->saddr.in6_u.u6_addr32[i] = ((const __u32*)flow->endpoint.address)[i];
    ip->daddr.in6_u.u6_addr32[i] = ((const __u32*)flow->address)[i];
  }
}
