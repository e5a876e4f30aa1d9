#include "dns/transfer/requests.h"

#include "absl/strings/str_cat.h"
#include "dns/wire/put_octets.h"
#include "dns/wire/rdata.h"
#include "dns/wire/type_names.h"

namespace pharos::dns {

std::vector<uint8_t> MakeRequest(uint16_t id, uint16_t flags, std::string_view labels,
                                 const Name& zone, RrType type) {
  std::vector<uint8_t> message;
  PutU16(message, id);
  PutU16(message, flags);
  PutU16(message, 1);
  message.resize(kHeaderOctets);
  Put(message, AsOctets(labels));
  Put(message, zone.wire());
  PutU16(message, static_cast<uint16_t>(type));
  PutU16(message, static_cast<uint16_t>(RrClass::kIn));
  return message;
}

void AppendRecord(std::vector<uint8_t>& message, std::string_view labels, RrClass rr_class,
                  const ZoneRecord& record) {
  Put(message, AsOctets(labels));
  PutU16(message, 0xc000 | kHeaderOctets);
  PutU16(message, static_cast<uint16_t>(record.type));
  PutU16(message, static_cast<uint16_t>(rr_class));
  PutU16(message, record.ttl_s >> 16);
  PutU16(message, record.ttl_s & 0xffff);
  PutU16(message, record.rdata.size());
  Put(message, AsOctets(record.rdata));
}

Rcode RcodeOf(Octets response) { return static_cast<Rcode>(response[3] & 0x0f); }

std::string DescribeRcode(Rcode rcode) {
  return rcode == kRcodeNotAuth ? "NOTAUTH" : RcodeName(rcode);
}

ZoneRecords ReadAnswers(Octets response) {
  ZoneRecords records;
  if (response.size() < kHeaderOctets || LoadU16(&response[4]) != 1) return records;
  Name qname;
  std::optional<size_t> offset = ReadName(response, kHeaderOctets, qname);
  if (!offset || *offset + 4 > response.size()) return records;
  const auto qtype = static_cast<RrType>(LoadU16(&response[*offset]));
  *offset += 4;
  for (int left = LoadU16(&response[6]); left > 0; --left) {
    Name owner;
    offset = ReadName(response, *offset, owner);
    if (!offset) break;
    ByteReader reader(response, *offset);
    const auto type = static_cast<RrType>(reader.U16());
    reader.U16();
    const uint32_t ttl_s = reader.U32();
    const size_t size = reader.U16();
    const size_t begin = reader.offset();
    std::string rdata(AsText(reader.Take(size)));
    if (!reader.ok()) break;
    offset = reader.offset();
    if (type != qtype || !(owner == qname)) continue;
    const std::optional<size_t> before_name = TargetOffset(type);
    if (Name target;
        before_name && *before_name < size && ReadName(response, begin + *before_name, target)) {
      rdata.resize(*before_name);
      rdata += AsText(target.wire());
    }
    records.push_back({type, ttl_s, std::move(rdata)});
  }
  return records;
}

std::optional<uint32_t> ReadSerial(Octets response) {
  for (const ZoneRecord& record : ReadAnswers(response)) {
    if (record.type != RrType::kSoa || record.rdata.size() < kSoaNumbersBytes) continue;
    return LoadU32(AsOctets(record.rdata).last(kSoaNumbersBytes).data());
  }
  return std::nullopt;
}

std::string WhyNotVerified(TsigContext signer, Octets response, absl::Time now) {
  const FoundTsig found = FindTsig(response);
  if (!found.record) {
    return absl::StrCat("the response, ", DescribeRcode(RcodeOf(response)), ", is not signed");
  }
  const TsigError error = found.record->error != 0 ? static_cast<TsigError>(found.record->error)
                                                   : signer.Check(response, *found.record, now);
  if (error == TsigError::kNone) return {};
  if (error == TsigError::kBadTime) return "BADTIME: the clocks differ by more than five minutes";
  if (error == TsigError::kBadKey) return "BADKEY: it has no key with this name and algorithm";
  return "BADSIG: it has another secret for this key";
}

}  // namespace pharos::dns
