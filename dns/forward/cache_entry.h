// What one entry of the answer cache holds: a question and the whole reply to it, encoded behind
// one another in a single allocation.
#pragma once

#include <atomic>
#include <cstdint>
#include <limits>
#include <memory>

#include "absl/time/time.h"
#include "base/octets.h"
#include "dns/forward/resolver.h"

namespace pharos::dns {

// A node of the cache's table and list, its times, and what readers note in it; the encoded octets
// lie behind it in memory. What is not atomic is constant once readers can see the entry, or is the
// writer's alone.
class CacheEntry {
 public:
  struct Free {
    void operator()(CacheEntry* entry) const;
  };
  using Owned = std::unique_ptr<CacheEntry, Free>;
  // An entry fresh from `now` for `lifetime`; TTLs of `answer` above `ttl_max_s` are lowered to it.
  static Owned Make(const UpstreamQuestion& question, const UpstreamAnswer& answer, absl::Time now,
                    absl::Duration lifetime, uint32_t ttl_max_s);

  // What the entry costs in memory, with its place in the table.
  size_t cost_octets() const;
  // The name asked, in lower case.
  Octets qname() const { return octets().first(qname_octets_); }
  bool Matches(const UpstreamQuestion& question) const;

  // The reply, owners spelled as `question` spells its QNAME, TTLs less the `age`, but at least
  // `ttl_min_s` and at most `ttl_max_s`.
  void Decode(const UpstreamQuestion& question, absl::Duration age, uint32_t ttl_min_s,
              uint32_t ttl_max_s, UpstreamAnswer& answer) const;

  // The next entry of its place in the table; the writer writes it.
  std::atomic<CacheEntry*> next{nullptr};
  uint64_t hash = 0;
  // In the list by age; the writer's.
  CacheEntry* older = nullptr;
  CacheEntry* newer = nullptr;

  absl::Time stored;
  absl::Time expires;
  bool failure_only = false;  // There never was a reply.
  // By an upstream that was asked because one ahead of it did not answer; of use until outage
  // `outage` is over.
  bool stands_in = false;
  uint32_t outage = 0;

  // Upstreams failed during an outage: until then they are not asked again (RFC 9520 section 3.2),
  // unless it is over before. In nanoseconds since 1970.
  std::atomic<int64_t> failed_until_ns{std::numeric_limits<int64_t>::min()};
  std::atomic<uint32_t> failed_in_outage{0};
  // Noted by readers, who write no more than they have to, and may miss one another.
  std::atomic<bool> used{false};  // Since the writer last looked.
  std::atomic<uint32_t> hits{0};

  RrType qtype = RrType::kA;
  RrClass qclass = RrClass::kIn;

 private:
  CacheEntry() = default;
  Octets octets() const { return {reinterpret_cast<const uint8_t*>(this + 1), octets_count_}; }

  uint32_t octets_count_ = 0;
  uint8_t qname_octets_ = 0;
  uint8_t flags_ = 0;
  bool authentic_data_ = false;
  bool has_error_ = false;  // Behind the records: a code, a length and a text.
  Rcode rcode_ = Rcode::kNoError;
};

}  // namespace pharos::dns
