#include "dns/forward/upstreams/upstream_message.h"

#include <algorithm>
#include <tuple>

#include "base/check.h"
#include "dns/wire/rdata.h"
#include "dns/wire/types.h"
#include "dns/wire/unchecked_write.h"

namespace pharos::dns {
namespace {

constexpr uint16_t kOptionPadding = 12;
constexpr uint16_t kOptionExtendedError = 15;
constexpr size_t kOptionHeaderOctets = 4;
constexpr uint32_t kTtlMax = 0x7fffffff;
constexpr size_t kRecordsReserved = 8;

// Whether the header and the question are those of a reply to `query`, letter case aside; the
// question's spelling goes into `qname`, and where the records begin is returned.
std::optional<size_t> MatchQuestion(const UpstreamQuery& query, Octets message, Name& qname) {
  if (message.size() < kHeaderOctets) return std::nullopt;
  const uint16_t flags = LoadU16(&message[2]);
  const bool is_reply = (flags & kFlagQr) != 0 && (flags >> 11 & 0x0f) == 0;
  if (!is_reply || LoadU16(&message[0]) != query.id) return std::nullopt;
  const uint16_t questions = LoadU16(&message[4]);
  // Servers that could not read the query at all give the header alone.
  if (questions == 0 && (flags & 0x0f) != 0) {
    qname = query.spelled;
    return kHeaderOctets;
  }
  // There is nothing before the question that its name could be compressed onto.
  if (questions != 1 || !qname.ReadUncompressed(message.subspan(kHeaderOctets)))
    return std::nullopt;
  const size_t past_name = kHeaderOctets + qname.size();
  const bool same =
      message.size() - past_name >= 4 && qname == query.spelled &&
      LoadU16(&message[past_name]) == static_cast<uint16_t>(query.question.qtype) &&
      LoadU16(&message[past_name + 2]) == static_cast<uint16_t>(query.question.qclass);
  return same ? std::optional(past_name + 4) : std::nullopt;
}

// For a message that MatchQuestion rejects: whether it is still a reply to `query` as far as it
// goes, because it was cut before the end of its question or has a wrong question count.
bool IsDamagedReply(const UpstreamQuery& query, Octets message) {
  if (message.size() < 2 || LoadU16(message.data()) != query.id) return false;
  // QR and the opcode.
  if (message.size() > 2 && (message[2] & 0xf8) != kFlagQr >> 8) return false;
  std::array<uint8_t, kUpstreamQueryOctetsMax> sent;
  WriteUpstreamQuery(query, sent);
  const size_t end = std::min(message.size(), kHeaderOctets + query.spelled.size() + 4);
  return end <= kHeaderOctets ||
         std::equal(message.data() + kHeaderOctets, message.data() + end, &sent[kHeaderOctets]);
}

// Takes the first extended error of an OPT record's options.
void ReadExtendedError(Octets options, UpstreamAnswer& answer) {
  ByteReader reader(options);
  while (reader.remaining() > 0) {
    const uint16_t code = reader.U16();
    const Octets data = reader.Take(reader.U16());
    if (!reader.ok()) return;
    if (code != kOptionExtendedError || data.size() < 2) continue;
    answer.extended_error = {static_cast<InfoCode>(LoadU16(data.data()))};
    answer.error_text = AsText(data.subspan(2, std::min(data.size() - 2, kErrorTextOctetsMax)));
    // Some end it with a zero octet, which RFC 8914 section 2 leaves to them.
    while (answer.error_text.ends_with('\0')) answer.error_text.pop_back();
    return;
  }
}

// Reads records one behind the other.
class RecordReader {
 public:
  RecordReader(Octets message, size_t offset) : message_(message), offset_(offset) {}

  // Reads `count` records into `records`; OPT records are not records of the reply but say more
  // about it (RFC 6891 section 6.1), in the additional section only: elsewhere it is the query's
  // own, sent back by who does not know EDNS.
  [[gnu::always_inline]] bool ReadSection(size_t count, bool additional, UpstreamAnswer& answer,
                                          std::vector<Record>& records) {
    if (count > kUpstreamRecordsMax - read_) return false;
    read_ += count;
    for (size_t i = 0; i < count; ++i) {
      Record record;
      if (!Read(record)) return false;
      if (record.type == RrType::kOpt) {
        if (has_opt_ || !additional || !record.owner.is_root()) return false;
        has_opt_ = true;
        ReadExtendedError(record.rdata, answer);
        extended_rcode_ = static_cast<uint8_t>(record.ttl_s >> 24);
        continue;
      }
      // A TTL with its highest bit set is zero (RFC 2181 section 8).
      if (record.ttl_s > kTtlMax) record.ttl_s = 0;
      // The count comes from the network, so it is trusted only for a few records.
      if (records.empty()) records.reserve(std::min(count - i, kRecordsReserved));
      records.push_back(std::move(record));
    }
    return true;
  }
  // Whether a record follows those that the header counts. Padding is tolerated, and so is an OPT
  // record unless another record was read in its place.
  bool HasUncountedRecord() {
    if (offset_ == message_.size()) return false;
    Record record;
    if (!Read(record)) return false;
    if (record.type == RrType::kOpt) return !has_opt_ && LoadU16(&message_[10]) > 0;
    return record.rr_class == RrClass::kIn;
  }
  uint8_t extended_rcode() const { return extended_rcode_; }
  bool has_opt() const { return has_opt_; }

