#include "dns/answer/chain.h"

#include <algorithm>
#include <array>
#include <iterator>

#include "dns/answer/explain.h"
#include "dns/answer/record_answer.h"
#include "dns/answer/soa_record.h"
#include "dns/answer/zone_answer.h"
#include "dns/forward/upstreams/upstream_message.h"
#include "dns/wire/rdata.h"

namespace pharos::dns {
namespace {

// A longer chain inside our zones is somebody's mistake; it ends here.
constexpr size_t kNamesMax = 8;
// Nor is it of use to go to and fro between datacenters.
constexpr int kDatacentersMax = 4;
constexpr ExtendedError kTargetUnknown = {InfoCode::kNoReachableAuthority,
                                          "the CNAME target cannot be looked up"};

// Which type is asked of a target: records of the type of the question, and for ANY what any client
// can use (RFC 8482 section 4.3 lets us choose).
RrType TypeToFollow(RrType qtype) { return qtype == RrType::kAny ? RrType::kA : qtype; }

}  // namespace

NameParts ChainFollower::TargetParts(Octets wire) const {
  NameParts parts{.labels = {}, .suffix = wire};
  const NameParts zone = reply_.ZoneOwner();
  if (zone.suffix_offset == 0 || wire.size() <= zone.suffix.size()) return parts;
  const Octets end = wire.last(zone.suffix.size());
  if (!std::equal(end.begin(), end.end(), zone.suffix.begin())) return parts;
  // The octets agree; they must also begin at a label.
  size_t at = 0;
  const size_t start = wire.size() - zone.suffix.size();
  while (at < start) at += wire[at] + size_t{1};
  if (at != start) return parts;
  return {wire.first(start), end, zone.suffix_offset};
}

void ChainFollower::AddChain(Octets target_wire, uint32_t cname_ttl_s,
                             std::optional<uint32_t> ttl_s) {
  const std::optional<Name> target = Name::FromWire(target_wire);
  if (!target) return;
  if (reply_.explains()) ExplainTarget(reply_, *target);
  if (!reply_.writer.AddNameRecord(Section::kAnswer, RrType::kCname, reply_.writer.QnameOwner(),
                                   cname_ttl_s, TargetParts(target_wire))) {
    reply_.must_truncate = true;
    return;
  }
  // Who asks for the CNAME itself is not led on (RFC 1034 section 3.6.2). NSEC and RRSIG records
  // stand beside it (RFC 4035 section 2.5).
  if (reply_.query.qtype == RrType::kCname || reply_.config.AsksForProof(reply_.query)) return;
  Follow(*target, reply_.writer.last_target_offset(), reply_.query.qtype, Section::kAnswer, ttl_s);
  for (const Record& record : wildcard_proofs_) AddProof(record);
}

void ChainFollower::Follow(Name target, uint16_t target_offset, RrType type, Section section,
                           std::optional<uint32_t> ttl_s) {
  std::array<Name, kNamesMax> seen;
  size_t seen_count = 0;
  if (section == Section::kAnswer) seen[seen_count++] = reply_.query.qname;
  while (seen_count < kNamesMax) {
    if (std::find(seen.begin(), seen.begin() + static_cast<ptrdiff_t>(seen_count), target) !=
        seen.begin() + static_cast<ptrdiff_t>(seen_count)) {
      return;  // A loop stops at its first repeat.
    }
    seen[seen_count++] = target;
    NameQuestion question;
    ParseNameQuestion(target, type, reply_.config, question);
    if (question.zone == nullptr) {
      const std::optional<Name> back = FollowOutside(target, target_offset, type, section, ttl_s);
      if (!back) return;
      target = *back;
      target_offset = 0;
      continue;
    }
    // The steps below add no SRV records.
    if (type == RrType::kSrv || IsElsewhere(question)) {
      return FollowElsewhere(target, target_offset, type, section, ttl_s);
    }

    const NameParts owner{{}, target.wire(), 0, target_offset};
    std::optional<Candidates> candidates;
    if (NamesInstances(question.form)) {
      Found found = finder_.FindCandidates(question);
      if (found.is_steered) return FollowElsewhere(target, target_offset, type, section, ttl_s);
      // A query without instances here may fail over.
      const bool none = !found.candidates || found.candidates->AllFail();
      if (none && question.form == NameForm::kPreparedQuery && reply_.context.others != nullptr) {
        return FollowElsewhere(target, target_offset, type, section, ttl_s);
      }
      if (reply_.parts.is_missing()) {
        if (!reply_.parts.should_wait() && section == Section::kAnswer) FailChain();
        return;
      }
      if (!found.candidates) {
        if (section == Section::kAnswer) EndChain(question, found.otherwise);
        return;
      }
      candidates = found.candidates;
    }
    const uint32_t record_ttl_s =
        ttl_s.value_or(candidates ? candidates->ttl_s : reply_.config.node_ttl_s);
    const size_t before = reply_.writer.offset();
    std::optional<Octets> next;
    if (question.form == NameForm::kNode) {
      // A service's ANY has the addresses of a node, and not what else is said of it.
      const bool with_meta = (type == RrType::kAny && section == Section::kAnswer && !ttl_s) ||
                             (type == RrType::kTxt && WantsProofs(section));
      next = FollowNode(question, owner, type, section, record_ttl_s);
      const registry::NodeEntry* const entry =
          with_meta ? reply_.snapshot.FindNode(question.name) : nullptr;
      if (entry != nullptr) AddNodeMeta(reply_, section, *entry->node, owner, record_ttl_s);
    } else if (candidates) {
      next = FollowInstances(*candidates, owner, type, section, record_ttl_s);
    } else if (question.form == NameForm::kAddress) {
      AddSpelledAddress(reply_, question.name, owner, type, section, record_ttl_s);
    }
    if (!next) {
      const bool nothing = section == Section::kAnswer && reply_.writer.offset() == before;
      if (nothing) EndChain(question, RcodeAtEnd(question, candidates));
      return;
    }
    const std::optional<Name> next_name = Name::FromWire(*next);
    if (!next_name) return;
    // The CNAMEs of a chain are written once, with the first type that is followed.
    if (section == Section::kAnswer || type == RrType::kA) {
      if (!reply_.writer.AddNameRecord(section, RrType::kCname, owner, record_ttl_s,
                                       TargetParts(*next))) {
        reply_.must_truncate = reply_.must_truncate || section == Section::kAnswer;
        return;
      }
      target_offset = reply_.writer.last_target_offset();
    } else {
      target_offset = 0;
    }
    target = *next_name;
  }
}

std::optional<Octets> ChainFollower::FollowNode(const NameQuestion& target, const NameParts& owner,
                                                RrType type, Section section, uint32_t ttl_s) {
  const registry::NodeEntry* entry = reply_.snapshot.FindNode(target.name);
  if (entry == nullptr) return std::nullopt;
  const registry::DnsAddresses& addresses = entry->node->dns;
  const Octets address = AddressFor(addresses, type);
  const bool for_type = type == RrType::kA || type == RrType::kAaaa || type == RrType::kAny;
  if (for_type && !address.empty() && !reply_.writer.AddAddress(section, owner, address, ttl_s)) {
    reply_.must_truncate = reply_.must_truncate || section == Section::kAnswer;
  }
  if (KindFor(addresses, type) != registry::AddressKind::kName) return std::nullopt;
  return AsOctets(addresses.name_wire);
}

std::optional<Octets> ChainFollower::FollowInstances(const Candidates& candidates,
                                                     const NameParts& owner, RrType type,
                                                     Section section, uint32_t ttl_s) {
  const registry::Selection* selection = SelectionFor(*candidates.records, type);
  const size_t available = selection == nullptr ? 0 : selection->Count(candidates.include);
  if (available > 0) {
    const ReplyWriter::Mark before = reply_.writer.mark();
    size_t written = 0;
    // No more is drawn than could fit, and one that shows that the rest does not.
    const size_t count =
        std::min(LimitCount(reply_.config, reply_.limits, available, true).count,
                 reply_.writer.Room() / (kPointerOctets + kRecordFixedOctets + 4) + 1);
    for (const uint32_t position : PickInstances(reply_.context, candidates, *selection, count)) {
      const Octets address = AddressFor(candidates.At(*selection, position).dns, type);
      if (!reply_.writer.AddAddress(section, owner, address, ttl_s)) break;
      ++written;
    }
    // TC is for answers: what goes with them may be asked for by itself (RFC 2181 section 9).
    const size_t wanted = WantedCount(reply_.config, available, true);
    reply_.cut = reply_.cut || (section == Section::kAnswer && written < wanted);
    reply_.must_truncate = reply_.must_truncate || (section == Section::kAnswer && written == 0);
    // Half an RRset there would be taken for the whole; none at all is looked for.
    const bool half = section == Section::kAdditional && written < available;
    if (half && reply_.config.standard) reply_.writer.Rewind(before);
    return std::nullopt;
  }
  std::optional<Octets> next;
  TakeNamedInstance(reply_.context, candidates, [&](const registry::Instance& instance) {
    if (KindFor(instance.dns, type) != registry::AddressKind::kName) return false;
    const Octets name = AsOctets(instance.dns.name_wire);
    if (Name::FromWire(name) != Name::FromWire(owner.suffix)) {
      next = name;
      return true;
    }
    // The instance's address is the very name it is found by: its node's address is meant.
    const Octets address = AddressFor(instance.node->dns, type);
    if (selection == nullptr || address.empty()) return false;
    reply_.writer.AddAddress(section, owner, address, ttl_s);
    return true;
  });
  return next;
}

// A name that is not ours: what the recursors said of it, or a question for them. What they say of
// names of ours is left out: if that is where the chain leads, the name is returned. So is the
// target of an alias that other servers must be asked about.
std::optional<Name> ChainFollower::FollowOutside(const Name& target, uint16_t target_offset,
                                                 RrType type, Section section,
                                                 std::optional<uint32_t> ttl_s) {
  if (!reply_.config.CanForward(target) && !reply_.config.HasRecords(target)) return std::nullopt;
  const bool wants_proofs = WantsProofs(section);
  const UpstreamQuestion question{
      .qname = target,
      .qtype = TypeToFollow(type),
      .checking_disabled = wants_proofs && reply_.query.checking_disabled,
      .dnssec_ok = wants_proofs};
  const auto known = std::ranges::find_if(
      reply_.context.external,
      [&question](const auto& external) { return external.question == question; });
  std::optional<UpstreamAnswer> own = FindRecordAnswer(reply_.config, question);
  if (!own && known == reply_.context.external.end()) {
    Need(question);
    return std::nullopt;
  }
  if (!own) own = CutAtRecords(reply_.config, question, known->answer);
  const UpstreamAnswer& answer = own ? *own : known->answer;
  if (answer.extended_error) reply_.writer.SetError(*answer.ErrorToTell());
  if (answer.truncated) {
    // Part of an RRset needs TC, which is only for the answer section (RFC 2181 section 9).
    if (section != Section::kAnswer) return std::nullopt;
    reply_.must_truncate = true;
  }
  std::optional<Name> back;
  std::vector<const Record*> records;
  for (const Record& record : answer.answer) {
    if (IsOurs(record.owner)) continue;
    if (record.type == RrType::kCname) {
      const std::optional<Name> next = Name::FromWire(record.rdata);
      if (next && IsOurs(*next)) back = next;
    }
    records.push_back(&record);
  }
  if (!back) back = FindOpenAlias(reply_.config, question, answer);
  // Who takes the first address is to be led to each of them.
  const auto addresses = std::ranges::find_if(records, [](const Record* record) {
    return record->type == RrType::kA || record->type == RrType::kAaaa;
  });
  const auto signatures = std::find_if(
      addresses, records.end(), [](const Record* record) { return record->type == kTypeRrsig; });
  const auto count = static_cast<uint32_t>(signatures - addresses);
  if (count > 1) std::rotate(addresses, addresses + reply_.context.random.Below(count), signatures);
  if (!AddFollowed(target, target_offset, records, type, section, ttl_s)) return std::nullopt;
  if (section == Section::kAnswer && !back && (answer.rcode == Rcode::kNxDomain || wants_proofs)) {
    EndChainWith(answer);
  } else if (wants_proofs) {
    std::ranges::move(WildcardProofs(answer), std::back_inserter(wildcard_proofs_));
  }
  return back;
}

void ChainFollower::Need(const UpstreamQuestion& question) {
  // Who wants no recursion follows the chain itself.
  if (!reply_.query.recursion_desired) return;
  const bool asked = std::ranges::find(reply_.needed, question) != reply_.needed.end();
  if (reply_.context.may_resolve && !asked &&
      reply_.needed.size() + reply_.context.external.size() < kExternalNamesMax) {
    reply_.needed.push_back(question);
  }
}

bool ChainFollower::IsElsewhere(const NameQuestion& target) {
  if (reply_.context.viewer != nullptr) return true;
  // A name without a datacenter means the agent's own.
  const bool other = target.datacenter.empty() ? reply_.context.home != nullptr
                                               : target.datacenter != reply_.config.datacenter;
  if (other || reply_.context.parts == nullptr) return other;
  // Nodes come with the services on them.
  if (target.form == NameForm::kNode && reply_.snapshot.FindNode(target.name) != nullptr)
    return false;
  return !reply_.parts.Has(PartOf(reply_.context, target));
}

// A name of ours that this catalog says nothing of: as the agent answers it when it is asked for by
// itself.
void ChainFollower::FollowElsewhere(const Name& target, uint16_t target_offset, RrType type,
                                    Section section, std::optional<uint32_t> ttl_s) {
  if (reply_.context.depth >= kDatacentersMax || ++followed_ > kExternalNamesMax) return;
  AnswerContext context = reply_.context.home != nullptr ? *reply_.context.home : reply_.context;
  context.depth = reply_.context.depth + 1;
  context.is_any = false;
  context.query_snapshot = nullptr;
  context.explanation = nullptr;
  OwnAnswer own = AnswerOwnName(reply_.query, target, type, context, reply_.limits.octets_max);
  // Once these are there, the whole query is answered again; addresses of targets do not keep it
  // waiting where others could not be had.
  const bool waits = section == Section::kAnswer || reply_.context.unavailable == nullptr ||
                     reply_.context.unavailable->empty();
  if (own.handled.part != nullptr && waits) reply_.parts.SetMissing(std::move(own.handled.part));
  for (const UpstreamQuestion& needed : own.handled.needed) Need(needed);
  if (own.handled.outcome != Outcome::kReply) return;
  const UpstreamAnswer& answer = own.answer;
  reply_.must_truncate = reply_.must_truncate || (own.cut && section == Section::kAnswer);
  std::vector<const Record*> records;
  for (const Record& record : answer.answer) {
    if (record.owner == reply_.query.qname) break;  // A loop stops at its first repeat.
    records.push_back(&record);
  }
  if (own.handled.is_drawn) {
    ttl_s = 0;
    reply_.is_drawn = reply_.is_drawn || section == Section::kAnswer;
  }
  if (!AddFollowed(target, target_offset, records, type, section, ttl_s)) return;
  if (section != Section::kAnswer) return;
  if (answer.rcode == Rcode::kServFail) return FailChain();
  // There is an SOA record where it ends with nothing.
  if (!answer.authority.empty()) EndChainWith(answer);
}

// Adds what a name leads to, of the type that is followed; false if not all of it has room.
bool ChainFollower::AddFollowed(const Name& target, uint16_t target_offset,
                                std::span<const Record* const> records, RrType type,
                                Section section, std::optional<uint32_t> ttl_s) {
  const Record* last = nullptr;
  ReplyWriter::Mark rrset = reply_.writer.mark();
  // The last CNAME target, which the following owners point at.
  Name written = target;
  uint16_t written_offset = target_offset;
  for (const Record* const each : records) {
    const Record& record = *each;
    const bool address = record.type == RrType::kA || record.type == RrType::kAaaa;
    const bool wanted =
        record.type == RrType::kCname || record.type == TypeToFollow(type) ||
        (type == RrType::kAny && address) ||
        ((record.type == kTypeRrsig || record.type == kTypeDname) && WantsProofs(section));
    if (!wanted || (section == Section::kAdditional && !address && type != RrType::kA)) continue;
    const bool same_rrset =
        last != nullptr && last->type == record.type && last->owner == record.owner;
    if (!same_rrset) rrset = reply_.writer.mark();
    last = &record;
    const NameParts owner{
        {}, record.owner.wire(), 0, record.owner == written ? written_offset : uint16_t{0}};
    const uint32_t record_ttl_s = ttl_s.value_or(record.ttl_s);
    const std::optional<Name> next =
        record.type == RrType::kCname ? Name::FromWire(record.rdata) : std::nullopt;
    if (!(next
              ? reply_.writer.AddNameRecord(section, record.type, owner, record_ttl_s,
                                            {{}, next->wire()})
              : reply_.writer.AddRecord(section, record.type, owner, record_ttl_s, record.rdata))) {
      // RFC 2181 section 9: an RRset is whole, or TC is set, or in additional it is not there.
      if (section == Section::kAdditional) reply_.writer.Rewind(rrset);
      reply_.must_truncate = reply_.must_truncate || section == Section::kAnswer;
      return false;
    }
    if (!next) continue;
    written = *next;
    written_offset = reply_.writer.last_target_offset();
  }
  return true;
}

void ChainFollower::FailChain() {
  reply_.chain_end = Rcode::kServFail;
  reply_.writer.SetError(kTargetUnknown);
}

void ChainFollower::EndChain(const NameQuestion& target, Rcode rcode) {
  if (rcode == Rcode::kNxDomain && reply_.parts.DoubtAboutDenial()) return FailChain();
  if (!reply_.config.standard || reply_.must_truncate) return;
  reply_.chain_end = rcode;
  const bool added =
      AddSoaRecord(reply_.writer, Section::kAuthority, {{}, target.zone->name.wire()}, *target.zone,
                   reply_.context, reply_.negative_ttl_s());
  reply_.must_truncate = reply_.must_truncate || !added;
}

void ChainFollower::EndChainWithProofs(const UpstreamAnswer& answer) {
  if (answer.rcode == Rcode::kNxDomain) reply_.chain_end = answer.rcode;
  for (const Record& record : answer.authority) {
    const RrType type = RrsetType(record);
    if (type == RrType::kSoa || type == kTypeNsec || type == kTypeNsec3) AddProof(record);
  }
}

void ChainFollower::AddProof(const Record& record) {
  if (!reply_.writer.AddRecord(Section::kAuthority, record.type, {{}, record.owner.wire()},
                               record.ttl_s, record.rdata)) {
    reply_.must_truncate = true;
  }
}

void ChainFollower::EndChainWith(const UpstreamAnswer& answer) {
  if (WantsProofs(Section::kAnswer)) return EndChainWithProofs(answer);
  if (!reply_.config.standard || reply_.must_truncate) return;
  reply_.chain_end = answer.rcode;
  for (const Record& record : answer.authority) {
    if (record.type != RrType::kSoa) continue;
    reply_.writer.AddRecord(Section::kAuthority, RrType::kSoa, {{}, record.owner.wire()},
                            record.ttl_s, record.rdata);
    return;
  }
}

Rcode ChainFollower::RcodeAtEnd(const NameQuestion& name,
                                const std::optional<Candidates>& candidates) const {
  bool exists = false;
  switch (name.form) {
    case NameForm::kApex:
    case NameForm::kNameServer:
    case NameForm::kEmptyNonTerminal:
      exists = true;
      break;
    case NameForm::kTag:
      exists = reply_.snapshot.HasTag(name.tag);
      break;
    case NameForm::kNode:
      exists =
          reply_.snapshot.FindNode(name.name) != nullptr || reply_.snapshot.HasNodeBelow(name.name);
      break;
    case NameForm::kAddress:
      exists = IsSpelledAddress(name.name);
      break;
    default:
      exists = candidates && !candidates->AllFail();
      break;
  }
  return exists ? Rcode::kNoError : Rcode::kNxDomain;
}

}  // namespace pharos::dns
