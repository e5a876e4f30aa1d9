// Runs in the kernel for each packet that an interface receives. It redirects a packet to AF_XDP only
// if the agent can answer it there, and passes every other packet to the kernel unchanged. It drops
// nothing.
//
// A redirected frame has the MAC address of the next hop in place of its source address, and the MTU
// of the route in place of its EtherType.
//
// Without CAP_PERFMON the verifier allows only constant offsets into a packet.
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
  kFragmentBits = 0x3fff,  // "More fragments" and the offset.
  kLookupTimeoutNs = 1000000000,
  kTaken = kXdpPassReasons,  // In place of a reason: the checks so far have passed.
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
  const __u8* at = (const __u8*)udp;
#pragma clang loop unroll(disable)
  for (; length >= 4; length -= 4) {
    if ((const void*)(at + 4) > end) return kXdpPassLength;
    sum += *(const __u32*)at;
    at += 4;
    barrier_var(at);
  }
  if (length & 2) {
    if ((const void*)(at + 2) > end) return kXdpPassLength;
    sum += *(const __u16*)at;
    at += 2;
    barrier_var(at);
  }
  if (length & 1) {
    if ((const void*)(at + 1) > end) return kXdpPassLength;
    sum += bpf_htons(*at << 8);
  }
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

// Asks the agent for a lookup when one is due. Returns null if there is no current entry. The map
// grows only as fast as the agent takes requests, however many source addresses a flood has.
static __always_inline const struct XdpNextHop* FindNextHop(struct XdpClient* client,
                                                            const __u8* sender, __u32 generation) {
  const __u64 now = bpf_ktime_get_coarse_ns();
  struct XdpNextHop* hop = bpf_map_lookup_elem(&next_hops, client);
  if (hop && (hop->generation != generation || (hop->was_sender && !IsSameMac(hop->mac, sender)))) {
    hop = 0;
  }
  if (hop && now < hop->look_up_at_ns) return hop;
  if (hop) hop->look_up_at_ns = now + kLookupTimeoutNs;
  struct XdpLookup* request = bpf_ringbuf_reserve(&lookups, sizeof *request, 0);
  if (!request) return hop;
  request->client = *client;
  __builtin_memcpy(request->sender, sender, ETH_ALEN);
  const struct XdpNextHop pending = {.look_up_at_ns = now + kLookupTimeoutNs,
                                     .generation = generation,
                                     .pass_reason = kXdpPassNextHop};
  // Before the agent sees the request, so that this cannot overwrite its result.
  if (!hop) bpf_map_update_elem(&next_hops, client, &pending, BPF_ANY);
  bpf_ringbuf_submit(request, 0);
  return hop;
}

static __always_inline int Take(struct xdp_md* context) {
  struct ethhdr* ethernet = (void*)(long)context->data;
  const void* end = (void*)(long)context->data_end;
  const __u32 first = 0, queue = context->rx_queue_index;
  const struct XdpSettings* own = bpf_map_lookup_elem(&settings, &first);
  if (!own || (const void*)(ethernet + 1) > end) return kXdpPassOther;
  if (!IsSameMac(ethernet->h_dest, own->mac)) return kXdpPassOther;
  struct XdpClient client __attribute__((aligned(8))) = {};
  int reason;
  switch (bpf_ntohs(ethernet->h_proto)) {
    case ETH_P_IP:
      reason = CheckIpv4((const void*)(ethernet + 1), end, &client);
      break;
    case ETH_P_IPV6:
      reason = CheckIpv6((const void*)(ethernet + 1), end, &client);
      break;
    case ETH_P_8021Q:
    case ETH_P_8021AD:
      return kXdpPassVlan;
    default:
      return kXdpPassOther;
  }
  if (reason != kTaken) return reason;
  const struct XdpNextHop* hop = FindNextHop(&client, ethernet->h_source, own->generation);
  if (!hop) return kXdpPassNextHop;
  if (hop->mtu == 0) return hop->pass_reason == kXdpPassRoute ? kXdpPassRoute : kXdpPassNextHop;
  if (bpf_redirect_map(&sockets, queue, XDP_PASS) != XDP_REDIRECT) return kXdpPassQueue;
  __builtin_memcpy(ethernet->h_source, hop->mac, ETH_ALEN);
  ethernet->h_proto = bpf_htons(hop->mtu);
  return kTaken;
}

SEC("xdp") int pharos_dns(struct xdp_md* context) {
  const __u32 reason = Take(context);
  if (reason == kTaken) return XDP_REDIRECT;
  __u64* count = bpf_map_lookup_elem(&passed, &reason);
  if (count) ++*count;
  return XDP_PASS;
}

char program_license[] SEC("license") = "Apache-2.0";