 private:
  bool Read(Record& record) {
    // A new record's owner is the root, which is that of OPT.
    const bool root = offset_ < message_.size() && message_[offset_] == 0;
    const std::optional<size_t> past_owner =
        root ? offset_ + 1 : ReadName(message_, offset_, record.owner);
    if (!past_owner) return false;
    ByteReader reader(message_, *past_owner);
    record.type = static_cast<RrType>(reader.U16());
    record.rr_class = static_cast<RrClass>(reader.U16());
    record.ttl_s = reader.U32();
    const uint16_t rdata_octets = reader.U16();
    const size_t rdata_offset = reader.offset();
    reader.Take(rdata_octets);
    if (!reader.ok()) return false;
    offset_ = reader.offset();
    return ReadRdata(message_, rdata_offset, rdata_octets, record.type, record.rr_class,
                     record.rdata);
  }

  Octets message_;
  size_t offset_;
  size_t read_ = 0;
  bool has_opt_ = false;
  uint8_t extended_rcode_ = 0;
};

// `name` with its suffix `from` replaced by `to` (RFC 6672 section 2.2); nullopt if that is too
// long.
std::optional<Name> Substitute(const Name& name, const Name& from, const Name& to) {
  const Octets labels = name.wire().first(name.size() - from.size());
  std::vector<uint8_t> wire(labels.begin(), labels.end());
  wire.insert(wire.end(), to.wire().begin(), to.wire().end());
  return Name::FromWire(wire);
}

// The names an answer is about, in the order they are reached.
class Chain {
 public:
  explicit Chain(const Name& qname) { names_.push_back(qname); }

  void Add(const std::optional<Name>& name) {
    if (!name || names_.size() == kChainNamesMax) return;
    if (std::ranges::find(names_, *name) == names_.end()) names_.push_back(*name);
  }
  // Whether the record belongs to the name at `position`; names that it leads to are added.
  bool Follow(size_t position, const Record& record) {
    const Name& name = names_[position];
    if (record.owner == name) {
      if (record.type == RrType::kCname) Add(Name::FromWire(record.rdata));
      return true;
    }
    const bool above = name.size() > record.owner.size() && name.IsAtOrBelow(record.owner);
    if (!above || RrsetType(record) != kTypeDname) return false;
    if (record.type == kTypeDname) {
      const std::optional<Name> target = Name::FromWire(record.rdata);
      if (target) Add(Substitute(name, record.owner, *target));
    }
    return true;
  }
  size_t size() const { return names_.size(); }

