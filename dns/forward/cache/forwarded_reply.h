// What a client gets of an answer that came from the recursors.
#pragma once

#include <cstddef>
#include <span>

#include "base/octets.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/wire/query.h"

namespace pharos::dns {

// The leading records that have the same owner, type and class. `records` is not empty.
std::span<const Record> FirstRrset(std::span<const Record> records);

// Whether it is an A or AAAA record of class IN. The records of such an RRset take turns.
inline bool IsAddress(const Record& record) {
  return record.rr_class == RrClass::kIn &&
         ((record.type == RrType::kA && record.rdata.size() == 4) ||
          (record.type == RrType::kAaaa && record.rdata.size() == 16));
}

// Writes the reply to `query` into `reply` and returns its length, at most `octets_max` (at least
// kPlainUdpOctetsMax, at most what `reply` has room for). The question is copied as it came; AA is
// as in `answer`, AD too for those who asked for it by AD or DO (RFC 6840 section 5.8), the
// extended error goes into OPT; names are compressed where any client must understand it, unless
// `compression` is false. Which of several addresses comes first is for `turn` to say, any number:
// who takes the first is to be led to each of them.
//
// What does not fit is left out at a boundary of RRsets (RFC 2181 section 9): additional records
// first, and silently; a cut answer, or a negative one without its SOA, has TC. A cut answer keeps
// the addresses that fit, for clients that cannot retry over TCP. Never allocates.
size_t WriteForwardedReply(const Query& query, const UpstreamAnswer& answer, size_t octets_max,
                           MutableOctets reply, bool compression = true, uint32_t turn = 0);

}  // namespace pharos::dns
