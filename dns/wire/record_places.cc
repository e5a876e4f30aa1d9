#include "dns/wire/record_places.h"

#include "base/check.h"

namespace pharos::dns {
namespace {

size_t SkipName(Octets message, size_t at) {
  for (;; at += message[at] + size_t{1}) {
    CHECK(at < message.size());
    if (message[at] == 0) return at + 1;
    if (message[at] > kLabelOctetsMax) return at + kPointerOctets;
  }
}

}  // namespace

void FindRecords(Octets reply, std::vector<RecordPlace>& records) {
  records.clear();
  size_t at = SkipName(reply, kHeaderOctets) + 4;
  for (const Section section : {Section::kAnswer, Section::kAuthority, Section::kAdditional}) {
    for (size_t left = LoadU16(&reply[6 + 2 * static_cast<size_t>(section)]); left > 0; --left) {
      const size_t fixed_at = SkipName(reply, at);
      CHECK(fixed_at + kRecordFixedOctets <= reply.size());
      const auto type = static_cast<RrType>(LoadU16(&reply[fixed_at]));
      const Octets owner = reply.subspan(at, fixed_at - at);
      const size_t rdata_bytes = LoadU16(&reply[fixed_at + 8]);
      at = fixed_at + kRecordFixedOctets + rdata_bytes;
      CHECK(at <= reply.size());
      if (type == RrType::kOpt) continue;
      records.push_back({type, section, owner, fixed_at, reply.first(at).last(rdata_bytes)});
    }
  }
}

}  // namespace pharos::dns
