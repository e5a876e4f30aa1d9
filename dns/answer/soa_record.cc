#include "dns/answer/soa_record.h"

#include <algorithm>
#include <cstring>

#include "registry/snapshot/serial.h"

namespace pharos::dns {
namespace {

[[gnu::always_inline]] inline uint32_t SoaSerial(const AnswerContext& context) {
  if (context.config.transfer == nullptr) return CatalogSerial(context.snapshot);
  // That of the zone which is transferred, once there is one: a secondary compares them.
  const uint32_t published = context.config.transfer_serial();
  return published != 0 ? published : static_cast<uint32_t>(registry::SerialOf(context.snapshot));
}

bool SameBytes(const uint8_t* at, Octets bytes) {
  // The size of `consul.`. With a constant size the comparison needs no call.
  constexpr size_t kUsualSize = 8;
  if (bytes.size() == kUsualSize) return std::memcmp(at, bytes.data(), kUsualSize) == 0;
  return std::memcmp(at, bytes.data(), bytes.size()) == 0;
}

// Two names and five numbers (RFC 1035 section 3.3.13).
size_t SoaRdataOctets(const Zone& zone) {
  return zone.mname.size() + zone.rname.size() + 5 * sizeof(uint32_t);
}

[[gnu::always_inline]] inline void PutSoaRdata(uint8_t* at, const Zone& zone,
                                               const AnswerContext& context, uint32_t serial) {
  const SoaTimes& times = context.config.soa;
  at = PutBytes(PutBytes(at, zone.mname.wire()), zone.rname.wire());
  at = Put32(Put32(Put32(at, serial), times.refresh_s), times.retry_s);
  Put32(Put32(at, times.expire_s), times.minimum_s);
}

}  // namespace

uint32_t CatalogSerial(const registry::Snapshot& snapshot) {
  return static_cast<uint32_t>(std::max<int64_t>(snapshot.changed_unix_s(), 1));
}

NameParts ZoneInQuestion(const Query& query, const Zone& zone) {
  const Octets name = zone.name.wire();
  // The question keeps the case asked, so only what is the very same octets may be pointed at.
  const bool same = SameBytes(query.qname.wire().last(name.size()).data(), name);
  const size_t offset = kHeaderOctets + query.qname.size() - name.size();
  const auto found_at = static_cast<uint16_t>(same ? offset : 0);
  return {{}, name, found_at, found_at};
}

bool AddSoaRecord(ReplyWriter& writer, Section section, const NameParts& owner, const Zone& zone,
                  const AnswerContext& context, uint32_t ttl_s) {
  uint8_t* const at =
      writer.AddEmptyRecord(section, RrType::kSoa, owner, ttl_s, SoaRdataOctets(zone));
  if (at == nullptr) return false;
  PutSoaRdata(at, zone, context, SoaSerial(context));
  return true;
}

bool AddPolledSoaRecord(ReplyWriter& writer, const NameParts& owner, const Zone& zone,
                        const AnswerContext& context) {
  uint8_t* const at =
      writer.AddEmptyRecord(Section::kAnswer, RrType::kSoa, owner, 0, SoaRdataOctets(zone));
  if (at == nullptr) return false;
  const uint32_t serial = context.clock == nullptr
                              ? SoaSerial(context)
                              : static_cast<uint32_t>(absl::ToUnixSeconds(context.clock->Now()));
  PutSoaRdata(at, zone, context, serial);
  return true;
}

Octets WriteSoaRdata(const Zone& zone, const AnswerContext& context, SoaRdataBuffer& buffer) {
  PutSoaRdata(buffer.data(), zone, context, SoaSerial(context));
  return Octets(buffer).first(SoaRdataOctets(zone));
}

}  // namespace pharos::dns
