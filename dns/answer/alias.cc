#include "dns/answer/alias.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "dns/forward/special_names.h"
#include "dns/forward/upstreams/upstream_message.h"

namespace pharos::dns {
namespace {

// Offsets in the RDATA of an RRSIG record (RFC 4034 section 3.1).
constexpr size_t kRrsigLabelsAt = 3, kRrsigSignerAt = 18;

// nullopt for another type, and for malformed data.
std::optional<Name> SignerOfRrsig(const Record& record) {
  Name signer;
  if (record.type != kTypeRrsig || record.rdata.size() <= kRrsigSignerAt ||
      !signer.ReadUncompressed(Octets(record.rdata).subspan(kRrsigSignerAt))) {
    return std::nullopt;
  }
  return signer;
}

}  // namespace

bool IsInZones(const AnswerConfig& config, const Name& name) {
  return std::ranges::any_of(config.zones,
                             [&name](const Zone& zone) { return name.IsAtOrBelow(zone.name); });
}

bool IsOpenAlias(const AnswerConfig& config, const Name& qname, const AliasEnd& end) {
  const auto* const asked_zone = config.forward_zones.Find(qname);
  const auto* const zone = config.forward_zones.Find(end.name);
  // If a recursor leaves one of our names to the client, so do we, as Consul does. If that name is
  // also below a forward zone, CutAlias has removed what the recursor said about it.
  if (IsInZones(config, end.name))
    return end.was_looked_for || asked_zone != nullptr || zone != nullptr;
  if (config.HasRecords(end.name)) return true;
  if (!config.CanForward(end.name)) return false;
  // After NODATA from a zone's server, the target exists there, and the recursors might deny it.
  const bool others_know = zone != asked_zone && (zone != nullptr || end.is_nxdomain);
  return others_know || !end.was_looked_for;
}

std::optional<Name> FindOpenAlias(const AnswerConfig& config, const UpstreamQuestion& question,
                                  const UpstreamAnswer& answer) {
  const std::optional<AliasEnd> end = FindAliasEnd(question, answer);
  if (!end) return std::nullopt;
  if (IsOpenAlias(config, question.qname, *end)) return end->name;
  // The CNAME of an own record is followed to every name that the agent can answer.
  if (config.HasRecords(answer.answer.back().owner) &&
      (IsInZones(config, end->name) || IsSpecialName(end->name))) {
    return end->name;
  }
  return std::nullopt;
}

std::vector<Record> WildcardProofs(const UpstreamAnswer& answer) {
  std::vector<Name> zones;
  for (const Record& record : answer.answer) {
    const std::optional<Name> signer = SignerOfRrsig(record);
    if (signer && record.rdata[kRrsigLabelsAt] < record.owner.CountLabels())
      zones.push_back(*signer);
  }
  std::vector<Record> proofs;
  for (const Record& record : answer.authority) {
    const RrType type = RrsetType(record);
    const auto is_in = [&record](const Name& zone) { return record.owner.IsAtOrBelow(zone); };
    if ((type == kTypeNsec || type == kTypeNsec3) && std::ranges::any_of(zones, is_in)) {
      proofs.push_back(record);
    }
  }
  return proofs;
}

void JoinAnswers(const UpstreamAnswer& rest, UpstreamAnswer& chain) {
  chain.authority = WildcardProofs(chain);
  chain.rcode = rest.rcode;
  chain.authentic_data = chain.authentic_data && rest.authentic_data;
  chain.authoritative = false;
  chain.cached = rest.cached;
  chain.stale = chain.stale || rest.stale;
  chain.truncated = chain.truncated || rest.truncated;
  chain.may_omit_addresses = rest.may_omit_addresses;
  if (rest.extended_error) {
    chain.extended_error = rest.extended_error;
    chain.error_text = rest.error_text;
  }
  chain.answer.insert(chain.answer.end(), rest.answer.begin(), rest.answer.end());
  chain.authority.insert(chain.authority.begin(), rest.authority.begin(), rest.authority.end());
  chain.additional = rest.additional;
}

DerivedQuery::DerivedQuery(const Query& like, const Name& name, RrType type) : query(like) {
  uint8_t* const at = PutBytes(question_.data(), name.wire());
  Put16(Put16(at, static_cast<uint16_t>(type)), static_cast<uint16_t>(RrClass::kIn));
  query.qname = name;
  query.qtype = type;
  query.message = {};
  query.question = Octets(question_).first(name.size() + 4);
}

OwnAnswer AnswerOwnName(const Query& like, const Name& name, RrType type,
                        const AnswerContext& context, size_t octets_max, AnswerFunction answer) {
  const DerivedQuery derived(like, name, type);
  const Query& query = derived.query;
  std::vector<uint8_t> reply(octets_max);
  OwnAnswer own{.handled = answer(query, context, reply), .answer = {}};
  if (own.handled.outcome != Outcome::kReply) return own;
  UpstreamQuery known;
  known.question.qname = known.spelled = name;
  known.question.qtype = type;
  known.id = query.id;
  known.edns = query.edns.has_value();
  const MutableOctets message = MutableOctets(reply).first(own.handled.reply_octets);
  own.cut = (LoadU16(&message[2]) & kFlagTc) != 0;
  if (ReadUpstreamReply(known, Transport::kTcp, message, own.answer) != ReplyKind::kAnswer) {
    own.handled.outcome = Outcome::kDrop;
  }
  // A signature follows its addresses, and needs all of them.
  const std::vector<Record>& records = own.answer.answer;
  own.answer.may_omit_addresses = own.handled.is_drawn && !records.empty() &&
                                  (type == RrType::kA || type == RrType::kAaaa) &&
                                  records.back().type == type;
  return own;
}

}  // namespace pharos::dns
