// The tc programs of the kernel cache. They answer only a client to which one of the agent's
// sockets has recently sent a response through the same interface. That response shows that the
// kernel delivers this client's queries to us, whatever the addresses, routes, NAT and firewall
// rules are, provided that these treat all of its queries alike. LinkGuard finds out where they do.
// Every other packet goes on unchanged.
//
// dns/bpf/packet.bpf.h has the verifier's rules.
#include "dns/bpf/cache.bpf.h"
// This needs the types above.
#include <linux/pkt_cls.h>

enum {
  kNextProgram = TC_ACT_UNSPEC,
  kCacheSocketsMax = 4096,
  kCacheClientsMax = 16384,  // The least recently used is forgotten.
  kCacheClientSeconds = 5,   // How long one response from a socket admits its client.
  // Of `flows` and `answers`. There are far more ephemeral ports, so most flows count as new.
  kSlotBits = 12,
  // Resolvers repeat a query that got no response after a time between these.
  kRetryMillisecondsMin = 100,
  kRetrySecondsMax = 10,
  kFrameBytesMax = 256,
  kLoopbackIndex = 1,
  kMacWords = 2 * ETH_ALEN / 4,
  // The start of the source MAC address of a response on its way from one loopback hook to the other.
  kLoopbackMarker = 0x50686172,
};

struct ClientKey {
  struct BpfFlow flow;
  __u32 link_index;
};

enum Hook { kIngress, kEgress, kLoopbackEgress, kHooks };

struct Client {
  __u64 expires_ns;  // For any of its ports.
  __u64 suspended_until_ns;
  __u32 epoch;
  __u32 macs[kMacWords];  // Destination and source of responses.
  __u32 hop_limit;
  __u32 source_nat;  // These three are the link's.
  __u32 first_port, last_port;
};

// One port of a client. A firewall may go on accepting an established flow while it refuses new
// ones, so a response to a flow that has been seen before admits only that flow.
struct Flow {
  __u64 hash;
  __u64 expires_ns;
  __u64 epoch;
};

enum AnswerState { kSent, kRetried, kAlwaysRepeated };

// A response from the cache.
struct Answer {
  __u64 hash;  // Of the socket, the flow and the query with its ID.
  __u64 sent_ns;
  __u64 state;
};

struct Packet {
  struct ClientKey key;
  struct Client client;
  struct udphdr udp;
  __u32 macs[kMacWords];
  __u32 header_bytes;  // Up to the end of the UDP header.
  __u32 ip_payload_bytes;
  __u32 hop_limit;
  __u32 sender[4];  // The address of the client's socket.
  __u32 slot;
  __u32 frame_bytes;
  __u64 flow_hash;
  __u64 answer_hash;
  __u64 is_new_flow;
  __u64 cookie;
  __u64 sum;
  __u8 frame[kFrameBytesMax];
};

// The agent's UDP sockets, by their cookies.
MAP(own_sockets, BPF_MAP_TYPE_HASH, __u64, struct CacheSocket, kCacheSocketsMax);
MAP_WITH_FLAGS(links, BPF_MAP_TYPE_HASH, __u32, struct CacheLink, kCacheLinksMax,
               BPF_F_NO_PREALLOC);
// Addresses whose queries NAT spreads over several servers.
MAP(balanced, BPF_MAP_TYPE_HASH, struct CacheAddress, __u32, kCacheBalancedMax);
MAP(clients, BPF_MAP_TYPE_LRU_HASH, struct ClientKey, struct Client, kCacheClientsMax);
MAP(flows, BPF_MAP_TYPE_ARRAY, __u32, struct Flow, 1 << kSlotBits);
MAP(answers, BPF_MAP_TYPE_ARRAY, __u32, struct Answer, 1 << kSlotBits);
// One for each hook, because the egress runs while the ingress sends a response.
MAP(packets, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, struct Packet, kHooks);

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

static __always_inline __u64 Mix(__u64 hash, __u64 value) {
  return (hash ^ hash >> 32 ^ value) * 0x9e3779b97f4a7c15;
}

static __always_inline void HashFlow(struct Packet* packet, __be16 client_port) {
  packet->flow_hash = Mix(0, SumWords(&packet->key, sizeof packet->key / 4) << 16 | client_port);
}

// After HashFlow. The slot may hold another flow.
static __always_inline struct Flow* FindFlow(struct Packet* packet) {
  packet->slot = RELOAD(packet->flow_hash) >> (64 - kSlotBits);
  return bpf_map_lookup_elem(&flows, &packet->slot);
}

