// One entry of the answer cache: a question and the whole reply to it, in a single allocation. The
// reply is in wire format, so a hit copies it and patches the TTLs and the order of addresses.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "absl/functional/function_ref.h"
#include "base/octets.h"
#include "base/times.h"
#include "dns/forward/cache/alias_end.h"
#include "dns/forward/cache/cache_key.h"
#include "dns/forward/upstreams/resolver.h"

namespace pharos::dns {

// A node of the cache's table and list, its times, and what readers note in it. Behind it in memory
// follow the message, the places of its records, the end of its alias, and its error text. What is
// not atomic is constant once readers can see the entry, or is the writer's alone.
class CacheEntry {
 public:
  struct Free {
    void operator()(CacheEntry* entry) const;
  };
  using Owned = std::unique_ptr<CacheEntry, Free>;
  // An entry fresh from `now` for `lifetime`; TTLs of `answer` above `ttl_max_s` are lowered to it.
  // No record's RDATA is longer than a message.
  static Owned Make(const UpstreamQuestion& question, const UpstreamAnswer& answer,
                    MonotonicTime now, absl::Duration lifetime, uint32_t ttl_max_s);

  // What the entry costs in memory, with its place in the table.
  size_t cost_octets() const;
  // The name asked, in lower case.
  Octets qname() const { return message().subspan(kHeaderOctets, qname_octets_); }
  CacheKey key() const { return {qname(), key_rest_, hash}; }
  bool Matches(const CacheKey& key) const {
    return hash == key.hash && key_rest_ == key.rest && AsText(qname()) == AsText(key.qname);
  }
  // NXDOMAIN, or no records in the answer section.
  bool IsDenial() const { return rcode_ == Rcode::kNxDomain || LoadU16(&message()[6]) == 0; }
  bool IsNxDomain() const { return rcode_ == Rcode::kNxDomain; }
  // What FindAliasEnd found in the answer.
  bool has_alias_end() const { return alias_octets_ != 0; }
  AliasEnd alias_end() const;
  // The stored reply if it is NOERROR without an extended error; otherwise empty. Its TTLs are
  // those of the time when it was stored.
  Octets plain_reply() const {
    return rcode_ == Rcode::kNoError && !has_error_ ? message() : Octets();
  }
  // Whether `test` is true of the RDATA of any A or AAAA record.
  bool AnyAddress(absl::FunctionRef<bool(Octets address)> test) const;
  // The same for the target of any CNAME record.
  bool AnyAliasTarget(absl::FunctionRef<bool(const Name& target)> test) const;

  // The reply, owners spelled as `question` spells its QNAME, TTLs less the `age`, but at least
  // `ttl_min_s` and at most `ttl_max_s`.
  void Decode(const UpstreamQuestion& question, absl::Duration age, uint32_t ttl_min_s,
              uint32_t ttl_max_s, UpstreamAnswer& answer) const;
  // Writes what WriteForwardedReply, with compression, makes of the decoded reply at time `now`,
  // and returns its length. Returns 0 if the whole reply does not fit in `octets_max`. The query
  // matches this entry's key.
  size_t WriteReply(const Query& query, MonotonicTime now, size_t octets_max, uint32_t turn,
                    MutableOctets reply) const;

  // The next entry of its place in the table; the writer writes it.
  std::atomic<CacheEntry*> next{nullptr};
  uint64_t hash = 0;
  // In the list by age; the writer's.
  CacheEntry* older = nullptr;
  CacheEntry* newer = nullptr;

  MonotonicTime stored;
  MonotonicTime expires;
  // Noted by readers, who write no more than they have to, and may miss one another.
  mutable std::atomic<uint32_t> hits{0};
  mutable std::atomic<bool> used{false};  // Since the writer last looked.

  bool from_fallback = false;  // An upstream ahead of its source did not answer.
  bool disowned =
      false;  // The preferred upstream last refused or denied the name, or sent it back.
              // A fallback upstream gave the records of this entry, or of one that it has replaced.
  bool known_to_fallback = false;

 private:
  // Where a record is in the message.
  struct RecordPlace {
    uint16_t ttl_offset;
    // For the first record of an address RRset, the size of that RRset; otherwise 0.
    uint16_t addresses;
  };

  CacheEntry() = default;
  static size_t PlacesOffset(size_t message_octets) { return (message_octets + 1) / 2 * 2; }
  const uint8_t* data() const { return reinterpret_cast<const uint8_t*>(this + 1); }
  Octets message() const { return {data(), message_octets_}; }
  // Empty for a message that is too long to be sent whole.
  std::span<const RecordPlace> places() const {
    return {reinterpret_cast<const RecordPlace*>(data() + PlacesOffset(message_octets_)), places_};
  }
  Octets alias_name() const {
    return {reinterpret_cast<const uint8_t*>(places().data() + places_), alias_octets_};
  }
  ExtendedError error() const {
    return {error_code_, AsText(Octets(alias_name().data() + alias_octets_, error_octets_))};
  }
  static void NotePlaces(const UpstreamAnswer& answer, Octets message, RecordPlace* place);

  bool authentic_data_ = false;
  uint64_t key_rest_ = 0;
  uint32_t message_octets_ = 0;
  uint32_t ttl_max_s_ = 0;
  uint16_t places_ = 0;
  Rcode rcode_ = Rcode::kNoError;
  InfoCode error_code_ = InfoCode::kOther;
  uint8_t qname_octets_ = 0;
  uint8_t alias_octets_ = 0;
  uint8_t error_octets_ = 0;
  bool has_error_ = false;
  bool alias_was_looked_for_ = false;
};

}  // namespace pharos::dns
