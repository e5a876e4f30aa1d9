// Finds a query in the kernel cache and writes its response, for the tc and XDP programs. The cache
// is keyed by all bytes of the query but the ID, so nothing here parses DNS.
#pragma once

#include "dns/bpf/cache_types.h"
#include "dns/bpf/packet.bpf.h"

enum {
  kChunkWords = kCacheChunkBytes / 8,
  kQueryChunksMax = kCacheQueryBytesMax / kCacheChunkBytes,
  kReplyChunksMax = kCacheReplyBytesMax / kCacheChunkBytes,
  kPoolChunksMax = kCachePoolBytesMax / kCacheChunkBytes,
  kRecordHeadBytes = 12,  // With a compression pointer as the owner.
};

// The IP and UDP headers end where the reply begins.
struct CacheFrame {
  union {
    struct ipv6hdr v6;
    struct {
      __u8 unused[sizeof(struct ipv6hdr) - sizeof(struct iphdr)];
      struct iphdr v4;
    };
  };
  struct udphdr udp;
  __u64 reply[2 * kCacheReplyBytesMax / 8];  // The second half is for the verifier.
};

struct CacheWork {
  struct CacheReport asked;
  struct CacheFrame frame;
  __u64 pool[kCachePoolBytesMax / 8];
  struct CacheNetwork client;
  __u64 now_ns;
  __u64 position;
  __u64 epoch;  // Of the entry.
  __u32 key;
  __u32 reply_bytes;
  __u32 unused_bytes;  // Of `frame`, before the IP header.
  __u32 counter;
  __be16 id;
  __be16 client_port;
};

// The agent sets the sizes of the second and the third.
MAP_WITH_FLAGS(cache_shared, BPF_MAP_TYPE_ARRAY, __u32, struct CacheShared, 1, BPF_F_MMAPABLE);
MAP_WITH_FLAGS(cache_buckets, BPF_MAP_TYPE_ARRAY, __u32, struct CacheBucket, 1, BPF_F_MMAPABLE);
MAP_WITH_FLAGS(cache_segments, BPF_MAP_TYPE_ARRAY, __u32, struct CacheSegment, 1, BPF_F_MMAPABLE);
// The networks that may ask for external names.
MAP_WITH_FLAGS(cache_networks, BPF_MAP_TYPE_LPM_TRIE, struct CacheNetwork, __u32, kCacheNetworksMax,
               BPF_F_NO_PREALLOC);
MAP(cache_counters, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, __u64, kCacheCounters);
MAP(cache_work, BPF_MAP_TYPE_PERCPU_ARRAY, __u32, struct CacheWork, 1);

struct {
  __uint(type, BPF_MAP_TYPE_RINGBUF);
  __uint(max_entries, kCacheReportQueueBytes);
} cache_reports SEC(".maps");

static __always_inline void CountInCache(struct CacheWork* work, __u32 counter) {
  work->key = counter;
  __u64* count = bpf_map_lookup_elem(&cache_counters, &work->key);
  if (count) ++*count;
}

// The time, and a barrier between the loads before and after it: the kernel reads this clock under
// a sequence lock, which has an smp_rmb. BPF has no barrier instruction, and arm64 compiles the
// atomic operations that imply one only since Linux 5.18.
static __always_inline __u64 NowWithLoadBarrier(void) { return bpf_ktime_get_coarse_ns(); }

static __always_inline int IsCacheLeased(const struct CacheShared* shared, struct CacheWork* work) {
  work->now_ns = bpf_ktime_get_coarse_ns();
  return work->now_ns < RELOAD(shared->lease_end_ns);
}

static __always_inline int IsCacheableSize(__u64 udp_bytes) {
  return udp_bytes > sizeof(struct udphdr) + kDnsHeaderBytes &&
         udp_bytes <= sizeof(struct udphdr) + kCacheQueryBytesMax;
}

// For a datagram of a cacheable size. Returns how many bytes to copy into `work->asked.query`.
static __always_inline __u64 BeginQuery(struct CacheWork* work, __u64 udp_bytes, __be16 port) {
  __builtin_memset(work->asked.query, 0, sizeof work->asked.query);
  const __u64 bytes = Masked(udp_bytes - sizeof(struct udphdr) - 1, kCacheQueryBytesMax - 1) + 1;
  work->asked.query_bytes = bytes;
  work->client_port = port;
  return bytes;
}