// After HashFlow.
static __always_inline void NoteFlow(struct Packet* packet) {
  struct Flow* flow = FindFlow(packet);
  if (!flow) return;
  packet->is_new_flow = 0;
  if (flow->hash == packet->flow_hash) return;
  packet->is_new_flow = 1;
  flow->expires_ns = 0;
  flow->hash = packet->flow_hash;
}

static __always_inline int IsPortCovered(const struct Client* client, __be16 port) {
  return bpf_ntohs(port) >= client->first_port && bpf_ntohs(port) <= client->last_port;
}

// `packet->client` has its epoch and its expiry.
static __always_inline void AdmitClient(const struct CacheShared* shared, struct Packet* packet) {
  struct Client* const client = &packet->client;
  if (!RELOAD(shared->admits_clients)) return;
  const struct CacheLink* link = bpf_map_lookup_elem(&links, &packet->key.link_index);
  if (!link) return;
  client->first_port = link->first_port;
  client->last_port = link->last_port;
  client->source_nat = link->source_nat;
  if (!IsPortCovered(client, packet->udp.dest)) return;
  for (int i = 0; i < kMacWords; ++i) client->macs[i] = packet->macs[i];
  client->hop_limit = packet->hop_limit;
  client->suspended_until_ns = 0;
  struct Flow* flow = FindFlow(packet);
  if (!flow) return;
  flow->epoch = client->epoch;
  flow->expires_ns = client->expires_ns;
  if (!RELOAD(packet->is_new_flow)) client->expires_ns = 0;
  struct Client* known = bpf_map_lookup_elem(&clients, &packet->key);
  if (!known || known->epoch != client->epoch || !IsSameMac(known->macs, packet->macs)) {
    bpf_map_update_elem(&clients, &packet->key, client, BPF_ANY);
  } else if (known->expires_ns + 1000000000 < client->expires_ns) {
    known->expires_ns = client->expires_ns;  // Once a second, as other CPUs read it.
  }
}

// Returns 1 if the packet is from one of our sockets, and then admits its destination as a client.
static __always_inline int LearnClient(struct __sk_buff* skb, const struct CacheShared* shared,
                                       struct Packet* packet, int is_loopback) {
  packet->cookie = bpf_get_socket_cookie(skb);
  const struct CacheSocket* own = bpf_map_lookup_elem(&own_sockets, &packet->cookie);
  if (!own) return 0;
  // Before all that admits a client, as the agent raises the epoch after changing that.
  packet->client.epoch = RELOAD(shared->clients_epoch);
  packet->client.expires_ns = NowWithLoadBarrier() + kCacheClientSeconds * 1000000000ULL;
  struct BpfFlow* const flow = &packet->key.flow;
  for (int i = 0; i < 4; ++i) {
    const __u32 source = ((const __u32*)flow->address)[i];
    ((__u32*)flow->address)[i] = ((const __u32*)flow->endpoint.address)[i];
    ((__u32*)flow->endpoint.address)[i] = source;
  }
  flow->endpoint.port = packet->udp.source;
  // On loopback we see queries after NAT, and on other interfaces before it.
  if (is_loopback) {
    if (skb->mark != 0) {  // The input rules may need it, and our responses would lack it.
      struct CacheLink* link = bpf_map_lookup_elem(&links, &packet->key.link_index);
      if (link) link->marked_ns = bpf_ktime_get_coarse_ns();
      return 1;
    }
    if (!own->is_wildcard || own->endpoint.port != packet->udp.source) {
      flow->endpoint = own->endpoint;
    }
  } else {
    // The firewall has been inspected for these ports only.
    if (own->endpoint.port != packet->udp.source && packet->udp.source != bpf_htons(kCacheDnsPort)) {
      return 1;
    }
    if (bpf_map_lookup_elem(&balanced, flow->endpoint.address)) return 1;
  }
  HashFlow(packet, packet->udp.dest);
  NoteFlow(packet);
  AdmitClient(shared, packet);
  return 1;
}

static __always_inline int FindClient(const struct CacheShared* shared, __u64 now_ns,
                                      struct Packet* packet) {
  const struct Client* known = bpf_map_lookup_elem(&clients, &packet->key);
  if (!known) return 0;
  packet->client = *known;
  const __u8 *query = (const __u8*)packet->macs, *response = (const __u8*)packet->client.macs;
  if (packet->client.epoch != RELOAD(shared->clients_epoch) ||
      !IsSameMac(query, response + ETH_ALEN) || !IsSameMac(query + ETH_ALEN, response) ||
      !IsPortCovered(&packet->client, packet->udp.source)) {
    return 0;
  }
  HashFlow(packet, packet->udp.source);
  if (now_ns < packet->client.expires_ns) return 1;
  const struct Flow* flow = FindFlow(packet);
  if (!flow) return 0;
  return flow->hash == packet->flow_hash && flow->epoch == packet->client.epoch &&
         now_ns < flow->expires_ns;
}

