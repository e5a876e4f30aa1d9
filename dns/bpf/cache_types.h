// The memory of the kernel cache, which the agent writes and cache.bpf.h reads. Valid as C and as
// C++. docs/decisions/0040-kernel-cache.md has the design.
#pragma once

#include <linux/types.h>

#include "dns/bpf/flow.h"

enum {
  kCacheQueryBytesMax = 128,
  kCacheReplyBytesMax = 512,  // Every client accepts this, and every path carries it.
  kCachePoolBytesMax = 1024,
  kCacheTtlsMax = 16,
  kCacheVariantsMax = 6,
  kCacheChunkBytes = 32,  // The parts of an entry are padded with zeros to a multiple of this.
  kCacheSegmentBytes = 1 << 16,
  kCacheSegmentSlack = 1 << 13,  // The verifier cannot know that an entry ends within its segment.
  kCacheBucketWays = 4,
  kCacheTagBits = 16,
  kCacheVersions = 1 << 16,
  kCacheSeenQueries = 1 << 16,
  kCacheCounters = 64,
  kCacheNetworksMax = 4096,
  kCacheLinksMax = 16384,
  kCacheBalancedMax = 256,
  kCacheSuspensionSeconds = 30,  // How long the socket answers a client that has lost a response.
  kCacheDnsPort = 53,
  kCacheReportQueueBytes = 1 << 18,
};

// Times are of KernelNowNs.
struct CacheShared {
  __u64 lease_end_ns;     // Nothing is answered after this.
  __u64 epoch;            // Entries of another epoch are outdated.
  __u64 oldest_position;  // Entries before it may have been overwritten.
  __u64 hash_seed;
  __u32 bucket_mask;
  __u32 segments;
  __be32 serial;         // Of our SOA record.
  __u32 clients_epoch;   // What the tc programs learned in another one is outdated.
  __s32 samples_left;    // So many more answers are reported, for the sample of names.
  __s32 new_names_left;  // So many more misses are reported although their query is new.
  __u64 wants_wakeup;    // The next miss that is reported wakes the agent, and clears this.
  __u64 admits_clients;  // 0 while the agent inspects a change of the firewall or of tc filters.
  // An entry is outdated once the element for its service or name exceeds its own version.
  __u64 versions[kCacheVersions];
  __u32 seen[kCacheSeenQueries];  // Hashes of queries that missed.
};

// Each way is a position, shifted left by kCacheTagBits, with the top bits of the hash. Positions
// count chunks since the start of the agent, so they never repeat.
struct CacheBucket {
  __u64 ways[kCacheBucketWays];
};

struct CacheSegment {
  __u8 bytes[kCacheSegmentBytes];
  // The program counts these up, by the first chunk of an entry. It never writes into an entry,
  // which the agent may have replaced by then.
  __u8 hits_reported[kCacheSegmentSlack];
};

// Followed by the query with ID 0, the variants of the reply, and the pool of addresses. Offsets
// are into a reply; 0 means that there is no such field.
struct CacheHead {
  __u64 epoch;
  __u64 version;
  __u64 stored_ns;  // The TTLs count down from here.
  __u64 expires_ns;
  __u16 version_index;
  __u16 query_bytes;
  __u16 reply_bytes;  // 0: the socket has to answer this query.
  __u16 serial_at;
  // `address_count` consecutive A or AAAA records get different addresses from the pool, at random.
  __u16 address_at;
  __u16 pool_count;
  __u8 address_count;
  __u8 address_bytes;
  __u8 variants;  // They are equally likely.
  __u8 counter;
  __u8 ttl_count;
  __u8 is_external;
  __u8 hits_to_report;
  __u8 padding[13];
  __u16 ttl_at[kCacheTtlsMax];
};

struct CacheSocket {
  // For a wildcard, the loopback address, to which NAT redirects local packets.
  struct BpfEndpoint endpoint;
  __u32 is_wildcard;
};

// Source NAT on loopback shows only in a difference between a query and its socket's address.
// These are the queries from sockets without an address that it may have been applied to.
enum CacheSourceNat { kCacheNoSourceNat, kCacheMasquerade, kCacheAnySourceNat };

// Which queries the tc programs may answer on an interface. Without one of these, none.
struct CacheLink {
  __u64 lost_ns;    // When a client last repeated a query that the program had answered; or 0.
  __u64 marked_ns;  // When a socket's response on loopback last had a mark; or 0.
  __u16 first_port, last_port;  // Of clients.
  __u32 source_nat;
};

struct CacheAddress {
  __u8 bytes[16];  // As in BpfEndpoint.
};

struct CacheNetwork {
  __u32 prefix_bits;  // Includes the 32 bits of `ip_version`.
  __u32 ip_version;
  __u8 address[16];
};

enum CacheReportKind {
  kCacheNewMiss,
  kCacheRepeatedMiss,
  kCacheHit,         // Of an entry that asked for it.
  kCacheSampledHit,  // The same, and for the sample of names.
};

struct CacheReport {
  __u64 query[kCacheQueryBytesMax / 8];  // With ID 0, and padded with zeros.
  __u64 hash;
  __u16 query_bytes;
  __u8 kind;
  __u8 rcode;  // Of a hit.
  __u32 padding;
};

// The counters from here on are not those of entries.
enum CacheCounter {
  kCacheMissed = kCacheCounters - 8,
  kCacheUncacheable,
  kCacheNoRecursion,
  kCacheReportsDropped,
  kCacheSendFailed,
  kCacheLost,
};
