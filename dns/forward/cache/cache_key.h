// What an entry of the answer cache is found by.
#pragma once

#include <cstdint>

#include "absl/hash/hash.h"
#include "absl/strings/string_view.h"
#include "base/octets.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/wire/query.h"

namespace pharos::dns {

// Borrows the name.
struct CacheKey {
  // `lower` is the QNAME in lower case.
  static CacheKey Of(const UpstreamQuestion& question, const Name& lower) {
    return Make(lower, question.qtype, question.qclass, question.recursion_desired,
                question.checking_disabled, question.dnssec_ok);
  }
  static CacheKey Of(const Query& query, const Name& lower) {
    return Make(lower, query.qtype, query.qclass, query.recursion_desired, query.checking_disabled,
                query.edns && query.edns->dnssec_ok);
  }

  RrType qtype() const { return static_cast<RrType>(rest >> 32); }

  Octets qname;       // Wire format, lower case.
  uint64_t rest = 0;  // Type, class, and the flags RD, CD and DO.
  uint64_t hash = 0;

 private:
  static CacheKey Make(const Name& lower, RrType type, RrClass rr_class, bool rd, bool cd,
                       bool dnssec_ok) {
    const uint64_t rest = uint64_t{static_cast<uint16_t>(type)} << 32 |
                          uint64_t{static_cast<uint16_t>(rr_class)} << 16 | (rd ? 1U : 0U) |
                          (cd ? 2U : 0U) | (dnssec_ok ? 4U : 0U);
    const std::string_view text = AsText(lower.wire());
    return {lower.wire(), rest, absl::HashOf(absl::string_view(text.data(), text.size()), rest)};
  }
};

}  // namespace pharos::dns