static __always_inline int HasLinkLocalAddress(const struct BpfFlow* flow) {
  return flow->endpoint.ip_version == 6 &&
         (flow->address[0] == 0xfe || flow->endpoint.address[0] == 0xfe);
}

static __always_inline int IsFromLoopback(const struct BpfFlow* flow) {
  if (flow->endpoint.ip_version == 4) return flow->address[0] == IN_LOOPBACKNET;
  const __u32* words = (const __u32*)flow->address;
  return (words[0] | words[1] | words[2] | (words[3] ^ bpf_htonl(1))) == 0;
}

// Whether a query on loopback is as its socket has sent it, and a response can reach that socket.
// One that is routed through loopback does not reach a socket of another interface, and reversing
// source NAT after the output hook would make its source a martian.
static __always_inline int IsPlainLocalQuery(const struct __sk_buff* skb, struct Packet* packet) {
  const struct bpf_sock* sender = skb->sk;
  if (!sender) return 0;
  struct BpfFlow* const flow = &packet->key.flow;
  for (int i = 0; i < 4; ++i) packet->sender[i] = 0;
  if (RELOAD(flow->endpoint.ip_version) == 4) {
    packet->sender[0] = RELOAD(sender->src_ip4);
  } else {
#pragma clang loop unroll(full)
    for (int i = 0; i < 4; ++i) packet->sender[i] = RELOAD(sender->src_ip6[i]);
  }
  __u32 difference = skb->mark | (sender->src_port ^ bpf_ntohs(packet->udp.source));
  if (SumWords(packet->sender, 4) != 0) {
    for (int i = 0; i < 4; ++i) {
      difference |= packet->sender[i] ^ ((const __u32*)flow->address)[i];
      ((__u32*)flow->address)[i] = packet->sender[i];
    }
  }
  if (difference == 0) return sender->bound_dev_if <= kLoopbackIndex && !HasLinkLocalAddress(flow);
  // The socket's response will not show that the firewall accepts the client's other queries.
  HashFlow(packet, bpf_htons(sender->src_port));
  NoteFlow(packet);
  return 0;
}

// After IsPlainLocalQuery and FindClient. Masquerading never chooses a loopback address.
static __always_inline int MayHideSourceNat(const struct Packet* packet) {
  if (packet->client.source_nat == kCacheNoSourceNat || SumWords(packet->sender, 4) != 0) return 0;
  return packet->client.source_nat == kCacheAnySourceNat || !IsFromLoopback(&packet->key.flow);
}

static __always_inline struct Answer* FindAnswer(struct Packet* packet) {
  packet->slot = RELOAD(packet->answer_hash) >> (64 - kSlotBits);
  return bpf_map_lookup_elem(&answers, &packet->slot);
}

static __always_inline void SuspendClient(struct Packet* packet) {
  struct Client* known = bpf_map_lookup_elem(&clients, &packet->key);
  if (known) known->suspended_until_ns = packet->client.suspended_until_ns;
}

// A socket that repeats a query with its ID after a pause has not got our response. If it repeats
// it at once, or also after the agent's socket has responded, it just does not change its IDs.
static __always_inline void NoticeLoss(struct Packet* packet, struct CacheWork* work) {
  packet->answer_hash = Mix(Mix(packet->flow_hash, packet->cookie), work->asked.query[0]);
  packet->answer_hash = Mix(RELOAD(packet->answer_hash),
                            SumChunks(work->asked.query, RELOAD(work->asked.query_bytes),
                                      kQueryChunksMax));
  struct Answer* answer = FindAnswer(packet);
  if (!answer) return;
  if (answer->hash != packet->answer_hash || RELOAD(answer->state) == kAlwaysRepeated) return;
  if (RELOAD(answer->state) == kRetried) {
    answer->state = kAlwaysRepeated;
    packet->client.suspended_until_ns = 0;
    return SuspendClient(packet);
  }
  const __u64 pause_ns = work->now_ns - answer->sent_ns;
  if (pause_ns < kRetryMillisecondsMin * 1000000ULL || pause_ns > kRetrySecondsMax * 1000000000ULL) {
    answer->state = kAlwaysRepeated;
    return;
  }
  answer->state = kRetried;
  packet->client.suspended_until_ns = work->now_ns + kCacheSuspensionSeconds * 1000000000ULL;
  SuspendClient(packet);
  CountInCache(work, kCacheLost);
  struct CacheLink* link = bpf_map_lookup_elem(&links, &packet->key.link_index);
  if (link) link->lost_ns = work->now_ns;
}

