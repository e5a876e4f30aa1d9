// Runs in the kernel for each packet that an interface receives. It redirects a packet to AF_XDP
// only if the agent can answer it there, and passes every other packet to the kernel unchanged. It
// drops nothing that it has not begun to answer.
//
// A redirected frame has the MAC address of the next hop in place of its source address, the MTU
// in place of its EtherType, and the hop limit of the response in the second byte of its IP header.
//
// The second program also answers from the kernel cache. dns/bpf/packet.bpf.h has the verifier's
// rules.
#include "dns/bpf/cache.bpf.h"
#include "dns/bpf/packet.bpf.h"
#include "dns/xdp/program_types.h"

enum {
  kChunkBytes = 16,
  kChunksMax = (sizeof(struct udphdr) + kXdpQueryBytesMax) / kChunkBytes,
  kLookupTimeoutNs = 1000000000,
  kTaken = kXdpPassReasons,  // In place of a reason: the checks so far have passed.
  kAnswered,                 // The frame is now the response.
  kLost,                     // The frame could not be made the response.
};

struct Scratch {
  struct BpfFlow client;
  __u32 reason;
  __u32 udp_at;  // In the frame.
  struct udphdr udp;
  struct XdpNextHop pending;
};

MAP(settings, BPF_MAP_TYPE_ARRAY, __u32, struct XdpSettings, 1);
// An entry with port 0 marks the address as ours.
MAP(endpoints, BPF_MAP_TYPE_HASH, struct BpfEndpoint, __u32, kXdpEndpointsMax);
MAP(next_hops, BPF_MAP_TYPE_LRU_HASH, struct BpfFlow, struct XdpNextHop, kXdpClientsMax);
MAP(sockets, BPF_MAP_TYPE_XSKMAP, __u32, __u32, kXdpQueuesMax);
MAP(passed, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, __u64, kXdpPassReasons);
MAP(scratch, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, struct Scratch, 1);

// Clients whose next hop the agent is asked to look up.
struct {
  __uint(type, BPF_MAP_TYPE_RINGBUF);
  __uint(max_entries, kXdpLookupQueueBytes);
} lookups SEC(".maps");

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

// For a packet whose ports cannot be read: `reason` if it is for one of our addresses.
static __always_inline int IfOurs(const struct BpfFlow* client, int reason) {
  return bpf_map_lookup_elem(&endpoints, &client->endpoint) ? reason : kXdpPassOther;
}

// `length` is what the IP header gives the datagram. Ethernet may pad the frame beyond it.
static __always_inline int CheckUdp(enum IpContent content, const struct udphdr* udp,
                                    const void* end, __u32 length, struct Scratch* work) {
  struct BpfFlow* const client = &work->client;
  if (content == kIpOther) return kXdpPassOther;
  if (content == kIpFragment) return IfOurs(client, kXdpPassFragment);
  if (content == kIpOptions) return IfOurs(client, kXdpPassIpOptions);
  if (content == kIpBadChecksum) return IfOurs(client, kXdpPassChecksum);
  if ((const void*)(udp + 1) > end || udp->dest == 0 || udp->source == 0) return kXdpPassOther;
  client->endpoint.port = udp->dest;
  if (!bpf_map_lookup_elem(&endpoints, &client->endpoint)) return kXdpPassOther;
  if (length != bpf_ntohs(udp->len) || length < sizeof *udp + kDnsHeaderBytes ||
      length > sizeof *udp + kXdpQueryBytesMax) {
    return kXdpPassLength;
  }
  work->udp = *udp;
  __u64 sum = SumPseudoHeader(client, udp->len);
  if (!AddBytes((const __u8*)udp, length, end, &sum)) return kXdpPassLength;
  // A virtual interface may deliver an unfinished checksum, which only the kernel can recognize.
  const int is_valid = work->udp.check != 0 ? IsValidSum(sum) : client->endpoint.ip_version == 4;
  return is_valid ? kTaken : kXdpPassChecksum;
}

static __always_inline int CheckIpv4(const struct iphdr* ip, const void* end, struct Scratch* work) {
  if ((const void*)(ip + 1) > end) return kXdpPassOther;
  work->udp_at = ETH_HLEN + sizeof *ip;
  return CheckUdp(ReadIpv4(ip, &work->client), (const void*)(ip + 1), end,
                  bpf_ntohs(ip->tot_len) - sizeof *ip, work);
}

static __always_inline int CheckIpv6(const struct ipv6hdr* ip, const void* end,
                                     struct Scratch* work) {
  if ((const void*)(ip + 1) > end) return kXdpPassOther;
  work->udp_at = ETH_HLEN + sizeof *ip;
  return CheckUdp(ReadIpv6(ip, &work->client), (const void*)(ip + 1), end,
                  bpf_ntohs(ip->payload_len), work);
}

