#include "dns/forward/cache/cache_entry.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <limits>
#include <new>
#include <vector>

#include "base/check.h"
#include "dns/forward/cache/forwarded_reply.h"
#include "dns/forward/upstreams/upstream_message.h"
#include "dns/wire/reply_frame.h"
#include "dns/wire/reply_writer.h"
#include "dns/wire/unchecked_write.h"

namespace pharos::dns {
namespace {

// Its share of the table.
constexpr size_t kIndexOctets = 16;
// Offsets from a record's TTL.
constexpr size_t kTypeToTtl = 4, kTtlToRdlength = 4, kTtlToRdata = 6;

std::array<const std::vector<Record>*, 3> SectionsOf(const UpstreamAnswer& answer) {
  return {&answer.answer, &answer.authority, &answer.additional};
}

uint32_t WholeSecondsOf(absl::Duration age) {
  return static_cast<uint32_t>(
      std::clamp<int64_t>(absl::ToInt64Seconds(age), 0, std::numeric_limits<uint32_t>::max()));
}

// What is left of a TTL that counts as at most `ttl_max_s`.
uint32_t TtlLeft(uint32_t ttl_s, uint32_t ttl_max_s, uint32_t age_s) {
  ttl_s = std::min(ttl_s, ttl_max_s);
  return ttl_s > age_s ? ttl_s - age_s : 0;
}

// For a message that we wrote ourselves.
size_t PastName(Octets message, size_t offset) {
  while (message[offset] != 0 && message[offset] <= kLabelOctetsMax) offset += message[offset] + 1U;
  return offset + (message[offset] == 0 ? 1 : kPointerOctets);
}

}  // namespace

void CacheEntry::Free::operator()(CacheEntry* entry) const {
  entry->~CacheEntry();
  ::operator delete(entry);
}

CacheEntry::Owned CacheEntry::Make(const UpstreamQuestion& question, const UpstreamAnswer& answer,
                                   MonotonicTime now, absl::Duration lifetime, uint32_t ttl_max_s) {
  // The message is the reply to a query in lower case, without EDNS and without a size limit.
  Query query;
  query.qname.AssignLower(question.qname);
  std::array<uint8_t, kNameOctetsMax + 4> asked;
  Put16(Put16(PutBytes(asked.data(), query.qname.wire()), static_cast<uint16_t>(question.qtype)),
        static_cast<uint16_t>(question.qclass));
  query.question = Octets(asked).first(query.qname.size() + 4);
  size_t records = 0;
  size_t uncompressed = kHeaderOctets + query.question.size();
  for (const std::vector<Record>* section : SectionsOf(answer)) {
    records += section->size();
    for (const Record& record : *section) {
      uncompressed += record.owner.size() + kRecordFixedOctets + record.rdata.size();
    }
  }
  std::array<uint8_t, 2048> small;
  std::vector<uint8_t> large(uncompressed > small.size() ? uncompressed : 0);
  const MutableOctets buffer = large.empty() ? MutableOctets(small) : MutableOctets(large);
  const Octets message = buffer.first(WriteForwardedReply(query, answer, buffer.size(), buffer));

  const size_t places = message.size() <= kMessageOctetsMax ? records : 0;
  const std::optional<AliasEnd> alias = FindAliasEnd(question, answer);
  const Octets alias_name = alias ? alias->name.wire() : Octets();
  const std::optional<ExtendedError> error = answer.ErrorToTell();
  const Octets error_text =
      error ? AsOctets(error->text.substr(0, std::numeric_limits<uint8_t>::max())) : Octets();
  const size_t alias_offset = PlacesOffset(message.size()) + places * sizeof(RecordPlace);
  void* memory =
      ::operator new(sizeof(CacheEntry) + alias_offset + alias_name.size() + error_text.size());
  Owned entry(new (memory) CacheEntry());
  uint8_t* const data = static_cast<uint8_t*>(memory) + sizeof(CacheEntry);
  PutBytes(data, message);
  if (places > 0) {
    NotePlaces(answer, message,
               reinterpret_cast<RecordPlace*>(data + PlacesOffset(message.size())));
  }
  PutBytes(PutBytes(data + alias_offset, alias_name), error_text);

  const CacheKey key = CacheKey::Of(question, query.qname);
  entry->hash = key.hash;
  entry->key_rest_ = key.rest;
  entry->message_octets_ = static_cast<uint32_t>(message.size());
  entry->ttl_max_s_ = ttl_max_s;
  entry->places_ = static_cast<uint16_t>(places);
  entry->qname_octets_ = static_cast<uint8_t>(question.qname.size());
  entry->alias_octets_ = static_cast<uint8_t>(alias_name.size());
  entry->alias_was_looked_for_ = alias && alias->was_looked_for;
  entry->has_error_ = error.has_value();
  if (error) entry->error_code_ = error->code;
  entry->error_octets_ = static_cast<uint8_t>(error_text.size());
  entry->authentic_data_ = answer.authentic_data;
  entry->rcode_ = answer.rcode;
  entry->stored = now;
  entry->expires = now + lifetime;
  return entry;
}

void CacheEntry::NotePlaces(const UpstreamAnswer& answer, Octets message, RecordPlace* place) {
  size_t offset = PastName(message, kHeaderOctets) + 4;
  for (const std::vector<Record>* section : SectionsOf(answer)) {
    for (std::span<const Record> rest = *section; !rest.empty();) {
      const std::span<const Record> rrset = FirstRrset(rest);
      rest = rest.subspan(rrset.size());
      for (size_t i = 0; i < rrset.size(); ++i) {
        const size_t ttl_offset = PastName(message, offset) + 4;
        const size_t addresses = i == 0 && IsAddress(rrset.front()) ? rrset.size() : 0;
        *place++ = {static_cast<uint16_t>(ttl_offset), static_cast<uint16_t>(addresses)};
        offset = ttl_offset + kTtlToRdata + LoadU16(&message[ttl_offset + kTtlToRdlength]);
      }
    }
  }
}

size_t CacheEntry::cost_octets() const {
  return sizeof(CacheEntry) + PlacesOffset(message_octets_) + places().size_bytes() +
         alias_octets_ + error_octets_ + kIndexOctets;
}

AliasEnd CacheEntry::alias_end() const {
  AliasEnd end;
  CHECK(ReadName(alias_name(), 0, end.name).has_value());
  end.was_looked_for = alias_was_looked_for_;
  end.is_nxdomain = IsNxDomain();
  return end;
}

bool CacheEntry::AnyAddress(absl::FunctionRef<bool(Octets address)> test) const {
  size_t addresses_left = 0;
  for (const RecordPlace& place : places()) {
    if (place.addresses > 0) addresses_left = place.addresses;
    if (addresses_left == 0) continue;
    --addresses_left;
    const uint8_t* const ttl = data() + place.ttl_offset;
    if (test({ttl + kTtlToRdata, LoadU16(ttl + kTtlToRdlength)})) return true;
  }
  return false;
}

bool CacheEntry::AnyAliasTarget(absl::FunctionRef<bool(const Name& target)> test) const {
  return std::ranges::any_of(places(), [&](const RecordPlace& place) {
    const auto type = static_cast<RrType>(LoadU16(data() + place.ttl_offset - kTypeToTtl));
    Name target;
    return type == RrType::kCname && ReadName(message(), place.ttl_offset + kTtlToRdata, target) &&
           test(target);
  });
}

void CacheEntry::Decode(const UpstreamQuestion& question, absl::Duration age, uint32_t ttl_min_s,
                        uint32_t ttl_max_s, UpstreamAnswer& answer) const {
  answer = UpstreamAnswer();
  CHECK(ReadRecords(message(), kHeaderOctets + qname_octets_ + 4, answer));
  answer.rcode = rcode_;
  answer.cached = true;
  answer.authentic_data = authentic_data_;
  const uint32_t age_s = WholeSecondsOf(age);
  for (std::vector<Record>* section : {&answer.answer, &answer.authority, &answer.additional}) {
    for (Record& record : *section) {
      if (record.owner == question.qname) record.owner = question.qname;
      record.ttl_s = std::clamp(TtlLeft(record.ttl_s, ttl_max_s_, age_s), ttl_min_s, ttl_max_s);
    }
  }
  if (!has_error_) return;
  answer.extended_error = {error_code_};
  answer.error_text = error().text;
}

size_t CacheEntry::WriteReply(const Query& query, MonotonicTime now, size_t octets_max,
                              uint32_t turn, MutableOctets reply) const {
  ReplyOpt opt(query);
  if (has_error_) opt.SetError(error());
  octets_max = std::min({octets_max, reply.size(), kMessageOctetsMax});
  if (message_octets_ + opt.octets() > octets_max) return 0;
  uint8_t* const begin = reply.data();
  const uint8_t* const source = data();
  // Names that point into the question take the client's letter case.
  uint8_t* const end = PutBytes(PutBytes(begin + kHeaderOctets, query.question),
                                message().subspan(kHeaderOctets + query.question.size()));
  const uint32_t age_s = WholeSecondsOf(now - stored);
  const std::span<const RecordPlace> all = places();
  const auto put_ttl = [&](const RecordPlace& to, const RecordPlace& from) {
    Put32(begin + to.ttl_offset, TtlLeft(LoadU32(source + from.ttl_offset), ttl_max_s_, age_s));
  };
  for (size_t i = 0; i < all.size();) {
    if (all[i].addresses < 2) {
      put_ttl(all[i], all[i]);
      ++i;
      continue;
    }
    // The owners stay where they are, since later names may point at them.
    const std::span<const RecordPlace> rrset = all.subspan(i, all[i].addresses);
    const size_t address_octets = LoadU16(source + all[i].ttl_offset + kTtlToRdlength);
    size_t from = turn % rrset.size();
    for (const RecordPlace& to : rrset) {
      put_ttl(to, rrset[from]);
      std::memcpy(begin + to.ttl_offset + kTtlToRdata,
                  source + rrset[from].ttl_offset + kTtlToRdata, address_octets);
      if (++from == rrset.size()) from = 0;
    }
    i += rrset.size();
  }
  const bool authentic = authentic_data_ && query.WantsAuthenticData();
  WriteHeader(query, rcode_, kFlagRa | (authentic ? kFlagAd : 0),
              {LoadU16(source + 6), LoadU16(source + 8), LoadU16(source + 10)}, begin);
  return static_cast<size_t>(opt.Write(rcode_, end, begin + octets_max) - begin);
}

}  // namespace pharos::dns