static __always_inline __u64 SumChunks(const __u64* words, __u64 bytes, int chunks_max) {
  __u64 sum = 0;
#pragma clang loop unroll(full)
  for (int i = 0; i < chunks_max; ++i) {
    if (bytes <= (__u64)i * kCacheChunkBytes) break;
    sum += SumWords(words + i * kChunkWords, kCacheChunkBytes / 4);
  }
  return sum;
}

static __always_inline void CopyChunks(__u64* to, const __u64* from, __u64 bytes, int chunks_max) {
#pragma clang loop unroll(full)
  for (int i = 0; i < chunks_max; ++i) {
    if (bytes <= (__u64)i * kCacheChunkBytes) break;
    __builtin_memcpy(to + i * kChunkWords, from + i * kChunkWords, kCacheChunkBytes);
  }
}

static __always_inline __u64 RoundToChunks(__u64 bytes) {
  return (bytes + kCacheChunkBytes - 1) & ~(__u64)(kCacheChunkBytes - 1);
}

static __always_inline void HashQuery(const struct CacheShared* shared, struct CacheReport* asked) {
  const __u64 bytes = RELOAD(asked->query_bytes);
  __u64 hash = shared->hash_seed + bytes;
#pragma clang loop unroll(full)
  for (int i = 0; i < kCacheQueryBytesMax / 8; ++i) {
    if (i % 2 == 0 && bytes <= (__u64)i * 8) break;
    hash = (hash ^ asked->query[i]) * 0x9e3779b97f4a7c15;
    hash ^= hash >> 32;
  }
  asked->hash = hash * 0x9e3779b97f4a7c15;
}

static __always_inline int IsEntryOf(const struct CacheHead* entry,
                                     const struct CacheReport* asked) {
  const __u64* const stored = (const __u64*)(entry + 1);
  const __u64 bytes = RELOAD(asked->query_bytes);
  __u64 difference = bytes ^ entry->query_bytes;
#pragma clang loop unroll(full)
  for (int i = 0; i < kCacheQueryBytesMax / 8; ++i) {
    if (i % kChunkWords == 0 && bytes <= (__u64)i * 8) break;
    difference |= stored[i] ^ asked->query[i];
  }
  return difference == 0;
}

// Sets `work->position`, to 0 if no way has the query's tag. The entry's address is computed from
// the way, which orders their loads.
static __always_inline void FindPosition(const struct CacheShared* shared, struct CacheWork* work) {
  work->position = 0;
  work->key = (work->asked.hash >> 16) & shared->bucket_mask;
  const struct CacheBucket* bucket = bpf_map_lookup_elem(&cache_buckets, &work->key);
  if (!bucket) return;
  const __u64 tag = work->asked.hash >> (64 - kCacheTagBits);
#pragma clang loop unroll(full)
  for (int i = 0; i < kCacheBucketWays; ++i) {
    const __u64 way = RELOAD(bucket->ways[i]);
    if ((way & ((1 << kCacheTagBits) - 1)) != tag) continue;
    work->position = way >> kCacheTagBits;
    return;
  }
}

static __always_inline int IsCurrent(const struct CacheShared* shared,
                                     const struct CacheHead* entry, __u64 now_ns) {
  return entry->epoch == RELOAD(shared->epoch) && now_ns < entry->expires_ns &&
         RELOAD(shared->versions[Masked(entry->version_index, kCacheVersions - 1)]) <=
             entry->version;
}

static __always_inline void Report(struct CacheWork* work, enum CacheReportKind kind, __u64 flags) {
  work->asked.kind = kind;
  if (bpf_ringbuf_output(&cache_reports, &work->asked, sizeof work->asked, flags) != 0) {
    CountInCache(work, kCacheReportsDropped);
  }
}

// Beyond the agent's allowance, a query is reported only when it comes again. So a flood of random
// names neither evicts entries nor fills the queue.
static __always_inline void ReportMiss(struct CacheShared* shared, struct CacheWork* work) {
  CountInCache(work, kCacheMissed);
  const __u64 hash = work->asked.hash;
  __u32* const seen = &shared->seen[Masked(hash >> 16, kCacheSeenQueries - 1)];
  const int is_new = *seen != hash >> 32 && RELOAD(work->position) == 0;
  if (is_new) {
    *seen = hash >> 32;
    if (RELOAD(shared->new_names_left) <= 0) return;
    --shared->new_names_left;
  }
  const int wakes = RELOAD(shared->wants_wakeup);
  if (wakes) shared->wants_wakeup = 0;
  Report(work, is_new ? kCacheNewMiss : kCacheRepeatedMiss,
         wakes ? BPF_RB_FORCE_WAKEUP : BPF_RB_NO_WAKEUP);
}

