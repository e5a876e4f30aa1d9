#include "dns/answer/record_answer.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "dns/answer/alias.h"
#include "dns/answer/names/reverse_name.h"
#include "dns/forward/cache/forwarded_reply.h"
#include "dns/wire/type_names.h"

namespace pharos::dns {
namespace {

// The RDATA of the SOA record in a NODATA answer, as for a zone that nobody serves (RFC 6303
// section 3): `localhost. nobody.invalid. 1 3600 1200 604800 0`. Its owner is the name itself, so
// that it says nothing about the parent.
constexpr std::string_view kRecordSoa(
    "\11localhost\0\6nobody\7invalid\0"
    "\0\0\0\1\0\0\x0e\x10\0\0\x04\xb0\0\x09\x3a\x80\0\0\0\0",
    47);

bool AsksForTransfer(RrType type) { return type == RrType::kAxfr || type == RrType::kIxfr; }

// RFC 1034 section 3.6.2.
bool IsFollowedAlias(OwnName name, RrType type) {
  return name[0].type == RrType::kCname && type != RrType::kCname && type != RrType::kAny;
}

Name AliasTargetOf(OwnName name) { return *Name::FromWire(AsOctets(name[0].rdata)); }

OwnName RecordsOfType(OwnName name, RrType type) {
  if (type == RrType::kAny) return name;
  return {std::ranges::lower_bound(name, type, {}, &OwnRecord::type),
          std::ranges::upper_bound(name, type, {}, &OwnRecord::type)};
}

// False if not all of them fit. Addresses take turns, and those that fit stay, as in a forwarded
// reply.
bool AddOwnRecords(OwnName records, const NameParts& owner, Random& random, ReplyWriter& writer) {
  const RrType type = writer.query().qtype;
  const bool are_addresses = type == RrType::kA || type == RrType::kAaaa;
  const ReplyWriter::Mark before = writer.mark();
  size_t next =
      are_addresses && records.size() > 1 ? random.Below(static_cast<uint32_t>(records.size())) : 0;
  for (size_t i = 0; i < records.size(); ++i) {
    const OwnRecord& record = records[next];
    if (!writer.AddRecord(Section::kAnswer, record.type, owner, record.ttl_s,
                          AsOctets(record.rdata))) {
      if (!are_addresses) writer.Rewind(before);
      return false;
    }
    if (++next == records.size()) next = 0;
  }
  return true;
}

bool CatalogHasAddress(const PendingReply& reply) {
  if (reply.question.form != NameForm::kReverse || !IsServed(reply.context.freshness)) return false;
  const ReverseName reverse = ReadReverseName(reply.query.qname);
  return reverse.kind == ReverseName::kAddress &&
         !reply.snapshot.FindAddress(reverse.address).empty();
}

// Tells the steps through the records. Where they lead to the catalog, also tells the steps there,
// and writes the reply that PendingQueries would.
std::optional<Handled> ExplainRecords(PendingReply& reply) {
  const UpstreamQuestion question = QuestionOf(reply.query);
  UpstreamAnswer chain = *FindRecordAnswer(reply.config, question);
  for (const Record& record : chain.answer) {
    if (record.type != RrType::kCname) continue;
    reply.Tell("chain", absl::StrFormat("%s has an own CNAME record to %s", record.owner.ToText(),
                                        Name::FromWire(record.rdata)->ToText()));
  }
  const std::optional<AliasEnd> end = FindAliasEnd(question, chain);
  if (!end || end->was_looked_for) {
    reply.Tell("reply", chain.authority.empty()
                            ? "NOERROR from the own records"
                            : absl::StrFormat("NODATA: the name has no own record of type %s",
                                              TypeName(question.qtype)));
    return std::nullopt;
  }
  if (!IsInZones(reply.config, end->name)) {
    reply.Tell("reply", FindOpenAlias(reply.config, question, chain)
                            ? "the CNAME's target is resolved as an external name"
                            : "only the CNAME: no recursor is configured for its target");
    return std::nullopt;
  }
  OwnAnswer own =
      AnswerOwnName(reply.query, end->name, question.qtype, reply.context, kMessageOctetsMax);
  if (own.handled.outcome != Outcome::kReply) return std::move(own.handled);
  JoinAnswers(own.answer, chain);
  chain.authoritative = true;
  chain.truncated = own.cut;
  return Handled{.outcome = Outcome::kReply,
                 .reply_octets = WriteForwardedReply(reply.query, chain, reply.limits.octets_max,
                                                     reply.buffer, reply.config.compression)};
}

}  // namespace

size_t WriteRecordReply(const Query& query, OwnName name, const AnswerContext& context,
                        MutableOctets reply) {
  if (AsksForTransfer(query.qtype)) return 0;
  const AnswerConfig& config = context.config;
  ReplyWriter writer(query, reply, ReplyLimits::For(query, context.transport).octets_max,
                     config.compression);
  const auto finish = [&](bool is_whole) {
    return writer.Finish(Rcode::kNoError, AuthoritativeFlags(config, !is_whole));
  };
  NameParts owner = writer.QnameOwner();
  while (IsFollowedAlias(name, query.qtype)) {
    const Octets target = AsOctets(name[0].rdata);
    const OwnName next = config.records->Find(AliasTargetOf(name).Lower());
    if (next.empty() && query.recursion_desired) return 0;
    if (!writer.AddNameRecord(Section::kAnswer, RrType::kCname, owner, name[0].ttl_s, {{}, target}))
      return finish(false);
    if (next.empty()) return finish(true);
    owner = {{}, target, 0, writer.last_target_offset()};
    name = next;
  }
  const OwnName records = RecordsOfType(name, query.qtype);
  if (!records.empty()) return finish(AddOwnRecords(records, owner, context.random, writer));
  return finish(
      writer.AddRecord(Section::kAuthority, RrType::kSoa, owner, 0, AsOctets(kRecordSoa)));
}

std::optional<Handled> AnswerFromRecords(PendingReply& reply) {
  const Query& query = reply.query;
  if (reply.question.zone != nullptr) return std::nullopt;
  const OwnName name = reply.config.records->Find(query.qname.Lower());
  if (name.empty() || CatalogHasAddress(reply)) return std::nullopt;
  if (reply.explains()) {
    reply.Tell("name",
               absl::StrFormat("%s has an own record (dns_config.records)", query.qname.ToText()));
  }
  if (!reply.config.MayRecurse(reply.context.client)) {
    if (!reply.context.may_resolve) return std::nullopt;
    return Handled{.outcome = Outcome::kForward};
  }
  if (query.qclass != RrClass::kIn) {
    return reply.Refuse(Rcode::kRefused, {InfoCode::kNotSupported, "only class IN is served"});
  }
  if (AsksForTransfer(query.qtype)) {
    return reply.Refuse(Rcode::kRefused, {InfoCode::kNotSupported, "zone transfer not offered"});
  }
  if (reply.explains()) {
    if (std::optional<Handled> followed = ExplainRecords(reply)) return followed;
  }
  const size_t bytes = WriteRecordReply(query, name, reply.context, reply.buffer);
  return Handled{.outcome = bytes > 0 ? Outcome::kReply : Outcome::kForward,
                 .from_records = true,
                 .reply_octets = bytes};
}

std::optional<UpstreamAnswer> FindRecordAnswer(const AnswerConfig& config,
                                               const UpstreamQuestion& question) {
  if (config.records == nullptr) return std::nullopt;
  OwnName name = config.records->Find(question.qname.Lower());
  if (name.empty()) return std::nullopt;
  UpstreamAnswer answer;
  answer.rcode = Rcode::kNoError;
  answer.authoritative = true;
  answer.cached = true;  // So that its addresses take turns.
  Name owner = question.qname;
  const auto add = [&owner](std::vector<Record>& section, RrType type, uint32_t ttl_s,
                            std::string_view rdata) {
    section.push_back(
        {.owner = owner, .type = type, .ttl_s = ttl_s, .rdata = {rdata.begin(), rdata.end()}});
  };
  while (IsFollowedAlias(name, question.qtype)) {
    add(answer.answer, RrType::kCname, name[0].ttl_s, name[0].rdata);
    owner = AliasTargetOf(name);
    name = config.records->Find(owner.Lower());
    if (name.empty()) return answer;
  }
  const OwnName records = RecordsOfType(name, question.qtype);
  for (const OwnRecord& record : records) {
    add(answer.answer, record.type, record.ttl_s, record.rdata);
  }
  if (records.empty()) add(answer.authority, RrType::kSoa, 0, kRecordSoa);
  return answer;
}

std::optional<UpstreamAnswer> CutAtRecords(const AnswerConfig& config,
                                           const UpstreamQuestion& question,
                                           const UpstreamAnswer& answer) {
  const auto has_records = [&config](const Name& name) { return config.HasRecords(name); };
  const auto leads_to_records = [&has_records](const Record& record) {
    if (record.type != RrType::kCname) return false;
    const std::optional<Name> target = Name::FromWire(record.rdata);
    return target && has_records(*target);
  };
  if (config.records == nullptr || std::ranges::none_of(answer.answer, leads_to_records))
    return std::nullopt;
  UpstreamAnswer cut = answer;
  CutAlias(question, cut, has_records);
  return cut;
}

}  // namespace pharos::dns
