// Writes one reply: header, question, records, OPT. Writes straight into the caller's buffer,
// allocates nothing, and never past the limit: a record that does not fit leaves no trace.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

#include "base/octets.h"
#include "dns/wire/name.h"
#include "dns/wire/query.h"
#include "dns/wire/reply_frame.h"
#include "dns/wire/types.h"
#include "dns/wire/unchecked_write.h"

namespace pharos::dns {

// A record's type, class, TTL and RDLENGTH.
inline constexpr size_t kRecordFixedOctets = 10;
// Priority, weight and port of an SRV record.
inline constexpr size_t kSrvFixedOctets = 6;

enum class Section : uint8_t { kAnswer, kAuthority, kAdditional };

// A name to be written as labels (wire form without a root label), then a suffix that may be known
// to stand elsewhere in the message already.
struct NameParts {
  Octets labels;
  Octets suffix;               // Wire form with the root label.
  uint16_t suffix_offset = 0;  // Where the suffix stands in the message; 0: nowhere.
  uint16_t whole_offset = 0;   // Where labels and suffix stand as one name; 0: nowhere.

  size_t WireOctets() const { return labels.size() + suffix.size(); }
};

// Defined in this header, so that the compiler can reduce each call to a few stores.
class ReplyWriter {
 public:
  // `buffer` holds the message; `octets_max` is what a whole reply may have, OPT included. Both are
  // at least kPlainUdpOctetsMax. The query is borrowed.
  [[gnu::always_inline]] ReplyWriter(const Query& query, MutableOctets buffer, size_t octets_max,
                                     bool compression)
      : query_(query),
        opt_(query),
        begin_(buffer.data()),
        end_(begin_ + std::min(octets_max, buffer.size())),
        at_(PutBytes(begin_ + kHeaderOctets, query.question)),
        compression_(compression) {}

  // Room left for records, with the OPT record that is still to come set aside.
  size_t Room() const {
    const auto remaining = static_cast<size_t>(end_ - at_);
    return remaining > opt_.octets() ? remaining - opt_.octets() : 0;
  }
  size_t offset() const { return static_cast<size_t>(at_ - begin_); }
  bool compression() const { return compression_; }
  const Query& query() const { return query_; }

  // Each writes one whole record of class IN or nothing (false: no room). An address has 4 or
  // 16 bytes.
  [[gnu::always_inline]] bool AddAddress(Section section, const NameParts& owner, Octets address,
                                         uint32_t ttl_s) {
    if (address.size() == 4) return AddRecord(section, RrType::kA, owner, ttl_s, address.first(4));
    return AddRecord(section, RrType::kAaaa, owner, ttl_s, address.first(16));
  }
  [[gnu::always_inline]] bool AddSrv(const NameParts& owner, uint32_t ttl_s, uint16_t weight,
                                     uint16_t port, const NameParts& target) {
    uint8_t* at = AddEmptyRecord(Section::kAnswer, RrType::kSrv, owner, ttl_s,
                                 kSrvFixedOctets + target.WireOctets());
    if (at == nullptr) return false;
    // Priority 1: every instance is as good as any other.
    at = Put16(Put16(Put16(at, 1), weight), port);
    NoteTarget(at);
    PutBytes(PutBytes(at, target.labels), target.suffix);  // RFC 2782: not compressed.
    return true;
  }
  // CNAME, NS or PTR: RDATA is one name, compressed when it can be.
  bool AddNameRecord(Section section, RrType type, const NameParts& owner, uint32_t ttl_s,
                     const NameParts& target) {
    uint8_t* const at = AddEmptyRecord(section, type, owner, ttl_s, NameOctets(target));
    if (at == nullptr) return false;
    NoteTarget(at);
    PutName(at, target);
    return true;
  }
  // RDATA as it stands.
  [[gnu::always_inline]] bool AddRecord(Section section, RrType type, const NameParts& owner,
                                        uint32_t ttl_s, Octets rdata) {
    uint8_t* const at = AddEmptyRecord(section, type, owner, ttl_s, rdata.size());
    if (at != nullptr) PutBytes(at, rdata);
    return at != nullptr;
  }
  // Returns where the caller must write the RDATA; null if there is no room.
  [[gnu::always_inline]] uint8_t* AddEmptyRecord(Section section, RrType type,
                                                 const NameParts& owner, uint32_t ttl_s,
                                                 size_t rdata_octets) {
    if (!PointsAtWhole(owner)) return AddSpelledRecord(section, type, owner, ttl_s, rdata_octets);
    const auto pointer = static_cast<uint16_t>(0xc000 | owner.whole_offset);
    uint8_t* const at = AddRaw(section, 1, kPointerOctets + kRecordFixedOctets + rdata_octets);
    return at == nullptr ? nullptr : PutFixed(Put16(at, pointer), type, ttl_s, rdata_octets);
  }
  // Returns where the caller must write `count` whole records of `octets` in all; null if there is
  // no room.
  [[gnu::always_inline]] uint8_t* AddRaw(Section section, size_t count, size_t octets) {
    uint8_t* const at = at_;
    if (octets + opt_.octets() > static_cast<size_t>(end_ - at)) return nullptr;
    uint16_t& counted = counts_[static_cast<size_t>(section)];
    counted = static_cast<uint16_t>(counted + count);
    at_ = at + octets;
    return at;
  }
  // Writes the part of a record between its owner and its RDATA.
  static uint8_t* PutFixed(uint8_t* at, RrType type, uint32_t ttl_s, size_t rdata_octets) {
    at = Put32(at,
               uint32_t{static_cast<uint16_t>(type)} << 16 | static_cast<uint16_t>(RrClass::kIn));
    return Put16(Put32(at, ttl_s), static_cast<uint16_t>(rdata_octets));
  }

