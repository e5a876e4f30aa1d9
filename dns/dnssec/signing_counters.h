// The DNSSEC metrics of one DNS thread.
#pragma once

#include "base/counter.h"

namespace pharos::dns {

struct SigningCounters {
  Counter signed_replies;
  Counter signatures;   // Made, rather than found in the cache.
  Counter limited;      // Queries that needed a new signature beyond the rate limit.
  Counter without_key;  // Queries that were not signed for lack of a usable key.
  Counter cache_bytes;  // A gauge.
};

}  // namespace pharos::dns