static __always_inline void ReportHit(struct CacheShared* shared, struct CacheSegment* segment,
                                      const struct CacheHead* entry, struct CacheWork* work) {
  __u8* const reported = &segment->hits_reported[Masked(RELOAD(work->position),
                                                        kCacheSegmentBytes / kCacheChunkBytes - 1)];
  const __u8 wanted = RELOAD(entry->hits_to_report);
  const int is_wanted = wanted > 0 && *reported < wanted;
  const int is_sampled = RELOAD(shared->samples_left) > 0;
  if (!is_wanted && !is_sampled) return;
  if (is_wanted) ++*reported;
  if (is_sampled) --shared->samples_left;
  work->asked.rcode = ((const __u8*)work->frame.reply)[3] & 0x0f;
  Report(work, is_sampled ? kCacheSampledHit : kCacheHit, BPF_RB_NO_WAKEUP);
}

static __always_inline int MayRecurse(const struct BpfFlow* flow, struct CacheWork* work) {
  work->client.prefix_bits = 8 * (sizeof work->client - sizeof work->client.prefix_bits);
  work->client.ip_version = flow->endpoint.ip_version;
  for (int i = 0; i < 4; ++i) ((__u32*)work->client.address)[i] = ((const __u32*)flow->address)[i];
  return bpf_map_lookup_elem(&cache_networks, &work->client) != 0;
}

static __always_inline __u32 RandomBelow(__u64 bound) {
  return bpf_get_prandom_u32() * bound >> 32;
}

static __always_inline void* InReply(struct CacheWork* work, __u64 offset) {
  return (__u8*)work->frame.reply + Masked(offset, kCacheReplyBytesMax - 1);
}

// A partial Fisher-Yates shuffle. An address has `words` words of four bytes.
static __always_inline void DrawAddresses(const struct CacheHead* entry, struct CacheWork* work,
                                          int words) {
  const int stride = kRecordHeadBytes + 4 * words;
  __u8* const records = InReply(work, entry->address_at);
  __u32* const pool = (__u32*)work->pool;
#pragma clang loop unroll(full)
  for (int i = 0; i < (kCacheReplyBytesMax - kDnsHeaderBytes) / stride; ++i) {
    if (RELOAD(entry->address_count) <= i) break;
    const __u64 drawn = i + RandomBelow(RELOAD(entry->pool_count) - i);
    __u32* const address = pool + words * Masked(drawn, kCachePoolBytesMax / 4 / words - 1);
#pragma clang loop unroll(full)
    for (int word = 0; word < words; ++word) {
      ((__u32*)(records + i * stride))[word] = address[word];
      address[word] = pool[i * words + word];
    }
  }
}

static __always_inline void CountDownTtls(const struct CacheHead* entry, struct CacheWork* work) {
  if (RELOAD(entry->ttl_count) == 0) return;
  const __u32 age_s = (work->now_ns - entry->stored_ns) / 1000000000;
#pragma clang loop unroll(full)
  for (int i = 0; i < kCacheTtlsMax; ++i) {
    if (RELOAD(entry->ttl_count) <= i) break;
    __be32* const ttl = InReply(work, entry->ttl_at[i]);
    *ttl = bpf_htonl(bpf_ntohl(*ttl) - age_s);  // The entry expires before this is negative.
  }
}

