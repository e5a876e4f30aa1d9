// Runs in the kernel for each packet that an interface receives. It redirects a packet to AF_XDP
// only if the agent can answer it there, and passes every other packet to the kernel unchanged. It
// drops nothing.
//
// A redirected frame has the MAC address of the next hop in place of its source address, the MTU
// in place of its EtherType, and the hop limit of the response in the second byte of its IP header.
//
// Without CAP_PERFMON the verifier is strict, and most so in older kernels, which
// tests/system/xdp_drivers_test.py runs:
//   - Offsets into a packet must be constant.
//   - It also follows branches that cannot be taken. So loops must be unrolled, and a pointer that
//     is known to be null must not be tested.
//   - Part of a stack word cannot be overwritten, so structures are kept in the map `scratch`.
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

#include "dns/xdp/program_types.h"

enum {
  kDnsHeaderBytes = 12,
  kChunkBytes = 16,
  kChunksMax = (sizeof(struct udphdr) + kXdpQueryBytesMax) / kChunkBytes,
  kFragmentBits = 0x3fff,  // "More fragments" and the offset.
  kLookupTimeoutNs = 1000000000,
  kTaken = kXdpPassReasons,  // In place of a reason: the checks so far have passed.
};

struct Scratch {
  struct XdpClient client;
  __u32 reason;
  struct XdpNextHop pending;
};

#define MAP(name, map_type, key_type, value_type, entries) \
  struct {                                                 \
    __uint(type, map_type);                                \
    __type(key, key_type);                                 \
    __type(value, value_type);                             \
    __uint(max_entries, entries);                          \
  } name SEC(".maps")

MAP(settings, BPF_MAP_TYPE_ARRAY, __u32, struct XdpSettings, 1);
MAP(endpoints, BPF_MAP_TYPE_HASH, struct XdpEndpoint, __u32, kXdpEndpointsMax);
MAP(next_hops, BPF_MAP_TYPE_LRU_HASH, struct XdpClient, struct XdpNextHop, kXdpClientsMax);
MAP(sockets, BPF_MAP_TYPE_XSKMAP, __u32, __u32, kXdpQueuesMax);
MAP(passed, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, __u64, kXdpPassReasons);
MAP(scratch, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, struct Scratch, 1);

// Clients whose next hop the agent is asked to look up.
struct {
  __uint(type, BPF_MAP_TYPE_RINGBUF);
  __uint(max_entries, kXdpLookupQueueBytes);
} lookups SEC(".maps");

static __always_inline int IsValidSum(__u64 sum) {
  sum = (sum & 0xffffffff) + (sum >> 32);
  for (int i = 0; i < 3; ++i) sum = (sum & 0xffff) + (sum >> 16);
  return sum == 0xffff;
}

static __always_inline __u64 SumWords(const void* bytes, int count) {
  __u64 sum = 0;
  for (int i = 0; i < count; ++i) sum += ((const __u32*)bytes)[i];
  return sum;
}

// Adds `length` bytes, up to those of the longest datagram. Returns 0 if the packet ends earlier.
static __always_inline int AddBytes(const __u8* at, __u64 length, const void* end, __u64* sum) {
#pragma clang loop unroll_count(kChunksMax)
  for (int i = 0; i < kChunksMax; ++i) {
    if (length < kChunkBytes) break;
    if ((const void*)(at + kChunkBytes) > end) return 0;
    *sum += SumWords(at, kChunkBytes / 4);
    at += kChunkBytes;
    length -= kChunkBytes;
    barrier_var(at);
    barrier_var(length);
  }
#pragma clang loop unroll(full)
  for (int bytes = kChunkBytes / 2; bytes > 0; bytes /= 2) {
    if (!(length & bytes)) continue;
    if ((const void*)(at + bytes) > end) return 0;
    *sum += bytes > 2    ? SumWords(at, bytes / 4)
            : bytes == 2 ? *(const __u16*)at
                         : bpf_htons(*at << 8);
    at += bytes;
    barrier_var(at);
  }
  return 1;
}

static __always_inline int IsSameMac(const void* a, const void* b) {
  const __u16 *x = a, *y = b;
  return x[0] == y[0] && x[1] == y[1] && x[2] == y[2];
}

// For a packet whose ports cannot be read: `reason` if it is for one of our addresses.
static __always_inline int IfOurs(const struct XdpClient* client, int reason) {
  return bpf_map_lookup_elem(&endpoints, &client->endpoint) ? reason : kXdpPassOther;
}

// `length` is what the IP header gives the datagram. Ethernet may pad the frame beyond it.
static __always_inline int CheckUdp(const struct udphdr* udp, const void* end, __u32 length,
                                    struct XdpClient* client) {
  if ((const void*)(udp + 1) > end || udp->dest == 0 || udp->source == 0) return kXdpPassOther;
  client->endpoint.port = udp->dest;
  if (!bpf_map_lookup_elem(&endpoints, &client->endpoint)) return kXdpPassOther;
  if (length != bpf_ntohs(udp->len) || length < sizeof *udp + kDnsHeaderBytes ||
      length > sizeof *udp + kXdpQueryBytesMax) {
    return kXdpPassLength;
  }
  const int has_checksum = udp->check != 0;
  __u64 sum = SumWords(client->address, 4) + SumWords(client->endpoint.address, 4) + udp->len +
              bpf_htons(IPPROTO_UDP);
  if (!AddBytes((const __u8*)udp, length, end, &sum)) return kXdpPassLength;
  // A virtual interface may deliver an unfinished checksum, which only the kernel can recognize.
  if (has_checksum ? !IsValidSum(sum) : client->endpoint.ip_version == 6) return kXdpPassChecksum;
  return kTaken;
}

