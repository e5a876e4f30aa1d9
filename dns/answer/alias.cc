#include "dns/answer/alias.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "dns/forward/upstream_message.h"

namespace pharos::dns {
namespace {

// Where the CNAME records lead from `name`; nullopt if there is what was asked for.
std::optional<Name> FindEnd(Name name, RrType type, const std::vector<Record>& records) {
  for (size_t i = 0; i <= records.size(); ++i) {
    const auto next = std::ranges::find_if(records, [&](const Record& record) {
      return (record.type == type || record.type == RrType::kCname) && record.owner == name;
    });
    if (next == records.end()) return name;
    if (next->type == type) return std::nullopt;
    const std::optional<Name> target = Name::FromWire(next->rdata);
    if (!target) return std::nullopt;
    name = *target;
  }
  return std::nullopt;  // A circle.
}

}  // namespace

bool IsInZones(const AnswerConfig& config, const Name& name) {
  return std::ranges::any_of(config.zones,
                             [&name](const Zone& zone) { return name.IsAtOrBelow(zone.name); });
}

std::optional<Name> FindOpenAlias(const AnswerConfig& config, const UpstreamQuestion& question,
                                  const UpstreamAnswer& answer) {
  // Nearly all answers end here.
  if (answer.answer.empty() || answer.answer.back().type == question.qtype) return std::nullopt;
  const bool says_so = answer.rcode == Rcode::kNoError || answer.rcode == Rcode::kNxDomain;
  const bool asks_for_alias = question.qtype == RrType::kCname || question.qtype == RrType::kAny;
  if (!says_so || asks_for_alias || !question.recursion_desired) return std::nullopt;
  const std::optional<Name> end = FindEnd(question.qname, question.qtype, answer.answer);
  if (!end || *end == question.qname) return std::nullopt;
  // A server that does not look any further says nothing of the end, not even that there is none.
  const bool was_looked_for = answer.rcode == Rcode::kNxDomain || !answer.authority.empty();
  const auto* const asked_zone = config.forward_zones.Find(question.qname);
  // If a recursor leaves one of our names to the client, so do we, as Consul does.
  if (IsInZones(config, *end)) return was_looked_for || asked_zone != nullptr ? end : std::nullopt;
  if (!config.CanForward(*end)) return std::nullopt;
  const auto* const zone = config.forward_zones.Find(*end);
  const bool others_know = zone != nullptr && zone != asked_zone;
  return others_know || !was_looked_for ? end : std::nullopt;
}

void JoinAnswers(const UpstreamAnswer& rest, UpstreamAnswer& chain) {
  chain.rcode = rest.rcode;
  chain.authentic_data = chain.authentic_data && rest.authentic_data;
  chain.authoritative = false;
  chain.stale = chain.stale || rest.stale;
  chain.truncated = chain.truncated || rest.truncated;
  if (rest.extended_error) {
    chain.extended_error = rest.extended_error;
    chain.error_text = rest.error_text;
  }
  chain.answer.insert(chain.answer.end(), rest.answer.begin(), rest.answer.end());
  chain.authority = rest.authority;
  chain.additional = rest.additional;
}

OwnAnswer AnswerOwnName(const Query& like, const Name& name, RrType type,
                        const AnswerContext& context, size_t octets_max) {
  std::vector<uint8_t> asked(name.wire().begin(), name.wire().end());
  asked.resize(name.size() + 4);
  StoreU16(&asked[name.size()], static_cast<uint16_t>(type));
  StoreU16(&asked[name.size() + 2], static_cast<uint16_t>(RrClass::kIn));
  Query query = like;
  query.qname = name;
  query.qtype = type;
  query.question = asked;
  std::vector<uint8_t> reply(octets_max);
  OwnAnswer own{.handled = Answer(query, context, reply), .answer = {}};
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
  return own;
}

}  // namespace pharos::dns
