// The SOA record of our zones, which every negative answer carries.
#pragma once

#include "dns/answer/answer.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {

// The serial number while zone transfers are off: the time of the catalog's last change.
uint32_t CatalogSerial(const registry::Snapshot& snapshot);

// The zone's name as an owner, for a query whose QNAME is in the zone.
NameParts ZoneInQuestion(const Query& query, const Zone& zone);

// Adds the SOA record of `zone` under the name `owner`; false if it does not fit.
bool AddSoaRecord(ReplyWriter& writer, Section section, const NameParts& owner, const Zone& zone,
                  const AnswerContext& context, uint32_t ttl_s);

// Adds it to the answer section, with the present time as its serial.
bool AddPolledSoaRecord(ReplyWriter& writer, const NameParts& owner, const Zone& zone,
                        const AnswerContext& context);

// The RDATA of that record alone. The result borrows from `buffer`.
using SoaRdataBuffer = std::array<uint8_t, 2 * kNameOctetsMax + 5 * sizeof(uint32_t)>;
Octets WriteSoaRdata(const Zone& zone, const AnswerContext& context, SoaRdataBuffer& buffer);

}  // namespace pharos::dns
