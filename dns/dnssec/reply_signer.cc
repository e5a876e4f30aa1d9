#include "dns/dnssec/reply_signer.h"

#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <string_view>

#include "base/check.h"
#include "dns/answer/answer_limits.h"
#include "dns/answer/names/name_question.h"
#include "dns/answer/soa_record.h"
#include "dns/dnssec/denial.h"
#include "dns/dnssec/nsec.h"
#include "dns/dnssec/signing_keys.h"
#include "dns/wire/rdata.h"

namespace pharos::dns {
namespace {

constexpr uint16_t kPointerFlags = 0xc000;
// unbound and ldns cannot verify an RRset of over 64 KiB, with its owner written in each record.
constexpr size_t kUncompressedBytesMax = 65000;
// unbound pauses for up to 400 ms after every eight signatures that it verifies, and drops a reply
// that takes over 1.9 s.
constexpr size_t kAdditionalSignaturesMax = 16;

// Where the compression pointer at the end of `name` must point once everything from offset `from`
// on has moved by `shift` bytes. 0 if there is no pointer, or its target stays.
size_t Moved(Octets name, size_t shift, size_t from) {
  while (name[0] != 0 && name[0] <= kLabelOctetsMax) name = name.subspan(name[0] + size_t{1});
  const size_t target = name[0] == 0 ? 0 : LoadU16(name.data()) & kPointerTargetMax;
  return target >= from ? target + shift : 0;
}

}  // namespace

// Writes one signed reply over the unsigned one, of which it reads a copy. The answer records stay
// where they are, so compression pointers to them remain valid. RRSIG records follow the other
// records of their section.
class ReplySigner::Rewrite {
 public:
  Rewrite(ReplySigner& signer, const Query& query, const AnswerContext& context, const Zone& zone,
          MutableOctets reply, MaySign may_sign)
      : signer_(signer),
        query_(query),
        context_(context),
        zone_(zone),
        may_sign_(may_sign),
        limits_(ReplyLimits::For(query, context.transport)),
        now_unix_s_(static_cast<uint32_t>(absl::ToUnixSeconds(context.clock->Now()))),
        source_(signer.unsigned_),
        records_(signer.records_),
        question_end_(kHeaderOctets + query.question.size()),
        opt_(source_.subspan(records_.empty() ? question_end_ : records_.back().end())),
        reply_(reply),
        out_(reply.first(std::min(limits_.octets_max, reply.size()) - opt_.size())),
        flags_(LoadU16(&source_[2])) {
    qname_.AssignLower(query.qname);
    out_.Rewind(question_end_);
  }

  std::optional<size_t> Run(const SigningKeys::ZoneSignatures& dnskey_signatures) {
    // A truncated reply is discarded, so it is not worth signatures. TCP has nothing larger to
    // offer.
    if ((flags_ & kFlagTc) != 0 && !limits_.tcp) return Truncate();
    flags_ &= static_cast<uint16_t>(~kFlagTc);
    const bool is_apex = qname_.size() == zone_.name.size();
    std::span<const RecordPlace> answers = InSection(Section::kAnswer);
    if (answers.empty() && rcode() == Rcode::kNxDomain &&
        MayExistForSrv(query_, qname_, context_)) {
      SetRcode(Rcode::kNoError);
    }
    // Unsigned replies have SOA records below the apex, which validators reject.
    if (!is_apex && !answers.empty() && answers[0].type == RrType::kSoa) answers = {};

    if (is_apex && query_.qtype == kTypeDnskey) {
      AddDnskeys(dnskey_signatures);
    } else if (rcode() == Rcode::kNoError && (context_.config.AsksForProof(query_) ||
                                              (query_.qtype == RrType::kAny && answers.empty()))) {
      // A denial of ANY would be cached for every type.
      if (is_apex && query_.qtype == kTypeRrsig) AddApexSignatures(dnskey_signatures);
      AnswerWithNsec(!answers.empty() && answers[0].type == RrType::kCname);
    } else if (answers.empty()) {
      AddDenial(qname_, zone_);
    } else {
      AddAnswers(answers);
    }
    if (!out_.ok() || ((flags_ & kFlagTc) != 0)) return Truncate();
    if (lacks_signature_) return std::nullopt;
    return Finish();
  }

