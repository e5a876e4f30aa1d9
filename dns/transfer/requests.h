// What NOTIFY, dynamic updates and SOA queries to other name servers have in common: writing a
// request and reading its response.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "base/octets.h"
#include "dns/transfer/zone_record.h"
#include "dns/wire/name.h"
#include "dns/wire/tsig.h"
#include "dns/wire/types.h"

namespace pharos::dns {

inline constexpr uint16_t kOpcodeBits = 0x7800;  // In the flags of a header.

// A header and one question, for `labels` (wire format, no root label) below `zone`.
std::vector<uint8_t> MakeRequest(uint16_t id, uint16_t flags, std::string_view labels,
                                 const Name& zone, RrType type);
// Appends a record whose owner is `labels` below the question's name. The caller updates the count.
void AppendRecord(std::vector<uint8_t>& message, std::string_view labels, RrClass rr_class,
                  const ZoneRecord& record);

// `response` has at least a header.
Rcode RcodeOf(Octets response);
// As RcodeName, which would call NOTAUTH by its number.
std::string DescribeRcode(Rcode rcode);

// The records of the answer section that have the question's name and type, with names in RDATA
// uncompressed. Stops at the first malformed record.
ZoneRecords ReadAnswers(Octets response);
// The serial number in the response to an SOA query; nullopt if it has none.
std::optional<uint32_t> ReadSerial(Octets response);

// Why the response to a signed request cannot be trusted; empty if it can. `signer` is as it was
// after signing the request.
std::string WhyNotVerified(TsigContext signer, Octets response, absl::Time now);

}  // namespace pharos::dns