static __always_inline void WriteReply(const struct CacheShared* shared,
                                       const struct CacheHead* entry, struct CacheWork* work) {
  const __u8* const parts = (const __u8*)(entry + 1);
  work->reply_bytes = entry->reply_bytes;
  work->counter = entry->counter;
  work->key = 0;
  if (RELOAD(entry->variants) > 1) work->key = RandomBelow(RELOAD(entry->variants));
  const __u64 variant_at = RoundToChunks(RELOAD(entry->query_bytes)) +
                           RELOAD(work->key) * RoundToChunks(RELOAD(entry->reply_bytes));
  CopyChunks(work->frame.reply, (const __u64*)(parts + Masked(variant_at, 4096 - 8)),
             RELOAD(work->reply_bytes), kReplyChunksMax);
  *(__be16*)work->frame.reply = work->id;
  const __u64 serial_at = RELOAD(entry->serial_at);
  if (serial_at != 0) *(__be32*)InReply(work, serial_at) = RELOAD(shared->serial);
  CountDownTtls(entry, work);
  if (RELOAD(entry->address_count) == 0) return;
  const __u64 pool_at =
      RoundToChunks(RELOAD(entry->query_bytes)) + RoundToChunks(RELOAD(entry->reply_bytes));
  CopyChunks(work->pool, (const __u64*)(parts + Masked(pool_at, 1024 - 8)),
             (__u64)RELOAD(entry->pool_count) * RELOAD(entry->address_bytes), kPoolChunksMax);
  if (RELOAD(entry->address_bytes) == 4) return DrawAddresses(entry, work, 1);
  DrawAddresses(entry, work, 4);
}

// Returns 1 if the reply to the query in `work->asked` is now in `work->frame`.
static __always_inline int AnswerFromCache(struct CacheShared* shared, struct CacheWork* work,
                                           const struct BpfFlow* flow) {
  work->id = *(const __be16*)work->asked.query;
  *(__be16*)work->asked.query = 0;
  HashQuery(shared, &work->asked);
  FindPosition(shared, work);
  const __u64 position = RELOAD(work->position);
  if (position < RELOAD(shared->oldest_position)) goto miss;
  work->key = position / (kCacheSegmentBytes / kCacheChunkBytes) % shared->segments;
  struct CacheSegment* segment = bpf_map_lookup_elem(&cache_segments, &work->key);
  if (!segment) return 0;
  const __u64 offset = RELOAD(work->position) * kCacheChunkBytes;
  const struct CacheHead* entry =
      (void*)(segment->bytes + Masked(offset, kCacheSegmentBytes - kCacheChunkBytes));
  if (!IsEntryOf(entry, &work->asked) || !IsCurrent(shared, entry, work->now_ns)) goto miss;
  if (RELOAD(entry->reply_bytes) == 0) {
    CountInCache(work, kCacheUncacheable);
    return 0;
  }
  if (entry->is_external && !MayRecurse(flow, work)) {
    CountInCache(work, kCacheNoRecursion);
    return 0;
  }
  work->epoch = entry->epoch;
  WriteReply(shared, entry, work);
  // Meanwhile the agent may have overwritten the entry, or reset the versions for a new epoch.
  NowWithLoadBarrier();
  if (RELOAD(work->position) < RELOAD(shared->oldest_position) ||
      RELOAD(work->epoch) != RELOAD(shared->epoch)) {
    return 0;
  }
  ReportHit(shared, segment, entry, work);
  return 1;
miss:
  ReportMiss(shared, work);
  return 0;
}

// Writes the IP and UDP headers before the reply. Returns the sum of the datagram without the
// pseudo-header; the checksum field is 0.
static __always_inline __u64 WriteHeaders(const struct BpfFlow* flow, __u8 hop_limit, __u16 label,
                                          struct CacheWork* work) {
  struct CacheFrame* const frame = &work->frame;
  const __u32 udp_bytes = sizeof frame->udp + RELOAD(work->reply_bytes);
  if (RELOAD(flow->endpoint.ip_version) == 4) {
    work->unused_bytes = sizeof frame->unused;
    WriteIpv4(flow, udp_bytes, hop_limit, label, &frame->v4);
  } else {
    work->unused_bytes = 0;
    WriteIpv6(flow, udp_bytes, hop_limit, label, &frame->v6);
  }
  const __u64 sum = (__u64)(frame->udp.source = flow->endpoint.port) +
                    (frame->udp.dest = work->client_port) + (frame->udp.len = bpf_htons(udp_bytes));
  frame->udp.check = 0;
  return sum + SumChunks(frame->reply, RELOAD(work->reply_bytes), kReplyChunksMax);
}

// After WriteHeaders: the IP packet.
static __always_inline void* ResponsePacket(struct CacheWork* work) {
  return (__u8*)&work->frame + Masked(RELOAD(work->unused_bytes), 31);
}

static __always_inline __u64 ResponseBytes(const struct CacheWork* work) {
  const __u64 end = __builtin_offsetof(struct CacheFrame, reply) + RELOAD(work->reply_bytes);
  return Masked(end - RELOAD(work->unused_bytes) - 1, 2 * kCacheReplyBytesMax - 1) + 1;
}
