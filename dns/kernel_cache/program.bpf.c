// The tc programs of the kernel cache. They answer only a client to which one of the agent's
// sockets has recently sent a response through the same interface. That response shows that the
// kernel delivers this client's queries to us, whatever the addresses, routes, NAT and firewall
// rules are. Every other packet goes on unchanged.
//
// dns/bpf/packet.bpf.h has the verifier's rules.
#include "dns/bpf/cache.bpf.h"
// This needs the types above.
#include <linux/pkt_cls.h>

enum {
  kNextProgram = TC_ACT_UNSPEC,
  kCacheSocketsMax = 4096,
  kCacheClientsMax = 16384,  // The least recently used is forgotten.
  kCacheClientSeconds = 30,  // How long one response from a socket admits its client.
  kLoopbackIndex = 1,
  kMacWords = 2 * ETH_ALEN / 4,
  // The start of the source MAC address of a response on its way from one loopback hook to the other.
  kLoopbackMarker = 0x50686172,
};

struct ClientKey {
  struct BpfFlow flow;
  __u32 link_index;
};

struct Client {
  __u64 expires_ns;
  __u32 epoch;
  __u32 macs[kMacWords];  // Destination and source of responses.
  __u32 hop_limit;
  __u32 padding;
};

struct Packet {
  struct ClientKey key;
  struct Client client;
  struct udphdr udp;
  __u32 macs[kMacWords];
  __u32 header_bytes;  // Up to the end of the UDP header.
  __u32 ip_payload_bytes;
  __u32 hop_limit;
  __u64 cookie;
  __u64 sum;
};

// The agent's UDP sockets, by their cookies.
MAP(own_sockets, BPF_MAP_TYPE_HASH, __u64, struct CacheSocket, kCacheSocketsMax);
MAP(clients, BPF_MAP_TYPE_LRU_HASH, struct ClientKey, struct Client, kCacheClientsMax);
MAP(packets, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, struct Packet, 1);

// All that other traffic costs.
static __always_inline int MayBeUdp(const struct __sk_buff* skb) {
  const struct ethhdr* ethernet = (void*)(long)skb->data;
  const struct iphdr* ip = (const void*)(ethernet + 1);
  if ((const void*)(ip + 1) > (void*)(long)skb->data_end) return 0;
  if (ethernet->h_proto == bpf_htons(ETH_P_IP)) return ip->protocol == IPPROTO_UDP;
  return ethernet->h_proto == bpf_htons(ETH_P_IPV6) &&
         ((const struct ipv6hdr*)ip)->nexthdr == IPPROTO_UDP;
}

static __always_inline int ReadPacket(const struct __sk_buff* skb, struct Packet* packet) {
  const struct ethhdr* ethernet = (void*)(long)skb->data;
  const void* end = (void*)(long)skb->data_end;
  const struct iphdr* v4 = (const void*)(ethernet + 1);
  const struct ipv6hdr* v6 = (const void*)(ethernet + 1);
  if ((const void*)v4 + sizeof *v4 + sizeof packet->udp > end || skb->vlan_present) return 0;
  for (int i = 0; i < kMacWords; ++i) packet->macs[i] = ((const __u32*)ethernet)[i];
  packet->key.link_index = skb->ifindex;
  if (ethernet->h_proto == bpf_htons(ETH_P_IP)) {
    if (ReadIpv4(v4, &packet->key.flow) != kIpUdp) return 0;
    packet->udp = *(const struct udphdr*)(v4 + 1);
    packet->header_bytes = sizeof *ethernet + sizeof *v4 + sizeof packet->udp;
    packet->ip_payload_bytes = bpf_ntohs(v4->tot_len) - sizeof *v4;
    packet->hop_limit = v4->ttl;
    return 1;
  }
  if ((const void*)v6 + sizeof *v6 + sizeof packet->udp > end) return 0;
  if (ReadIpv6(v6, &packet->key.flow) != kIpUdp) return 0;
  packet->udp = *(const struct udphdr*)(v6 + 1);
  packet->header_bytes = sizeof *ethernet + sizeof *v6 + sizeof packet->udp;
  packet->ip_payload_bytes = bpf_ntohs(v6->payload_len);
  packet->hop_limit = v6->hop_limit;
  return 1;
}

