// What every reply has around its records, ours or forwarded: the header, and OPT when the query
// had one (RFC 6891).
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "base/octets.h"
#include "dns/wire/extended_error.h"
#include "dns/wire/query.h"
#include "dns/wire/types.h"
#include "dns/wire/unchecked_write.h"

namespace pharos::dns {

// A configured name for NSID is at most so long, so that OPT fits every reply with its question.
inline constexpr size_t kNsidOctetsMax = 128;

// An OPT record without options.
inline constexpr size_t kOptBaseOctets = 11;
// An option's code and length.
inline constexpr size_t kEdnsOptionHeaderOctets = 4;

// The OPT record of one reply. The query is borrowed.
class ReplyOpt {
 public:
  explicit ReplyOpt(const Query& query)
      : query_(query), octets_(query.edns ? OctetsFor(*query.edns) : 0) {}

  // What the record takes, to be kept free for it; 0 when the query had none.
  size_t octets() const { return octets_; }

  // Says why the answer is as it is (RFC 8914); the first one counts. What does not fit in the end,
  // the text or all of it, is left out, so this is best called before records are written.
  void SetError(const ExtendedError& error) {
    if (!query_.edns || error_) return;
    error_ = error;
    octets_ += kEdnsOptionHeaderOctets + sizeof(InfoCode) + error.text.size();
  }
  // How many bits of the client subnet the answer depends on (RFC 7871 section 7.2.1). 0 unless
  // told: the answer is good for every client.
  void SetSubnetScope(uint8_t scope_bits) { subnet_scope_bits_ = scope_bits; }

  // Writes the record, if there is one: DO copied, the upper bits of `rcode`, the options. All but
  // the extended error must fit between `at` and `end`. Returns the end of what was written.
  uint8_t* Write(Rcode rcode, uint8_t* at, const uint8_t* end) const {
    return query_.edns ? WriteRecord(rcode, at, end) : at;
  }

 private:
  static size_t OctetsFor(const Edns& edns);
  uint8_t* WriteRecord(Rcode rcode, uint8_t* at, const uint8_t* end) const;
  uint8_t* WriteError(uint8_t* at, const uint8_t* end) const;

  const Query& query_;
  size_t octets_;
  uint8_t subnet_scope_bits_ = 0;
  std::optional<ExtendedError> error_;
};

// Fills a reply's header: id, opcode, RD and CD from the query, QR, the other `flags`, and the
// counts of records in answer, authority and additional without OPT.
inline void WriteHeader(const Query& query, Rcode rcode, uint16_t flags,
                        const std::array<uint16_t, 3>& counts, uint8_t* header) {
  const auto all_flags = static_cast<uint16_t>(
      kFlagQr | (uint16_t{query.opcode} << 11) | flags | (query.recursion_desired ? kFlagRd : 0) |
      (query.checking_disabled ? kFlagCd : 0) | (static_cast<uint16_t>(rcode) & 0x0f));
  // Everything is read before the first write, which the compiler must assume to change the query.
  const uint32_t first = uint32_t{query.id} << 16 | all_flags;
  const uint32_t second = (query.question.empty() ? 0U : 1U << 16) | counts[0];
  const uint32_t third =
      uint32_t{counts[1]} << 16 | static_cast<uint16_t>(counts[2] + (query.edns ? 1 : 0));
  Put32(Put32(Put32(header, first), second), third);
}

}  // namespace pharos::dns
