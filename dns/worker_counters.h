// The metrics of one DNS thread.
#pragma once

#include <array>

#include "base/counter.h"
#include "dns/dnssec/signing_counters.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// The types that are counted each by itself.
inline constexpr std::array<RrType, 9> kCountedTypes = {
    RrType::kA,   RrType::kAaaa, RrType::kSrv, RrType::kTxt,  RrType::kPtr,
    RrType::kAny, RrType::kSoa,  RrType::kNs,  RrType::kCname};

// What a worker counted since it started. One thread writes, any thread reads.
struct WorkerCounters {
  Counter queries_udp;              // The listeners count those of other transports.
  Counter fast_path;                // Of all, those answered by dns/fast_path.h.
  Counter dropped;                  // Messages that get no reply.
  Counter forwarded;                // Questions for the recursors.
  Counter fast_cache_hits;          // Of them, those answered from the cache on the fast path.
  Counter reverse_forwarded;        // Of them, those for PTR records.
  Counter resolved;                 // Own answers that led to host names outside.
  Counter refused_recursion;        // REFUSED to clients who may not ask about outside names.
  Counter rebindings;               // Answers of recursors withheld (dns/rebind.h).
  Counter shed;                     // SERVFAIL to who waited longest, as too many were waiting.
  Counter refused_at_bound;         // SERVFAIL at once, as too many questions were under way.
  Counter refused_at_client_bound;  // Given up, as too many of that client were waiting.
  Counter replies_by_rcode[6];      // NOERROR to REFUSED; others are not counted here.
  Counter queries_by_type[kCountedTypes.size() + 1];  // The last: all other types.
  Counter remote;  // Queries that waited for a part of another datacenter.
  Counter stale;   // Queries while the catalog was stale, or too old to be served.
  Counter
      prepared_choice_bytes;  // A gauge: the size of dns/answer/choice/prepared_choice.h's cache.
  // Queries with a cookie, by what it was worth (RFC 7873).
  Counter cookies_client_only, cookies_valid, cookies_invalid;
  // The time to answer. Each query is in one of the two: the second has those for external names
  // that had to wait. A query that waits is measured by itself. The others get the duration of
  // their batch, and are estimated from a sample of batches (dns/batch_sample.h).
  DurationHistogram latency, forwarded_latency;
  SigningCounters signing;
};

}  // namespace pharos::dns
