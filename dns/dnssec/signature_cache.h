// The signatures that one DNS thread has made, by a hash of everything that they cover. A changed
// RRset has another hash, so nothing is ever invalidated.
#pragma once

#include <array>
#include <cstdint>

#include "absl/container/flat_hash_map.h"
#include "absl/hash/hash.h"
#include "base/octets.h"
#include "dns/wire/name.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// Identifies an RRset, whatever the order of its records.
class RrsetHash {
 public:
  // `owner` is in lower case, and at or below `zone`.
  RrsetHash(const Name& owner, RrType type, uint32_t ttl_s, const Name& zone)
      : header_(absl::HashOf(AsText(owner.wire()), zone.size() << 48 | uint64_t{ttl_s} << 16 |
                                                       static_cast<uint16_t>(type))) {}

  void Add(Octets rdata) {
    // The hashes of similar addresses are mixed again, so that their sums do not coincide.
    const uint64_t hash = absl::HashOf(AsText(rdata));
    const uint64_t mixed = (hash ^ (hash >> 30)) * 0xbf58476d1ce4e5b9;
    records_ += (mixed ^ (mixed >> 27)) * 0x94d049bb133111eb;
  }
  uint64_t value() const { return header_ ^ records_; }

  friend bool operator==(const RrsetHash&, const RrsetHash&) = default;

 private:
  uint64_t header_;
  uint64_t records_ = 0;
};

// The RDATA of an RRSIG record, without the signer's name between its two parts.
struct Signature {
  std::array<uint8_t, 18> fields;
  std::array<uint8_t, 64> value;

  uint32_t expiration() const { return LoadU32(&fields[8]); }
  uint32_t inception() const { return LoadU32(&fields[12]); }
};

// Has two generations. When the new one is full, it becomes the old one, and signatures that were
// not used during a whole generation are dropped. Results are valid until the next call.
class SignatureCache {
 public:
  explicit SignatureCache(size_t bytes_max);

  const Signature* Find(const RrsetHash& rrset) {
    const auto found = new_.find(rrset);
    return found != new_.end() ? &found->second : Promote(rrset);
  }
  const Signature& Put(const RrsetHash& rrset, const Signature& signature);
  void Clear();
  size_t bytes() const { return (new_.capacity() + old_.capacity()) * kSlotBytes; }

 private:
  struct Hasher {
    size_t operator()(const RrsetHash& rrset) const { return rrset.value(); }
  };
  using Table = absl::flat_hash_map<RrsetHash, Signature, Hasher>;
  static constexpr size_t kSlotBytes = sizeof(Table::value_type) + 1;

  const Signature* Promote(const RrsetHash& rrset);

  const size_t generation_size_;
  Table new_, old_;
};

}  // namespace pharos::dns