 private:
  Rcode rcode() const { return static_cast<Rcode>(flags_ & 0x0f); }
  void SetRcode(Rcode rcode) {
    flags_ = static_cast<uint16_t>((flags_ & ~0x0f) | static_cast<uint16_t>(rcode));
  }
  uint16_t& CountOf(Section section) { return counts_[static_cast<size_t>(section)]; }

  std::span<const RecordPlace> InSection(Section section) const {
    const auto before = [this](auto is_before) {
      return std::ranges::partition_point(records_, is_before, &RecordPlace::section);
    };
    return {before([section](Section each) { return each < section; }),
            before([section](Section each) { return each <= section; })};
  }

  Name NameAt(size_t offset) const {
    Name name;
    CHECK(ReadName(source_, offset, name).has_value());
    return name.Lower();
  }

  Name OwnerOf(const RecordPlace& record) const {
    const bool is_qname = record.owner.size() == kPointerOctets &&
                          LoadU16(record.owner.data()) == (kPointerFlags | kHeaderOctets);
    return is_qname ? qname_ : NameAt(record.owner_at());
  }

  bool HaveOneOwner(const RecordPlace& a, const RecordPlace& b) const {
    return AsText(a.owner) == AsText(b.owner) || OwnerOf(a) == OwnerOf(b);
  }

  // Groups those of `records` that our zones own. Only in the answer section can the records of an
  // RRset be apart: ANY mixes A and AAAA.
  void FindOwnRrsets(std::span<const RecordPlace> records) {
    std::vector<OwnRrset>& rrsets = signer_.rrsets_;
    rrsets.clear();
    for (const RecordPlace& record : records) {
      const auto index = static_cast<size_t>(&record - records_.data());
      const auto recent = std::span(rrsets).last(std::min<size_t>(rrsets.size(), 3));
      const auto same = std::ranges::find_if(recent, [&](const OwnRrset& rrset) {
        const RecordPlace& last = records_[rrset.last];
        return last.type == record.type &&
               (record.section == Section::kAnswer || rrset.last + 1 == index) &&
               HaveOneOwner(last, record);
      });
      if (same != recent.end()) {
        same->last = index;
        ++same->count;
        continue;
      }
      const Name owner = OwnerOf(record);
      const Zone* const zone =
          AsText(owner.wire()) == AsText(qname_.wire()) ? &zone_ : FindZone(owner, context_.config);
      if (zone != nullptr) rrsets.push_back({owner, zone, index, index, 1});
    }
  }

  size_t RrsigBytes(const OwnRrset& rrset) const {
    return records_[rrset.first].owner.size() + kRecordFixedOctets + sizeof(Signature) +
           rrset.zone->name.size();
  }

  void AddAnswers(std::span<const RecordPlace> answers) {
    FindOwnRrsets(answers);
    size_t room = out_.remaining() + question_end_;
    for (const OwnRrset& rrset : signer_.rrsets_) room -= std::min(room, RrsigBytes(rrset));
    const size_t owner_bytes = signer_.rrsets_.empty() ? 0 : signer_.rrsets_.back().owner.size();
    const auto fits = [&] {
      return answers.back().end() <= room &&
             answers.back().end() + answers.size() * owner_bytes <= kUncompressedBytesMax;
    };
    const bool is_cut = !fits();
    if (is_cut) {
      // Instances are in the order in which they were drawn, so the first ones are a fair sample.
      while (answers.size() > 1 && !fits() && IsOwnInstance(answers.back())) {
        answers = answers.first(answers.size() - 1);
      }
      if (!fits() || !IsOwnInstance(answers.back()) ||
          (!limits_.tcp && TruncatesCut(context_.config, limits_, answers.size()))) {
        flags_ |= kFlagTc;
        return;
      }
      FindOwnRrsets(answers);
    }
    out_.Rewind(answers.back().end());
    CountOf(Section::kAnswer) = static_cast<uint16_t>(answers.size());
    for (const OwnRrset& rrset : signer_.rrsets_) {
      const RecordPlace& first = records_[rrset.first];
      const Signature* const signature = SignatureOf(
          rrset, [&] { return may_sign_(SignatureKind::kExistingName, rrset.count > 1); });
      AddRrsig(Section::kAnswer, first.owner, first.ttl_s(), signature, *rrset.zone);
      if (lacks_signature_) return;
    }
    // An external CNAME is followed by its own signatures.
    const auto last = std::find_if(answers.rbegin(), answers.rend() - 1,
                                   [](const RecordPlace& each) { return each.type != kTypeRrsig; });
    if (!InSection(Section::kAuthority).empty() || last->type == RrType::kCname) {
      EndChain(*last);
    } else if (!is_cut && out_.ok()) {
      AddAdditional(out_.offset() - answers.back().end(), answers.back().end());
    }
  }

