// The addresses and SRV records of services: which instances, how many, in which order.

#include <algorithm>
#include <optional>

#include "dns/answer/answerer.h"
#include "dns/answer/srv_records.h"

namespace pharos::dns {
namespace {

size_t AddressOctetsMin(RrType type) { return type == RrType::kAaaa ? 16 : 4; }

}  // namespace

Handled Answerer::AnswerInstances() {
  Found found = FindCandidates(question_);
  const bool filters = context_.viewer != nullptr || !question_.port.empty();
  if (filters && question_.form != NameForm::kPreparedQuery) KeepSeen(found);
  if (needed_part_ != nullptr) {
    if (!IsUnavailable(needed_part_->datacenter, needed_part_->part)) return NeedsPart();
    return Refuse(Rcode::kServFail, kUnreachable);
  }
  const bool none = !found.candidates || found.candidates->AllFail();
  if (none && context_.is_any)
    return {.outcome = Outcome::kElsewhere, .reply_octets = 0, .needed = {}};
  if (none && question_.form == NameForm::kPreparedQuery) {
    if (std::optional<Handled> elsewhere = FailOver()) return *std::move(elsewhere);
  }
  if (!found.candidates) {
    if (explains()) ExplainMissing();
    return Negative(found.otherwise);
  }
  const Candidates& candidates = *found.candidates;
  if (explains()) ExplainCandidates(candidates);
  if (candidates.AllFail()) return DenyFailing(candidates);
  return query_.qtype == RrType::kSrv ? AnswerServiceSrv(candidates)
                                      : AnswerServiceAddresses(candidates);
}

// They are registered, and yet the name is not there: who looks into it is told why (RFC 8914).
Handled Answerer::DenyFailing(const Candidates& candidates) {
  if (!query_.edns) return Negative(Rcode::kNxDomain);
  FailingText text;
  if (const auto why = DescribeFailing(candidates, text)) writer_.SetError(*why);
  return Negative(Rcode::kNxDomain);
}

Handled Answerer::AnswerServiceSrv(const Candidates& candidates) {
  SrvRecords records(context_, limits_, *question_.zone, candidates, writer_);
  if (!records.Choose()) return Negative(Rcode::kNoError);
  if (!question_.port.empty()) records.UsePort(question_.port);
  cut_ = records.cut();
  if (explains()) ExplainCut(records.size(), records.available(), records.count_limit());
  records.Write([&](Octets host_name, uint16_t offset) {
    const std::optional<Name> target = Name::FromWire(host_name);
    if (!target) return;
    for (const RrType type : {RrType::kA, RrType::kAaaa}) {
      Follow(*target, offset, type, Section::kAdditional, candidates.ttl_s);
    }
  });
  return Positive();
}

Handled Answerer::AnswerServiceAddresses(const Candidates& candidates) {
  const registry::Selection* selection = SelectionFor(*candidates.records, query_.qtype);
  const size_t available = selection == nullptr ? 0 : selection->Count(candidates.include);
  if (available == 0) return AnswerServiceName(candidates);
  const CountLimit limit = LimitCount(config_, limits_, available, true);
  const NameParts owner = writer_.QnameOwner();
  size_t uncompressed_room = UncompressedRoom(query_.question.size());
  size_t written = 0;
  // No more than fit is drawn, were all as small as can be.
  const size_t owner_octets = writer_.compression() ? kPointerOctets : query_.qname.size();
  const size_t fitting =
      writer_.Room() / (owner_octets + kRecordFixedOctets + AddressOctetsMin(query_.qtype));
  const size_t drawn = std::max<size_t>(std::min(limit.count, fitting), 1);
  // Copies, which the compiler need not read again after each write.
  const registry::InstanceList instances = candidates.instances;
  const registry::SelectionTree* const tree = selection->tree();
  const RrType type = query_.qtype;
  for (const uint32_t position : Pick(candidates, *selection, drawn)) {
    const Octets address = AddressFor(registry::InstanceAt(instances, tree, position).dns, type);
    const size_t uncompressed = owner.suffix.size() + kRecordFixedOctets + address.size();
    if (limit.by_udp_limit && written > 0 && uncompressed > uncompressed_room) break;
    if (!writer_.AddAddress(Section::kAnswer, owner, address, candidates.ttl_s)) break;
    uncompressed_room -= std::min(uncompressed, uncompressed_room);
    ++written;
  }
  cut_ = written < WantedCount(config_, available, true);
  if (explains()) ExplainCut(written, available, limit.count);
  return Positive();
}

// No instance has an address of the type: the host name of one of them, whatever the type.
Handled Answerer::AnswerServiceName(const Candidates& candidates) {
  const uint32_t ttl_s = candidates.ttl_s;
  const bool added =
      TakeNamedInstance(context_, candidates, [&](const registry::Instance& instance) {
        const registry::DnsAddresses& addresses = instance.dns;
        if (KindFor(addresses, query_.qtype) != registry::AddressKind::kName) return false;
        if (!IsAsked(AsOctets(addresses.name_wire))) {
          AddChain(AsOctets(addresses.name_wire), ttl_s, ttl_s);
          return true;
        }
        // The instance's address is the very name asked: its node's address is meant.
        const Octets address = AddressFor(instance.node->dns, query_.qtype);
        if (SelectionFor(*candidates.records, query_.qtype) == nullptr || address.empty())
          return false;
        writer_.AddAddress(Section::kAnswer, writer_.QnameOwner(), address, ttl_s);
        return true;
      });
  return added ? Positive() : Negative(Rcode::kNoError);
}

bool Answerer::IsAsked(Octets name_wire) const {
  const std::optional<Name> name = Name::FromWire(name_wire);
  return name && *name == query_.qname;
}

}  // namespace pharos::dns