// Returns 1 if the packet is from one of our sockets, and then admits its destination as a client.
static __always_inline int LearnClient(struct __sk_buff* skb, const struct CacheShared* shared,
                                       struct Packet* packet) {
  packet->cookie = bpf_get_socket_cookie(skb);
  const struct CacheSocket* own = bpf_map_lookup_elem(&own_sockets, &packet->cookie);
  if (!own) return 0;
  struct BpfFlow* const flow = &packet->key.flow;
  for (int i = 0; i < 4; ++i) {
    const __u32 source = ((const __u32*)flow->address)[i];
    ((__u32*)flow->address)[i] = ((const __u32*)flow->endpoint.address)[i];
    ((__u32*)flow->endpoint.address)[i] = source;
  }
  flow->endpoint.port = packet->udp.source;
  // On loopback we see queries after NAT, and on other interfaces before it.
  if (skb->ifindex == kLoopbackIndex &&
      (!own->is_wildcard || own->endpoint.port != packet->udp.source)) {
    flow->endpoint = own->endpoint;
  }
  for (int i = 0; i < kMacWords; ++i) packet->client.macs[i] = packet->macs[i];
  packet->client.expires_ns = bpf_ktime_get_coarse_ns() + kCacheClientSeconds * 1000000000ULL;
  packet->client.epoch = RELOAD(shared->clients_epoch);
  packet->client.hop_limit = packet->hop_limit;
  // An update takes locks, so an entry that is still right is renewed once a second.
  const struct Client* known = bpf_map_lookup_elem(&clients, &packet->key);
  if (!known || known->epoch != packet->client.epoch ||
      known->expires_ns + 1000000000 < packet->client.expires_ns ||
      !IsSameMac(known->macs, packet->macs)) {
    bpf_map_update_elem(&clients, &packet->key, &packet->client, BPF_ANY);
  }
  return 1;
}

static __always_inline int FindClient(const struct CacheShared* shared, __u64 now_ns,
                                      struct Packet* packet) {
  packet->key.flow.endpoint.port = packet->udp.dest;
  const struct Client* known = bpf_map_lookup_elem(&clients, &packet->key);
  if (!known) return 0;
  packet->client = *known;
  const __u8 *query = (const __u8*)packet->macs, *response = (const __u8*)packet->client.macs;
  return packet->client.epoch == RELOAD(shared->clients_epoch) &&
         now_ns < packet->client.expires_ns && IsSameMac(query, response + ETH_ALEN) &&
         IsSameMac(query + ETH_ALEN, response);
}

// Virtual interfaces deliver unfinished checksums, which cover only the pseudo-header.
static __always_inline int HasValidChecksum(const struct Packet* packet,
                                            const struct CacheWork* work) {
  const struct udphdr* udp = &packet->udp;
  if (udp->check == 0) return packet->key.flow.endpoint.ip_version == 4;
  const __u64 pseudo = SumPseudoHeader(&packet->key.flow, udp->len);
  if (FoldSum(pseudo) == udp->check) return 1;
  return IsValidSum(pseudo + SumWords(udp, 2) +
                    SumChunks(work->asked.query, RELOAD(work->asked.query_bytes), kQueryChunksMax));
}

static __always_inline int ReadQuery(struct __sk_buff* skb, const struct Packet* packet,
                                     struct CacheWork* work) {
  const __u64 bytes = BeginQuery(work, packet->ip_payload_bytes, packet->udp.source);
  return bpf_skb_load_bytes(skb, packet->header_bytes, work->asked.query, bytes) == 0 &&
         HasValidChecksum(packet, work);
}

// Replaces the query, after which a failure has to drop the packet.
static __always_inline int WriteResponse(struct __sk_buff* skb, struct Packet* packet,
                                         struct CacheWork* work) {
  const struct BpfFlow* flow = &packet->key.flow;
  packet->sum = WriteHeaders(flow, packet->client.hop_limit, work);
  if (bpf_skb_change_tail(skb, ETH_HLEN + ResponseBytes(work), 0) != 0) return 0;
  if (bpf_skb_store_bytes(skb, 0, packet->client.macs, 2 * ETH_ALEN, 0) != 0 ||
      bpf_skb_store_bytes(skb, ETH_HLEN, ResponsePacket(work), ResponseBytes(work), 0) != 0) {
    return 0;
  }
  // The helper knows whether the checksum is to stay unfinished, and then ignores the second call.
  const __u32 at = packet->header_bytes - sizeof packet->udp.check;
  const __u64 pseudo = FoldSum(SumPseudoHeader(flow, work->frame.udp.len));
  return bpf_l4_csum_replace(skb, at, 0, pseudo, BPF_F_PSEUDO_HDR) == 0 &&
         bpf_l4_csum_replace(skb, at, 0, FoldSum(packet->sum),
                             BPF_F_MARK_MANGLED_0 | BPF_F_MARK_ENFORCE) == 0;
}