static __always_inline void NoteAnswer(struct Packet* packet, const struct CacheWork* work) {
  struct Answer* answer = FindAnswer(packet);
  if (!answer) return;
  if (answer->hash == packet->answer_hash) return;
  answer->hash = packet->answer_hash;
  answer->sent_ns = work->now_ns;
  answer->state = kSent;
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
  packet->sum = WriteHeaders(flow, packet->client.hop_limit, packet->answer_hash >> 32, work);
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

static __always_inline __u64 FrameBytes(const struct Packet* packet) {
  return Masked(RELOAD(packet->frame_bytes) - 1, kFrameBytesMax - 1) + 1;
}

// The egress has refused the response, so the query goes on to the socket after all.
static __always_inline int RestoreQuery(struct __sk_buff* skb, struct Packet* packet) {
  if (bpf_skb_change_tail(skb, FrameBytes(packet), 0) != 0) return TC_ACT_SHOT;
  if (bpf_skb_store_bytes(skb, 0, packet->frame, FrameBytes(packet), 0) != 0) return TC_ACT_SHOT;
  return kNextProgram;
}

static __always_inline int Respond(struct __sk_buff* skb, struct Packet* packet,
                                   struct CacheWork* work, int is_loopback) {
  if (is_loopback) {
    packet->client.macs[kMacWords - 1] = kLoopbackMarker;
    NoteFlow(packet);  // Connection tracking sees our response.
  } else if (bpf_skb_load_bytes(skb, 0, packet->frame, FrameBytes(packet)) != 0) {
    return kNextProgram;
  }
  if (!WriteResponse(skb, packet, work)) {
    CountInCache(work, kCacheSendFailed);
    return TC_ACT_SHOT;
  }
  // Unlike bpf_redirect, this tells whether a program, a queue or the driver drops the packet.
  if (!is_loopback && bpf_clone_redirect(skb, skb->ifindex, 0) != 0) {
    CountInCache(work, kCacheSendFailed);
    return RestoreQuery(skb, packet);
  }
  CountInCache(work, work->counter);
  NoteAnswer(packet, work);
  return is_loopback ? bpf_redirect(skb->ifindex, BPF_F_INGRESS) : TC_ACT_SHOT;
}

static __always_inline int Answer(struct __sk_buff* skb, struct CacheShared* shared,
                                  struct Packet* packet, int is_loopback) {
  const __u32 udp_bytes = bpf_ntohs(packet->udp.len);
  packet->frame_bytes = skb->len;
  if (udp_bytes != packet->ip_payload_bytes || !IsCacheableSize(udp_bytes) ||
      packet->udp.source == 0 || skb->gso_size != 0 || packet->frame_bytes > kFrameBytesMax) {
    return kNextProgram;
  }
  packet->key.flow.endpoint.port = packet->udp.dest;
  if (is_loopback ? !IsPlainLocalQuery(skb, packet) : skb->mark != 0) return kNextProgram;
  const __u32 first = 0;
  struct CacheWork* work = bpf_map_lookup_elem(&cache_work, &first);
  if (!work) return kNextProgram;
  if (!IsCacheLeased(shared, work) || !FindClient(shared, work->now_ns, packet) ||
      (is_loopback && MayHideSourceNat(packet)) || !ReadQuery(skb, packet, work)) {
    return kNextProgram;
  }
  if (!is_loopback) packet->cookie = bpf_get_socket_cookie(skb);  // Known behind a veth, or else 0.
  NoticeLoss(packet, work);
  if (work->now_ns < RELOAD(packet->client.suspended_until_ns) ||
      !AnswerFromCache(shared, work, &packet->key.flow)) {
    return kNextProgram;
  }
  return Respond(skb, packet, work, is_loopback);
}

static __always_inline int Run(struct __sk_buff* skb, enum Hook hook) {
  if (!MayBeUdp(skb)) return kNextProgram;
  const __u32 first = 0, own = hook;
  struct Packet* packet = bpf_map_lookup_elem(&packets, &own);
  if (!packet) return kNextProgram;
  struct CacheShared* shared = bpf_map_lookup_elem(&cache_shared, &first);
  if (!shared) return kNextProgram;
  if (!ReadPacket(skb, packet)) return kNextProgram;
  const int is_loopback = hook == kLoopbackEgress;
  if (hook != kIngress && LearnClient(skb, shared, packet, is_loopback)) return kNextProgram;
  if (hook == kEgress) return kNextProgram;
  return Answer(skb, shared, packet, is_loopback);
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