 private:
  std::vector<Name> names_;
};

// OPT's RDLENGTH and RDATA: one option that fills up the block. `offset` is that of `at`.
uint8_t* PutPadding(uint8_t* at, size_t offset) {
  const size_t unpadded = offset + 2 + kOptionHeaderOctets;
  const size_t octets =
      (kPaddingBlockOctets - unpadded % kPaddingBlockOctets) % kPaddingBlockOctets;
  at = Put16(at, static_cast<uint16_t>(kOptionHeaderOctets + octets));
  at = Put16(Put16(at, kOptionPadding), static_cast<uint16_t>(octets));
  return std::fill_n(at, octets, 0);
}

}  // namespace

RrType RrsetType(const Record& record) {
  const bool signs = record.type == kTypeRrsig && record.rdata.size() >= 2;
  return signs ? static_cast<RrType>(LoadU16(record.rdata.data())) : record.type;
}

bool ReadRecords(Octets message, size_t offset, UpstreamAnswer& answer, ReplyTraits* traits) {
  RecordReader reader(message, offset);
  if (!reader.ReadSection(LoadU16(&message[6]), false, answer, answer.answer) ||
      !reader.ReadSection(LoadU16(&message[8]), false, answer, answer.authority) ||
      !reader.ReadSection(LoadU16(&message[10]), true, answer, answer.additional)) {
    return false;
  }
  if (traits != nullptr) {
    traits->edns = reader.has_opt();
    traits->uncounted_record = reader.HasUncountedRecord();
  }
  const uint16_t rcode = LoadU16(&message[2]) & 0x0f;
  answer.rcode = static_cast<Rcode>(rcode | reader.extended_rcode() << 4);
  return true;
}

UpstreamQuery MakeUpstreamQuery(const UpstreamQuestion& question, const QuerySecret& secret,
                                bool edns) {
  UpstreamQuery query;
  query.question = question;
  query.id = LoadU16(secret.id.data());
  query.spelled.AssignLower(question.qname);
  query.spelled.Capitalize(secret.letter_case);
  query.edns = edns;
  return query;
}

size_t WriteUpstreamQuery(const UpstreamQuery& query, MutableOctets message) {
  CHECK(message.size() >= kUpstreamQueryOctetsMax);
  const UpstreamQuestion& question = query.question;
  const auto flags = static_cast<uint16_t>(kFlagAd | (question.recursion_desired ? kFlagRd : 0) |
                                           (question.checking_disabled ? kFlagCd : 0));
  uint8_t* at = Put16(Put16(message.data(), query.id), flags);
  at = Put16(Put32(Put16(at, 1), 0), query.edns ? 1 : 0);
  at = PutBytes(at, query.spelled.wire());
  at = Put16(Put16(at, static_cast<uint16_t>(question.qtype)),
             static_cast<uint16_t>(question.qclass));
  if (query.edns) {
    *at++ = 0;  // Root owner.
    at = Put16(Put16(at, static_cast<uint16_t>(RrType::kOpt)), kUpstreamUdpOctets);
    at = Put32(at, question.dnssec_ok ? kDnssecOk : 0);  // After extended rcode and version.
    at = query.padded ? PutPadding(at, static_cast<size_t>(at - message.data())) : Put16(at, 0);
  }
  return static_cast<size_t>(at - message.data());
}

ReplyKind ReadUpstreamReply(const UpstreamQuery& query, Transport transport, MutableOctets message,
                            UpstreamAnswer& answer, ReplyTraits* traits) {
  const bool udp = transport == Transport::kUdp;
  Name qname;
  const std::optional<size_t> records_offset = MatchQuestion(query, message, qname);
  if (!records_offset) {
    return udp && IsDamagedReply(query, message) ? ReplyKind::kMalformed : ReplyKind::kMismatch;
  }
  if (udp && !query.any_case && AsText(qname.wire()) != AsText(query.spelled.wire())) {
    return ReplyKind::kWrongCase;
  }
  if (*records_offset > kHeaderOctets) {
    PutBytes(&message[kHeaderOctets], query.question.qname.wire());
  }
  ReplyTraits found;
  const bool whole =
      ReadRecords(message, *records_offset, answer, &found) && !(udp && found.uncounted_record);
  if (traits != nullptr) *traits = found;
  KeepChain(query.question.qname, answer.answer);
  const uint16_t flags = LoadU16(&message[2]);
  const bool truncated = udp && (flags & kFlagTc) != 0;
  if (truncated || !whole) {
    UpstreamAnswer part;
    part.rcode = Rcode::kNoError;
    part.truncated = true;
    part.answer = std::move(answer.answer);
    answer = std::move(part);
    return truncated ? ReplyKind::kTruncated : ReplyKind::kMalformed;
  }
  answer.authoritative = (flags & kFlagAa) != 0;
  answer.authentic_data = (flags & kFlagAd) != 0;
  return ReplyKind::kAnswer;
}

void KeepChain(const Name& qname, std::vector<Record>& answer) {
  const auto is_of_first_rrset = [&](const Record& record) {
    return record.type == answer.front().type && record.owner == qname;
  };
  if (std::ranges::all_of(answer, is_of_first_rrset)) return;
  Chain chain(qname);
  std::vector<bool> taken(answer.size());
  std::vector<size_t> order;
  for (size_t position = 0; position < chain.size(); ++position) {
    const auto first = static_cast<ptrdiff_t>(order.size());
    for (size_t i = 0; i < answer.size(); ++i) {
      if (!chain.Follow(position, answer[i]) || taken[i]) continue;
      taken[i] = true;
      order.push_back(i);
    }
    // A DNAME's owner is above the name, and therefore shorter.
    const auto rank = [&answer](size_t i) {
      const Record& record = answer[i];
      return std::tuple(record.owner.size(), RrsetType(record), record.type == kTypeRrsig, i);
    };
    std::sort(order.begin() + first, order.end(),
              [&rank](size_t a, size_t b) { return rank(a) < rank(b); });
  }
  std::vector<Record> ordered;
  ordered.reserve(order.size());
  for (const size_t i : order) ordered.push_back(std::move(answer[i]));
  answer = std::move(ordered);
}

}  // namespace pharos::dns
