#include "dns/forward/cache/forwarded_reply.h"

#include <algorithm>
#include <array>
#include <utility>

#include "dns/wire/name_compressor.h"
#include "dns/wire/rdata.h"
#include "dns/wire/reply_frame.h"

namespace pharos::dns {
namespace {

// RFC 3597 section 4: only the types of RFC 1035 may have compressed names. Those that still occur.
bool MayCompressRdata(RrType type) {
  return type == RrType::kNs || type == RrType::kCname || type == RrType::kSoa ||
         type == RrType::kPtr || type == RrType::kMx;
}

class ForwardedReply {
 public:
  ForwardedReply(const Query& query, MutableOctets reply, size_t octets_max, bool compression,
                 uint32_t turn)
      : query_(query),
        compression_(compression),
        turn_(turn),
        opt_(query),
        writer_(reply.first(std::min(octets_max, reply.size()))) {
    writer_.Rewind(kHeaderOctets);
    writer_.Append(query.question);
  }

  void SetError(const ExtendedError& error) { opt_.SetError(error); }

  // Writes as much of a section as fits; false if not all of it did.
  [[gnu::always_inline]] bool AddSection(size_t section, const std::vector<Record>& records) {
    for (std::span<const Record> rest = records; !rest.empty();) {
      const std::span<const Record> rrset = FirstRrset(rest);
      if (!AddRrset(section, rrset)) return false;
      rest = rest.subspan(rrset.size());
    }
    return true;
  }

  size_t Finish(Rcode rcode, uint16_t flags) {
    uint8_t* const begin = writer_.at(0);
    uint8_t* const at = begin + writer_.offset();
    WriteHeader(query_, rcode, flags, counts_, begin);
    return static_cast<size_t>(opt_.Write(rcode, at, at + writer_.remaining()) - begin);
  }

 private:
  bool AddRrset(size_t section, std::span<const Record> records) {
    const size_t start = writer_.offset();
    const bool addresses = IsAddress(records[0]);
    const size_t first = addresses ? turn_ % records.size() : 0;
    for (size_t i = first; i < first + records.size(); ++i) {
      const size_t before = writer_.offset();
      AddRecord(records[i < records.size() ? i : i - records.size()]);
      if (writer_.ok() && writer_.remaining() >= opt_.octets()) continue;
      const bool keeps_part = addresses && section == 0;
      writer_.Rewind(keeps_part ? before : start);
      compressor_.Rewind(writer_.offset());
      if (keeps_part) counts_[section] = static_cast<uint16_t>(counts_[section] + i - first);
      return false;
    }
    counts_[section] = static_cast<uint16_t>(counts_[section] + records.size());
    return true;
  }

  void AddRecord(const Record& record) {
    WriteName(record.owner);
    std::array<uint8_t, 10> fixed;
    uint8_t* const at = Put16(fixed.data(), static_cast<uint16_t>(record.type));
    // RDLENGTH is known at the end.
    Put16(Put32(Put16(at, static_cast<uint16_t>(record.rr_class)), record.ttl_s), 0);
    writer_.Append(fixed);
    const size_t rdata_offset = writer_.offset();
    AddRdata(record);
    if (!writer_.ok()) return;
    StoreU16(writer_.at(rdata_offset - 2), static_cast<uint16_t>(writer_.offset() - rdata_offset));
  }

  void AddRdata(const Record& record) {
    if (!MayCompressRdata(record.type)) return writer_.Append(record.rdata);
    const RdataShape shape = RdataShapeOf(record.type);
    ByteReader reader(record.rdata);
    writer_.Append(reader.Take(shape.octets_before));
    for (int i = 0; i < shape.names; ++i) {
      Name name;
      const std::optional<size_t> past = ReadName(record.rdata, reader.offset(), name);
      if (!past) break;
      WriteName(name);
      reader.Take(*past - reader.offset());
    }
    writer_.Append(reader.Take(reader.remaining()));
  }

  void WriteName(const Name& name) {
    if (!compression_) return writer_.Append(name.wire());
    // Most names are the QNAME, for which the compressor would find the same pointer.
    if (!name.is_root() && !query_.question.empty() && name == query_.qname) {
      return writer_.U16(0xc000 | kHeaderOctets);
    }
    if (!std::exchange(knows_question_, true) && !query_.question.empty()) {
      compressor_.Remember(query_.qname.wire(), kHeaderOctets);
    }
    compressor_.Write(name.wire(), writer_);
  }

  const Query& query_;
  const bool compression_;
  const uint32_t turn_;
  ReplyOpt opt_;
  ByteWriter writer_;
  NameCompressor compressor_;
  bool knows_question_ = false;  // Whether the compressor does.
  std::array<uint16_t, 3> counts_{};
};

}  // namespace

std::span<const Record> FirstRrset(std::span<const Record> records) {
  const Record& first = records.front();
  size_t count = 1;
  while (count < records.size() && records[count].type == first.type &&
         records[count].rr_class == first.rr_class && records[count].owner == first.owner) {
    ++count;
  }
  return records.first(count);
}

size_t WriteForwardedReply(const Query& query, const UpstreamAnswer& answer, size_t octets_max,
                           MutableOctets reply, bool compression, uint32_t turn) {
  ForwardedReply writer(query, reply, octets_max, compression, turn);
  const bool explain =
      answer.rcode != Rcode::kServFail || (query.edns && query.edns->reply.explain_failure);
  if (answer.extended_error && explain) writer.SetError(*answer.ErrorToTell());
  const bool answer_whole = writer.AddSection(0, answer.answer);
  const bool authority_whole = answer_whole && writer.AddSection(1, answer.authority);
  if (authority_whole) writer.AddSection(2, answer.additional);

  const bool dnssec = query.edns && query.edns->dnssec_ok;
  const bool negative = answer.rcode == Rcode::kNxDomain || answer.answer.empty();
  const bool is_cut = !answer_whole || (!authority_whole && (negative || dnssec));
  const bool truncated = answer.truncated || (is_cut && !answer.may_omit_addresses);
  const uint16_t flags =
      static_cast<uint16_t>(kFlagRa | (answer.authoritative ? kFlagAa : 0) |
                            (answer.authentic_data && query.WantsAuthenticData() ? kFlagAd : 0) |
                            (truncated ? kFlagTc : 0));
  // Without OPT there is no place for the upper bits of an rcode (RFC 6891 section 6.1.3).
  const bool fits = query.edns || static_cast<uint16_t>(answer.rcode) < 16;
  return writer.Finish(fits ? answer.rcode : Rcode::kServFail, flags);
}

}  // namespace pharos::dns