  bool IsOwnInstance(const RecordPlace& record) const {
    return (record.is_address() || record.type == RrType::kSrv) &&
           FindZone(OwnerOf(record), context_.config) != nullptr;
  }

  // Writes the authority section of a reply with answers. Our own records there are left out.
  void EndChain(const RecordPlace& last) {
    if (last.type == RrType::kCname && query_.qtype != RrType::kCname) {
      const Name target = NameAt(last.rdata_at());
      if (const Zone* const zone = FindZone(target, context_.config)) {
        const std::optional<Rcode> denied = NegativeRcode(query_, target, query_.qtype, context_);
        const bool is_missing =
            denied == Rcode::kNxDomain && !MayExistForSrv(query_, target, context_);
        SetRcode(is_missing ? Rcode::kNxDomain : Rcode::kNoError);
        // The resolver asks for the keys itself.
        const bool has_keys = query_.qtype == kTypeDnskey && target == zone->name;
        if (denied && !has_keys) AddDenial(target, *zone);
      }
    }
    for (const RecordPlace& record : InSection(Section::kAuthority)) {
      if (FindZone(OwnerOf(record), context_.config) != nullptr) continue;
      // These came from a recursor, and were written without compression.
      out_.Append(source_.first(record.end()).subspan(record.owner_at()));
      ++CountOf(Section::kAuthority);
    }
  }

  // Adds as many whole RRsets as fit, and then as many of their signatures. The records move by
  // `shift` bytes from offset `moved_from` on.
  void AddAdditional(size_t shift, size_t moved_from) {
    std::span<const RecordPlace> records = InSection(Section::kAdditional);
    const size_t end_max = out_.offset() + out_.remaining();
    size_t fitting = 0;
    for (size_t i = 0; i < records.size(); ++i) {
      const RecordPlace& record = records[i];
      if (record.end() + shift > end_max ||
          Moved(record.owner, shift, moved_from) > kPointerTargetMax)
        break;
      const bool ends_rrset = i + 1 == records.size() || records[i + 1].type != record.type ||
                              !HaveOneOwner(records[i + 1], record);
      if (ends_rrset) fitting = i + 1;
    }
    if (fitting == 0) return;
    records = records.first(fitting);
    out_.Append(source_.first(records.back().end()).subspan(moved_from));
    CountOf(Section::kAdditional) = static_cast<uint16_t>(fitting);
    for (const RecordPlace& record : records) {
      const size_t target = Moved(record.owner, shift, moved_from);
      if (target == 0) continue;
      StoreU16(out_.at(record.fixed_at + shift - kPointerOctets),
               static_cast<uint16_t>(kPointerFlags | target));
    }

    if (out_.remaining() < sizeof(Signature)) return;
    FindOwnRrsets(records);
    size_t added = 0;
    for (const OwnRrset& rrset : signer_.rrsets_) {
      if (added == kAdditionalSignaturesMax || RrsigBytes(rrset) > out_.remaining()) break;
      const RecordPlace& first = records_[rrset.first];
      // Several addresses may be a random subset, which nobody would ask for again.
      const bool is_stable = rrset.count == 1 || !first.is_address();
      const Signature* const signature = SignatureOf(
          rrset, [&] { return is_stable && may_sign_(SignatureKind::kExistingName, false); });
      if (signature == nullptr) continue;
      ++added;
      AddRrsig(Section::kAdditional, reply_.subspan(first.owner_at() + shift, first.owner.size()),
               first.ttl_s(), signature, *rrset.zone);
    }
  }

