// Locates the records of a reply that this agent wrote, for code that patches or extends it.
#pragma once

#include <cstdint>
#include <vector>

#include "base/octets.h"
#include "dns/wire/reply_writer.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// Borrows from the reply.
struct RecordPlace {
  RrType type;
  Section section;
  Octets owner;     // As it is written, possibly compressed.
  size_t fixed_at;  // The offset of the type, class, TTL and RDLENGTH.
  Octets rdata;

  size_t owner_at() const { return fixed_at - owner.size(); }
  size_t rdata_at() const { return fixed_at + kRecordFixedOctets; }
  size_t end() const { return rdata_at() + rdata.size(); }
  uint32_t ttl_s() const { return LoadU32(rdata.data() - 6); }
  bool is_address() const {
    return (type == RrType::kA && rdata.size() == 4) ||
           (type == RrType::kAaaa && rdata.size() == 16);
  }
};

// Replaces `records` with all records but OPT. The reply must be well formed, with one question.
void FindRecords(Octets reply, std::vector<RecordPlace>& records);

}  // namespace pharos::dns
