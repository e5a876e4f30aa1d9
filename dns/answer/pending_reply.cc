#include "dns/answer/pending_reply.h"

#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "dns/answer/explain.h"
#include "dns/answer/soa_record.h"

namespace pharos::dns {
namespace {

// Secondaries delegate other datacenters, and queries that fail over, to the servers. A resolver
// that follows such a referral rejects an SOA record from above it.
NameParts NearestZoneCut(const PendingReply& reply) {
  if (reply.question.zone_offset == 0) return reply.ZoneOwner();
  const Name qname = reply.query.qname.Lower();
  const Octets wire = qname.wire();
  size_t last = 0;  // Of the label just below the zone.
  for (size_t at = 0; at < reply.question.zone_offset; at += wire[at] + size_t{1}) last = at;
  const std::string_view label = AsText(wire.subspan(last + 1, wire[last]));
  const AnswerContext& home = reply.context.home != nullptr ? *reply.context.home : reply.context;
  if (label != home.config.datacenter && home.others != nullptr &&
      (home.others->catalogs.Find(label) != nullptr ||
       (reply.config.any_datacenter && label == "any"))) {
    return reply.writer.QnameSuffix(last);
  }
  const bool is_cut = reply.is_delegated || reply.context.query_snapshot != nullptr ||
                      reply.config.IsTransferred(qname);
  return is_cut ? reply.writer.QnameOwner() : reply.ZoneOwner();
}

}  // namespace

Handled PendingReply::Positive() {
  if (parts.should_wait()) return parts.Request();
  if (!needed.empty()) return {.outcome = Outcome::kResolve, .needed = std::move(needed)};
  return FinishWith(chain_end);
}

Handled PendingReply::Negative(Rcode rcode) {
  // NXDOMAIN is final: clients try no other server, and resolvers cache it.
  if (rcode == Rcode::kNxDomain) {
    if (const std::optional<ExtendedError> doubt = parts.DoubtAboutDenial()) return Fail(*doubt);
    // A signed one also denies all names below (RFC 8020, RFC 8198).
    if (config.SignsFor(query) && MayHaveNamesBelow()) rcode = Rcode::kNoError;
  }
  AddSoa(Section::kAuthority);
  return FinishWith(rcode);
}

Handled PendingReply::Fail(const ExtendedError& why) const {
  PendingReply failure(query, context, buffer, limits);
  failure.question.zone = question.zone;
  return failure.Refuse(Rcode::kServFail, why);
}

Handled PendingReply::FinishWith(Rcode rcode) {
  const size_t answers = writer.answer_count();
  const bool truncated =
      must_truncate || (cut && (is_drawn ? answers == 0 : TruncatesCut(config, limits, answers)));
  if (explains()) ExplainReply(*this, rcode, truncated, nullptr);
  const uint16_t flags = AuthoritativeFlags(config, truncated);
  return {.outcome = Outcome::kReply,
          .is_drawn = is_drawn,
          .reply_octets = writer.Finish(rcode, flags)};
}

Handled PendingReply::Refuse(Rcode rcode, const ExtendedError& why) {
  writer.SetError(why);
  if (explains()) ExplainReply(*this, rcode, false, &why);
  uint16_t flags = config.recursion_available ? kFlagRa : 0;
  // Of a zone of ours that is said with authority.
  if (rcode == Rcode::kServFail && question.zone != nullptr) flags |= kFlagAa;
  return {.outcome = Outcome::kReply, .reply_octets = writer.Finish(rcode, flags)};
}

// A resolver that forwards only `service.<zone>` rejects an SOA record from above that name.
bool PendingReply::HasSoaAtKeyword() const {
  return config.standard && question.keyword_offset < question.zone_offset &&
         (KnowsDatacenter() || IsOtherDatacenter(question.datacenter));
}

void PendingReply::AddSoa(Section section) {
  NameParts owner = config.transfer == nullptr ? ZoneOwner() : NearestZoneCut(*this);
  if (HasSoaAtKeyword() && owner.suffix.size() < query.qname.size() - question.keyword_offset) {
    owner = writer.QnameSuffix(question.keyword_offset);
  }
  if (!AddSoaRecord(writer, section, owner, *question.zone, context, negative_ttl_s()))
    must_truncate = true;
}

}  // namespace pharos::dns
