#include "dns/answer/service_answer.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "dns/answer/chain.h"
#include "dns/answer/datacenters.h"
#include "dns/answer/explain.h"
#include "dns/answer/srv_records.h"
#include "dns/answer/steered_answer.h"

namespace pharos::dns {
namespace {

// The signer sets TC if it has to remove records, so a drawn answer leaves room for the RRSIG
// record: its fields, the signature, and the name of the zone.
constexpr size_t kRrsigOctetsBesidesZone = kPointerOctets + kRecordFixedOctets + 18 + 64;

size_t AddressOctetsMin(RrType type) { return type == RrType::kAaaa ? 16 : 4; }

bool IsAsked(PendingReply& reply, Octets name_wire) {
  const std::optional<Name> name = Name::FromWire(name_wire);
  return name && *name == reply.query.qname;
}

// No instance has an address of the type: the host name of one of them, whatever the type.
Handled AnswerServiceName(PendingReply& reply, const Candidates& candidates) {
  const uint32_t ttl_s = candidates.ttl_s;
  const bool added =
      TakeNamedInstance(reply.context, candidates, [&](const registry::Instance& instance) {
        const registry::DnsAddresses& addresses = instance.dns;
        if (KindFor(addresses, reply.query.qtype) != registry::AddressKind::kName) return false;
        if (!IsAsked(reply, AsOctets(addresses.name_wire))) {
          ChainFollower(reply).AddChain(AsOctets(addresses.name_wire), ttl_s, ttl_s);
          return true;
        }
        // The instance's address is the very name asked: its node's address is meant.
        const Octets address = AddressFor(instance.node->dns, reply.query.qtype);
        if (SelectionFor(*candidates.records, reply.query.qtype) == nullptr || address.empty())
          return false;
        reply.writer.AddAddress(Section::kAnswer, reply.writer.QnameOwner(), address, ttl_s);
        return true;
      });
  return added ? reply.Positive() : reply.Negative(Rcode::kNoError);
}

}  // namespace

// They are registered, and yet the name is not there: who looks into it is told why (RFC 8914).
Handled DenyFailing(PendingReply& reply, const Candidates& candidates) {
  if (!reply.query.edns) return reply.Negative(Rcode::kNxDomain);
  FailingText text;
  if (const auto why = DescribeFailing(candidates, text)) reply.writer.SetError(*why);
  return reply.Negative(Rcode::kNxDomain);
}

Handled AnswerServiceSrv(PendingReply& reply, const Candidates& candidates, const Zone& zone) {
  SrvRecords records(reply.context, reply.limits, zone, candidates, reply.writer);
  if (!records.Choose()) return reply.Negative(Rcode::kNoError);
  return FinishSrv(reply, records, candidates.ttl_s);
}

Handled FinishSrv(PendingReply& reply, SrvRecords& records, uint32_t ttl_s) {
  if (!reply.question.port.empty()) records.UsePort(reply.question.port);
  reply.cut = records.cut();
  if (reply.explains())
    ExplainCut(reply, records.size(), records.available(), records.count_limit());
  ChainFollower chain(reply);
  records.Write([&](Octets host_name, uint16_t offset) {
    const std::optional<Name> target = Name::FromWire(host_name);
    if (!target) return;
    for (const RrType type : {RrType::kA, RrType::kAaaa}) {
      chain.Follow(*target, offset, type, Section::kAdditional, ttl_s);
    }
  });
  return reply.Positive();
}

Handled AnswerInstances(PendingReply& reply) {
  CandidateFinder finder(reply);
  Found found = finder.FindCandidates(reply.question);
  if (found.is_steered) return AnswerSteered(reply);
  const bool filters = reply.context.viewer != nullptr || !reply.question.port.empty();
  if (filters && reply.question.form != NameForm::kPreparedQuery) finder.KeepSeen(found);
  if (reply.parts.should_wait()) return reply.parts.Request();
  if (reply.parts.is_missing()) return reply.Refuse(Rcode::kServFail, kUnreachable);
  const bool none = !found.candidates || found.candidates->AllFail();
  if (none && reply.context.is_any) return {.outcome = Outcome::kElsewhere};
  if (none && reply.question.form == NameForm::kPreparedQuery) {
    if (std::optional<Handled> elsewhere = FailOver(reply)) return *std::move(elsewhere);
  }
  if (!found.candidates) {
    if (reply.explains()) ExplainMissing(reply);
    return reply.Negative(found.otherwise);
  }
  const Candidates& candidates = *found.candidates;
  if (reply.explains()) ExplainCandidates(reply, reply.snapshot, candidates);
  if (candidates.AllFail()) return DenyFailing(reply, candidates);
  return reply.query.qtype == RrType::kSrv
             ? AnswerServiceSrv(reply, candidates, *reply.question.zone)
             : AnswerServiceAddresses(reply, candidates);
}

Handled AnswerServiceAddresses(PendingReply& reply, const Candidates& candidates) {
  const registry::Selection* selection = SelectionFor(*candidates.records, reply.query.qtype);
  const size_t available = selection == nullptr ? 0 : selection->Count(candidates.include);
  if (available == 0) return AnswerServiceName(reply, candidates);
  const CountLimit limit = LimitCount(reply.config, reply.limits, available, true);
  const NameParts owner = reply.writer.QnameOwner();
  size_t uncompressed_room = UncompressedRoom(reply.query.question.size());
  size_t written = 0;
  // No more than fit is drawn, were all as small as can be.
  const size_t owner_octets =
      reply.writer.compression() ? kPointerOctets : reply.query.qname.size();
  size_t room = reply.writer.Room();
  if (reply.is_drawn && reply.config.SignsFor(reply.query))
    room -= std::min(room, kRrsigOctetsBesidesZone + reply.question.zone->name.size());
  const size_t fitting =
      room / (owner_octets + kRecordFixedOctets + AddressOctetsMin(reply.query.qtype));
  const size_t drawn = std::max<size_t>(std::min(limit.count, fitting), 1);
  // Copies, which the compiler need not read again after each write.
  const registry::InstanceList instances = candidates.instances;
  const registry::SelectionTree* const tree = selection->tree();
  const RrType type = reply.query.qtype;
  for (const uint32_t position : PickInstances(reply.context, candidates, *selection, drawn)) {
    const Octets address = AddressFor(registry::InstanceAt(instances, tree, position).dns, type);
    const size_t uncompressed = owner.suffix.size() + kRecordFixedOctets + address.size();
    if (limit.by_udp_limit && written > 0 && uncompressed > uncompressed_room) break;
    if (!reply.writer.AddAddress(Section::kAnswer, owner, address, candidates.ttl_s)) break;
    uncompressed_room -= std::min(uncompressed, uncompressed_room);
    ++written;
  }
  reply.cut = written < WantedCount(reply.config, available, true);
  if (reply.explains()) ExplainCut(reply, written, available, limit.count);
  return reply.Positive();
}

}  // namespace pharos::dns