static __always_inline int Answer(struct __sk_buff* skb, struct CacheShared* shared,
                                  struct Packet* packet, int is_loopback) {
  const __u32 udp_bytes = bpf_ntohs(packet->udp.len);
  if (udp_bytes != packet->ip_payload_bytes || !IsCacheableSize(udp_bytes) ||
      packet->udp.source == 0 || skb->gso_size != 0) {
    return kNextProgram;
  }
  const __u32 first = 0;
  struct CacheWork* work = bpf_map_lookup_elem(&cache_work, &first);
  if (!work) return kNextProgram;
  if (!IsCacheLeased(shared, work) || !FindClient(shared, work->now_ns, packet) ||
      !ReadQuery(skb, packet, work) || !AnswerFromCache(shared, work, &packet->key.flow)) {
    return kNextProgram;
  }
  if (is_loopback) packet->client.macs[kMacWords - 1] = kLoopbackMarker;
  if (!WriteResponse(skb, packet, work)) {
    CountInCache(work, kCacheSendFailed);
    return TC_ACT_SHOT;
  }
  CountInCache(work, work->counter);
  skb->mark = 0;
  return bpf_redirect(skb->ifindex, is_loopback ? BPF_F_INGRESS : 0);
}

static __always_inline int HasLinkLocalAddress(const struct BpfFlow* flow) {
  return flow->endpoint.ip_version == 6 &&
         (flow->address[0] == 0xfe || flow->endpoint.address[0] == 0xfe);
}

enum Hook { kIngress, kEgress, kLoopbackEgress };

static __always_inline int Run(struct __sk_buff* skb, enum Hook hook) {
  if (!MayBeUdp(skb)) return kNextProgram;
  const __u32 first = 0;
  struct Packet* packet = bpf_map_lookup_elem(&packets, &first);
  if (!packet) return kNextProgram;
  struct CacheShared* shared = bpf_map_lookup_elem(&cache_shared, &first);
  if (!shared) return kNextProgram;
  if (!ReadPacket(skb, packet)) return kNextProgram;
  if (hook != kIngress && LearnClient(skb, shared, packet)) return kNextProgram;
  if (hook == kEgress) return kNextProgram;
  if (hook == kLoopbackEgress) {
    // A response that is routed through loopback does not reach a socket of another interface.
    const struct bpf_sock* sender = skb->sk;
    if (!sender) return kNextProgram;
    if (sender->bound_dev_if > kLoopbackIndex || HasLinkLocalAddress(&packet->key.flow)) {
      return kNextProgram;
    }
  }
  return Answer(skb, shared, packet, hook == kLoopbackEgress);
}

SEC("tc") int pharos_in(struct __sk_buff* skb) { return Run(skb, kIngress); }
SEC("tc") int pharos_out(struct __sk_buff* skb) { return Run(skb, kEgress); }

// A response that reuses the query's packet also has the query's connection tracking state, so NAT
// would not be reversed and a firewall would not see it as a reply. The redirection to the ingress
// removes that state, and with it the route, which the second program looks up again.
SEC("tc") int pharos_lo_out(struct __sk_buff* skb) { return Run(skb, kLoopbackEgress); }

SEC("tc") int pharos_lo_in(struct __sk_buff* skb) {
  const __u32* macs = (void*)(long)skb->data;
  if ((const void*)(macs + kMacWords) > (void*)(long)skb->data_end) return kNextProgram;
  if (macs[kMacWords - 1] != kLoopbackMarker) return kNextProgram;
  return bpf_redirect_neigh(skb->ifindex, 0, 0, 0);
}

char program_license[] SEC("license") = "Apache-2.0";