// Returns kTaken if the frame is unchanged.
static __always_inline int Answer(struct xdp_md* context, const struct XdpSettings* own,
                                  const struct XdpNextHop* hop, struct Scratch* query) {
  const __u32 udp_bytes = bpf_ntohs(query->udp.len);
  if (!own->may_transmit || !IsCacheableSize(udp_bytes)) return kTaken;
  const __u32 first = 0;
  struct CacheShared* shared = bpf_map_lookup_elem(&cache_shared, &first);
  if (!shared) return kTaken;
  struct CacheWork* work = bpf_map_lookup_elem(&cache_work, &first);
  if (!work) return kTaken;
  if (!IsCacheLeased(shared, work)) return kTaken;
  const __u64 bytes = BeginQuery(work, udp_bytes, query->udp.source);
  if (bpf_xdp_load_bytes(context, query->udp_at + sizeof query->udp, work->asked.query, bytes) != 0 ||
      !AnswerFromCache(shared, work, &query->client)) {
    return kTaken;
  }
  const __u64 sum = WriteHeaders(&query->client, hop->hop_limit, 0, work);
  const __u16 checksum = ~FoldSum(sum + SumPseudoHeader(&query->client, work->frame.udp.len));
  work->frame.udp.check = checksum != 0 ? checksum : 0xffff;  // 0 would mean "none" (RFC 768).
  const int growth = ETH_HLEN + ResponseBytes(work) - bpf_xdp_get_buff_len(context);
  if (ResponseBytes(work) > hop->mtu || bpf_xdp_adjust_tail(context, growth) != 0) return kTaken;
  struct ethhdr* ethernet = (void*)(long)context->data;
  if ((void*)(ethernet + 1) > (void*)(long)context->data_end) return kLost;
  for (int i = 0; i < ETH_ALEN / 2; ++i) {
    ((__u16*)ethernet->h_dest)[i] = ((const __u16*)hop->mac)[i];
    ((__u16*)ethernet->h_source)[i] = ((const __u16*)own->mac)[i];
  }
  if (bpf_xdp_store_bytes(context, ETH_HLEN, ResponsePacket(work), ResponseBytes(work)) != 0) {
    CountInCache(work, kCacheSendFailed);
    return kLost;
  }
  CountInCache(work, work->counter);
  return kAnswered;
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
                                struct Scratch* work, int has_cache) {
  struct ethhdr* ethernet = (void*)(long)context->data;
  const void* end = (void*)(long)context->data_end;
  __u8* ip = (__u8*)(ethernet + 1);
  if ((const void*)(ip + 2) > end) return kXdpPassOther;
  if (!IsSameMac(ethernet->h_dest, own->mac)) return kXdpPassOther;
  int reason;
  switch (bpf_ntohs(ethernet->h_proto)) {
    case ETH_P_IP:
      reason = CheckIpv4((const void*)ip, end, work);
      break;
    case ETH_P_IPV6:
      reason = CheckIpv6((const void*)ip, end, work);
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
  if (has_cache) {
    reason = Answer(context, own, hop, work);
    if (reason != kTaken) return reason;
    // The verifier has forgotten the frame.
    ethernet = (void*)(long)context->data;
    ip = (__u8*)(ethernet + 1);
    if ((const void*)(ip + 2) > (void*)(long)context->data_end) return kXdpPassOther;
  }
  if (bpf_redirect_map(&sockets, context->rx_queue_index, XDP_PASS) != XDP_REDIRECT) {
    return kXdpPassQueue;
  }
  __builtin_memcpy(ethernet->h_source, hop->mac, ETH_ALEN);
  ethernet->h_proto = bpf_htons(hop->mtu);
  ip[1] = hop->hop_limit;
  return kTaken;
}

static __always_inline int Run(struct xdp_md* context, int has_cache) {
  const __u32 first = 0;
  const struct XdpSettings* own = bpf_map_lookup_elem(&settings, &first);
  if (!own) return XDP_PASS;
  struct Scratch* work = bpf_map_lookup_elem(&scratch, &first);
  if (!work) return XDP_PASS;
  work->reason = Take(context, own, work, has_cache);
  if (work->reason == kTaken) return XDP_REDIRECT;
  if (has_cache && work->reason == kAnswered) return XDP_TX;
  if (has_cache && work->reason == kLost) return XDP_DROP;
  __u64* count = bpf_map_lookup_elem(&passed, &work->reason);
  if (count) ++*count;
  return XDP_PASS;
}

SEC("xdp") int pharos_dns(struct xdp_md* context) { return Run(context, 0); }
// Needs Linux 5.18.
SEC("xdp") int pharos_cached(struct xdp_md* context) { return Run(context, 1); }

char program_license[] SEC("license") = "Apache-2.0";