  const Signature* SignatureOf(const OwnRrset& rrset, absl::FunctionRef<bool()> may_sign) {
    const RecordPlace& first = records_[rrset.first];
    const auto for_each_record = [&](auto visit) {
      const bool is_contiguous = rrset.last - rrset.first + 1 == rrset.count;
      for (const RecordPlace& record :
           records_.subspan(rrset.first, rrset.last - rrset.first + 1)) {
        if (is_contiguous || (record.type == first.type && HaveOneOwner(record, first)))
          visit(record);
      }
    };
    const bool may_be_compressed = first.type == RrType::kCname || first.type == RrType::kNs;
    RrsetHash hash(rrset.owner, first.type, first.ttl_s(), rrset.zone->name);
    for_each_record([&](const RecordPlace& record) {
      hash.Add(may_be_compressed ? NameAt(record.rdata_at()).wire() : record.rdata);
    });
    return signer_.signer_.Get(hash, SignatureKind::kExistingName, rrset.zone->name, now_unix_s_,
                               [&]() -> std::optional<Rrset> {
                                 if (!may_sign()) return std::nullopt;
                                 signer_.canonical_.clear();
                                 for_each_record([&](const RecordPlace& record) {
                                   signer_.canonical_.push_back(CanonicalRdata(record));
                                 });
                                 return Rrset{
                                     rrset.owner,
                                     first.type,
                                     first.ttl_s(),
                                     {signer_.canonical_.begin(), signer_.canonical_.end()}};
                               });
  }

  // With names uncompressed and in lower case (RFC 4034 section 6.2).
  std::string CanonicalRdata(const RecordPlace& record) const {
    const RdataShape shape = RdataShapeOf(record.type);
    std::string rdata(AsText(record.rdata.first(shape.octets_before)));
    size_t at = record.rdata_at() + shape.octets_before;
    for (int i = 0; i < shape.names; ++i) {
      Name name;
      const std::optional<size_t> past = ReadName(source_, at, name);
      CHECK(past.has_value());
      rdata += AsText(name.Lower().wire());
      at = *past;
    }
    return rdata.append(AsText(source_.first(record.end()).subspan(at)));
  }

  void AddDnskeys(const SigningKeys::ZoneSignatures& signatures) {
    for (const std::string& dnskey : context_.config.dnssec->dnskeys) {
      AddRecord(Section::kAnswer, qname_, kTypeDnskey, kDnskeyTtlSeconds, AsOctets(dnskey));
    }
    if (context_.config.SignsFor(query_)) AddDnskeySignatures(signatures);
  }

  void AddDnskeySignatures(const SigningKeys::ZoneSignatures& signatures) {
    for (const std::string& rrsig : signatures.rrsigs) {
      AddRecord(Section::kAnswer, qname_, kTypeRrsig, kDnskeyTtlSeconds, AsOctets(rrsig));
    }
  }

  void AddApexSignatures(const SigningKeys::ZoneSignatures& dnskey_signatures) {
    SoaRdataBuffer soa;
    AddSignature(Section::kAnswer, qname_, RrType::kSoa, WriteSoaRdata(zone_, context_, soa), zone_,
                 SignatureKind::kExistingName);
    AddDnskeySignatures(dnskey_signatures);
  }

  // Every name has this RRset, so it also answers queries for RRSIG and ANY, which may get a subset
  // (RFC 8482 sections 4.1 and 7).
  void AnswerWithNsec(bool is_alias) {
    const Nsec nsec = Nsec::At(qname_, is_alias, zone_.name);
    if (query_.qtype != kTypeRrsig) {
      AddRecord(Section::kAnswer, qname_, kTypeNsec, NegativeTtl(), nsec.rdata());
      if (!context_.config.SignsFor(query_)) return;
    }
    AddSignature(Section::kAnswer, qname_, kTypeNsec, nsec.rdata(), zone_,
                 SignatureKind::kExistingName);
  }