static __always_inline int CheckIpv4(const struct iphdr* ip, const void* end,
                                     struct XdpClient* client) {
  if ((const void*)(ip + 1) > end || ip->version != 4 || ip->protocol != IPPROTO_UDP) {
    return kXdpPassOther;
  }
  *(__u32*)client->address = ip->saddr;
  *(__u32*)client->endpoint.address = ip->daddr;
  client->endpoint.ip_version = 4;
  if (ip->frag_off & bpf_htons(kFragmentBits)) return IfOurs(client, kXdpPassFragment);
  if (ip->ihl != sizeof *ip / 4) return IfOurs(client, kXdpPassIpOptions);
  if (!IsValidSum(SumWords(ip, sizeof *ip / 4))) return IfOurs(client, kXdpPassChecksum);
  return CheckUdp((const void*)(ip + 1), end, bpf_ntohs(ip->tot_len) - sizeof *ip, client);
}

static __always_inline int CheckIpv6(const struct ipv6hdr* ip, const void* end,
                                     struct XdpClient* client) {
  if ((const void*)(ip + 1) > end || ip->version != 6) return kXdpPassOther;
  for (int i = 0; i < 4; ++i) {
    ((__u32*)client->address)[i] = ip->saddr.in6_u.u6_addr32[i];
    ((__u32*)client->endpoint.address)[i] = ip->daddr.in6_u.u6_addr32[i];
  }
  client->endpoint.ip_version = 6;
  switch (ip->nexthdr) {
    case IPPROTO_UDP:
      return CheckUdp((const void*)(ip + 1), end, bpf_ntohs(ip->payload_len), client);
    case IPPROTO_FRAGMENT:
      return IfOurs(client, kXdpPassFragment);
    case IPPROTO_HOPOPTS:
    case IPPROTO_ROUTING:
    case IPPROTO_DSTOPTS:
      return IfOurs(client, kXdpPassIpOptions);
    default:
      return kXdpPassOther;
  }
}

// Asks the agent for the next hop of `work->client`. The map grows only as fast as the agent takes
// requests, however many source addresses a flood has.
static __always_inline void RequestLookup(struct Scratch* work, const __u8* sender, int is_new) {
  struct XdpLookup* request = bpf_ringbuf_reserve(&lookups, sizeof *request, 0);
  if (!request) return;
  request->client = work->client;
  __builtin_memcpy(request->sender, sender, ETH_ALEN);
  // Before the agent sees the request, so that this cannot overwrite its result.
  if (is_new) bpf_map_update_elem(&next_hops, &work->client, &work->pending, BPF_ANY);
  bpf_ringbuf_submit(request, 0);
}

static __always_inline int Take(struct xdp_md* context, const struct XdpSettings* own,
                                struct Scratch* work) {
  struct ethhdr* ethernet = (void*)(long)context->data;
  const void* end = (void*)(long)context->data_end;
  const __u32 queue = context->rx_queue_index;
  __u8* ip = (__u8*)(ethernet + 1);
  if ((const void*)(ip + 2) > end) return kXdpPassOther;
  if (!IsSameMac(ethernet->h_dest, own->mac)) return kXdpPassOther;
  __builtin_memset(&work->client, 0, sizeof work->client);
  int reason;
  switch (bpf_ntohs(ethernet->h_proto)) {
    case ETH_P_IP:
      reason = CheckIpv4((const void*)ip, end, &work->client);
      break;
    case ETH_P_IPV6:
      reason = CheckIpv6((const void*)ip, end, &work->client);
      break;
    case ETH_P_8021Q:
    case ETH_P_8021AD:
      return kXdpPassVlan;
    default:
      return kXdpPassOther;
  }
  if (reason != kTaken) return reason;
  const __u64 now = bpf_ktime_get_coarse_ns();
  struct XdpNextHop* hop = bpf_map_lookup_elem(&next_hops, &work->client);
  if (!hop || hop->generation != own->generation ||
      (hop->was_sender && !IsSameMac(hop->mac, ethernet->h_source))) {
    work->pending.look_up_at_ns = now + kLookupTimeoutNs;
    work->pending.generation = own->generation;
    work->pending.pass_reason = kXdpPassNextHop;
    RequestLookup(work, ethernet->h_source, 1);
    return kXdpPassNextHop;
  }
  if (now >= hop->look_up_at_ns) {
    hop->look_up_at_ns = now + kLookupTimeoutNs;
    RequestLookup(work, ethernet->h_source, 0);
  }
  if (hop->mtu == 0) return hop->pass_reason < kTaken ? hop->pass_reason : kXdpPassNextHop;
  if (bpf_redirect_map(&sockets, queue, XDP_PASS) != XDP_REDIRECT) return kXdpPassQueue;
  __builtin_memcpy(ethernet->h_source, hop->mac, ETH_ALEN);
  ethernet->h_proto = bpf_htons(hop->mtu);
  ip[1] = hop->hop_limit;
  return kTaken;
}

SEC("xdp") int pharos_dns(struct xdp_md* context) {
  const __u32 first = 0;
  const struct XdpSettings* own = bpf_map_lookup_elem(&settings, &first);
  if (!own) return XDP_PASS;
  struct Scratch* work = bpf_map_lookup_elem(&scratch, &first);
  if (!work) return XDP_PASS;
  work->reason = Take(context, own, work);
  if (work->reason == kTaken) return XDP_REDIRECT;
  __u64* count = bpf_map_lookup_elem(&passed, &work->reason);
  if (count) ++*count;
  return XDP_PASS;
}

char program_license[] SEC("license") = "Apache-2.0";