  // The QNAME as an owner: a pointer to the question, unless compression is off.
  NameParts QnameOwner() const { return QnameSuffix(0); }
  // The name that goes from an offset of the QNAME's wire form to its end.
  NameParts QnameSuffix(size_t wire_offset) const {
    const Octets suffix = query_.qname.wire().subspan(wire_offset);
    // The root is shorter than a pointer.
    const auto offset = static_cast<uint16_t>(suffix.size() > 1 ? kHeaderOctets + wire_offset : 0);
    return {.labels = {}, .suffix = suffix, .suffix_offset = offset, .whole_offset = offset};
  }

  // Where the target of the last SRV, NS, CNAME or PTR record begins, for later owners to point at;
  // 0 when no pointer reaches it.
  uint16_t last_target_offset() const { return last_target_offset_; }

  // How much is written so far; Rewind takes back all records since.
  struct Mark {
    size_t offset;
    std::array<uint16_t, 3> counts;
  };
  Mark mark() const { return {offset(), counts_}; }
  void Rewind(const Mark& mark) {
    at_ = begin_ + mark.offset;
    counts_ = mark.counts;
  }
  size_t answer_count() const { return counts_[static_cast<size_t>(Section::kAnswer)]; }

  // What the reply's OPT record is to say besides (reply_frame.h); nothing when it has none.
  void SetError(const ExtendedError& error) { opt_.SetError(error); }
  void SetSubnetScope(uint8_t scope_bits) { opt_.SetSubnetScope(scope_bits); }

  // Completes the reply and returns its length. OPT is added when the query had one.
  [[gnu::always_inline]] size_t Finish(Rcode rcode, uint16_t flags) {
    at_ = opt_.Write(rcode, at_, end_);
    WriteHeader(query_, rcode, flags, counts_, begin_);
    return offset();
  }

 private:
  bool PointsAtWhole(const NameParts& name) const { return compression_ && name.whole_offset != 0; }
  bool PointsAtSuffix(const NameParts& name) const {
    return compression_ && name.suffix_offset != 0 && name.suffix.size() > 1;
  }
  size_t NameOctets(const NameParts& name) const {
    if (PointsAtWhole(name)) return kPointerOctets;
    return name.labels.size() + (PointsAtSuffix(name) ? kPointerOctets : name.suffix.size());
  }
  [[gnu::always_inline]] uint8_t* PutName(uint8_t* at, const NameParts& name) const {
    if (PointsAtWhole(name)) return Put16(at, 0xc000 | name.whole_offset);
    const bool points_at_suffix = PointsAtSuffix(name);
    at = PutBytes(at, name.labels);
    return points_at_suffix ? Put16(at, 0xc000 | name.suffix_offset) : PutBytes(at, name.suffix);
  }
  // AddEmptyRecord for an owner that is more than a pointer.
  [[gnu::noinline]] uint8_t* AddSpelledRecord(Section section, RrType type, const NameParts& owner,
                                              uint32_t ttl_s, size_t rdata_octets) {
    uint8_t* const at = AddRaw(section, 1, NameOctets(owner) + kRecordFixedOctets + rdata_octets);
    return at == nullptr ? nullptr : PutFixed(PutName(at, owner), type, ttl_s, rdata_octets);
  }
  void NoteTarget(const uint8_t* target) {
    const auto offset = static_cast<size_t>(target - begin_);
    last_target_offset_ = offset <= kPointerTargetMax ? static_cast<uint16_t>(offset) : uint16_t{0};
  }

  const Query& query_;
  ReplyOpt opt_;
  uint8_t* const begin_;
  const uint8_t* const end_;
  uint8_t* at_;
  const bool compression_;
  uint16_t last_target_offset_ = 0;
  std::array<uint16_t, 3> counts_{};
};

}  // namespace pharos::dns