  // Proves the reply's NXDOMAIN or NODATA for `name`.
  void AddDenial(const Name& name, const Zone& zone) {
    SoaRdataBuffer soa;
    AddSigned(Section::kAuthority, zone.name, RrType::kSoa, WriteSoaRdata(zone, context_, soa),
              zone, SignatureKind::kExistingName);
    if (rcode() == Rcode::kNoError) {
      return AddNsec(Section::kAuthority, Nsec::WithoutType(name, query_.qtype, zone.name), zone,
                     SignatureKind::kExistingName);
    }
    const Name missing = FirstMissingName(query_, name, zone.name, context_);
    const Name wildcard = WildcardBelow(missing.Parent());
    AddNsec(Section::kAuthority, Nsec::Covering(missing, zone.name), zone,
            SignatureKind::kMissingName);
    if (wildcard == missing || lacks_signature_) return;
    AddNsec(Section::kAuthority, Nsec::Covering(wildcard, zone.name), zone,
            SignatureKind::kMissingName);
  }

  void AddNsec(Section section, const Nsec& nsec, const Zone& zone, SignatureKind kind) {
    AddSigned(section, nsec.owner(), kTypeNsec, nsec.rdata(), zone, kind);
  }

  // That of our SOA record in the unsigned reply, which is 0 if a split has drawn the answer.
  uint32_t NegativeTtl() const {
    for (const RecordPlace& record : InSection(Section::kAuthority)) {
      if (record.type == RrType::kSoa && FindZone(OwnerOf(record), context_.config) != nullptr)
        return std::min(record.ttl_s(), context_.config.soa.minimum_s);
    }
    return context_.config.soa.minimum_s;
  }

  // Adds an RRset of one record, which has the negative TTL (RFC 9077), and its signature.
  void AddSigned(Section section, const Name& owner, RrType type, Octets rdata, const Zone& zone,
                 SignatureKind kind) {
    AddRecord(section, owner, type, NegativeTtl(), rdata);
    AddSignature(section, owner, type, rdata, zone, kind);
  }

  // Adds only the signature.
  void AddSignature(Section section, const Name& owner, RrType type, Octets rdata, const Zone& zone,
                    SignatureKind kind) {
    if (!out_.ok()) return;
    const uint32_t ttl_s = NegativeTtl();
    RrsetHash hash(owner, type, ttl_s, zone.name);
    hash.Add(rdata);
    const Signature* const signature =
        signer_.signer_.Get(hash, kind, zone.name, now_unix_s_, [&]() -> std::optional<Rrset> {
          if (!may_sign_(kind, false)) return std::nullopt;
          return Rrset{owner, type, ttl_s, {AsText(rdata)}};
        });
    WriteOwner(owner);
    AddRrsig(section, {}, ttl_s, signature, zone);
  }

  void AddRecord(Section section, const Name& owner, RrType type, uint32_t ttl_s, Octets rdata) {
    WriteOwner(owner);
    WriteFixed(section, type, ttl_s, rdata.size());
    out_.Append(rdata);
  }

  // `owner` is as the signed records have it, possibly compressed; empty if it is written already.
  void AddRrsig(Section section, Octets owner, uint32_t ttl_s, const Signature* signature,
                const Zone& zone) {
    if (signature == nullptr) {
      lacks_signature_ = true;
      return;
    }
    out_.Append(owner);
    WriteFixed(section, kTypeRrsig, ttl_s, sizeof(Signature) + zone.name.size());
    out_.Append(signature->fields);
    out_.Append(zone.name.wire());
    out_.Append(signature->value);
  }

  void WriteFixed(Section section, RrType type, uint32_t ttl_s, size_t rdata_bytes) {
    std::array<uint8_t, kRecordFixedOctets> fixed;
    ReplyWriter::PutFixed(fixed.data(), type, ttl_s, rdata_bytes);
    out_.Append(fixed);
    ++CountOf(section);
  }

  // Ends with a pointer to the suffix that it shares with the QNAME. `owner` is in lower case.
  void WriteOwner(const Name& owner) {
    Octets rest = owner.wire();
    Octets asked = qname_.wire();
    for (; context_.config.compression && rest.size() > 1;
         rest = rest.subspan(rest[0] + size_t{1})) {
      while (asked.size() > rest.size()) asked = asked.subspan(asked[0] + size_t{1});
      if (AsText(asked) == AsText(rest)) {
        return out_.U16(
            static_cast<uint16_t>(kPointerFlags | (kHeaderOctets + qname_.size() - asked.size())));
      }
      out_.Append(rest.first(rest[0] + size_t{1}));
    }
    out_.Append(rest);
  }

  size_t Truncate() {
    out_.Rewind(question_end_);
    counts_ = {};
    flags_ |= kFlagTc;
    return Finish();
  }

  size_t Finish() {
    uint8_t* const header = reply_.data();
    Put16(header + 2, flags_);
    Put16(Put16(Put16(header + 6, counts_[0]), counts_[1]),
          static_cast<uint16_t>(counts_[2] + (opt_.empty() ? 0 : 1)));
    std::ranges::copy(opt_, header + out_.offset());
    return out_.offset() + opt_.size();
  }

  ReplySigner& signer_;
  const Query& query_;
  const AnswerContext& context_;
  const Zone& zone_;  // Of the QNAME.
  const MaySign may_sign_;
  const ReplyLimits limits_;
  const uint32_t now_unix_s_;
  const Octets source_;  // The unsigned reply.
  const std::span<const RecordPlace> records_;
  const size_t question_end_;
  const Octets opt_;
  const MutableOctets reply_;
  ByteWriter out_;  // Leaves room for the OPT record.
  uint16_t flags_;
  std::array<uint16_t, 3> counts_{};
  bool lacks_signature_ = false;
  Name qname_;  // In lower case.
};

void ReplySigner::SetConfig(const AnswerConfig& config) {
  signer_.SetKey(config.dnssec != nullptr ? config.dnssec->zone_key : std::nullopt);
}

std::optional<size_t> ReplySigner::Sign(const Query& query, const AnswerContext& context,
                                        MutableOctets reply, size_t bytes, MaySign may_sign) {
  const auto rcode = static_cast<Rcode>(reply[3] & 0x0f);
  const Zone* const zone = FindZone(query.qname, context.config);
  if (zone == nullptr || (rcode != Rcode::kNoError && rcode != Rcode::kNxDomain)) return bytes;
  if (rcode == Rcode::kNxDomain && !context.config.SignsFor(query)) return bytes;

  const SigningKeys& keys = *context.config.dnssec;
  const auto signatures =
      std::ranges::find(keys.signatures, zone->name, &SigningKeys::ZoneSignatures::zone);
  const bool has_keys = keys.zone_key && signatures != keys.signatures.end();
  if (!has_keys || context.clock->Now().date() >= keys.expires) {
    counters_.without_key.Add();
    // Resolvers that validate reject an unsigned answer, but others set DO too and can use it.
    if (query.qtype != kTypeDnskey && !context.config.AsksForProof(query)) return bytes;
    const ExtendedError why =
        has_keys ? ExtendedError{InfoCode::kSignatureExpired,
                                 "the signature of the DNSKEY set has expired"}
                 : ExtendedError{InfoCode::kNotReady, keys.problem.empty()
                                                          ? "no DNSSEC key for this domain"
                                                          : std::string_view(keys.problem)};
    return WriteSigningFailure(query, context.config, why, reply);
  }
  unsigned_.assign(reply.begin(), reply.begin() + static_cast<ptrdiff_t>(bytes));
  FindRecords(unsigned_, records_);
  const std::optional<size_t> signed_bytes =
      Rewrite(*this, query, context, *zone, reply, may_sign).Run(*signatures);
  if (signed_bytes) counters_.signed_replies.Add();
  return signed_bytes;
}

size_t WriteSigningFailure(const Query& query, const AnswerConfig& config, const ExtendedError& why,
                           MutableOctets reply) {
  ReplyWriter writer(query, reply, kPlainUdpOctetsMax, true);
  writer.SetError(why);
  return writer.Finish(Rcode::kServFail, AuthoritativeFlags(config, false));
}

}  // namespace pharos::dns
