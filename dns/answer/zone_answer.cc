#include "dns/answer/zone_answer.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "base/text/text.h"
#include "dns/answer/chain.h"
#include "dns/answer/choice/sample.h"
#include "dns/answer/explain.h"
#include "dns/answer/names/reverse_name.h"
#include "dns/answer/service_answer.h"
#include "dns/answer/soa_record.h"
#include "dns/answer/srv_records.h"
#include "registry/records/records.h"
#include "registry/snapshot/server_service.h"

namespace pharos::dns {
namespace {

// Consul's choice, of however many there are; and more than anybody runs, so that all are told.
constexpr size_t kNameServersMax = 3;
constexpr size_t kStandardNameServersMax = 13;

// This cluster's servers; if the DNS token hides them, the copied ones, which serve the same zone.
const registry::ServiceEntry* FindZoneServers(const registry::Snapshot& snapshot) {
  const registry::ServiceEntry* const own =
      snapshot.FindService(registry::ServerServiceName(snapshot));
  return own != nullptr ? own : snapshot.FindService(registry::kServerService);
}

// Letters, digits and hyphens only: what may stand in the name of an NS record's target.
bool IsHostLabel(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-';
  });
}

// The 4 or 16 octets that 8 or 32 hexadecimal digits spell; the count, or 0 if they spell none.
size_t ReadHexAddress(std::string_view digits, std::array<uint8_t, 16>& octets) {
  if (digits.size() != 8 && digits.size() != 32) return 0;
  for (size_t i = 0; i < digits.size(); i += 2) {
    const std::optional<uint8_t> high = HexDigit(digits[i]);
    const std::optional<uint8_t> low = HexDigit(digits[i + 1]);
    if (!high || !low) return 0;
    octets[i / 2] = static_cast<uint8_t>(*high << 4 | *low);
  }
  return digits.size() / 2;
}

// A resolver prefers the zone's NS records to those of the delegation (RFC 2181 section 5.4.1), and
// the servers may not sign. So a signing agent names only itself, with a TTL that lets the resolver
// return to the delegation at once.
constexpr uint32_t kSignerTtlSeconds = 0;

void AddSignerAsNameServer(PendingReply& reply, Section section) {
  const Zone& zone = *reply.question.zone;
  const Octets address = reply.config.own_address.octets();
  const registry::NodeEntry* const entry = reply.snapshot.FindNode(reply.config.node_name);
  const bool is_node =
      entry != nullptr && IsHostLabel(reply.config.node_name) &&
      1 + reply.config.node_name.size() + zone.node_suffix.size() <= kNameOctetsMax &&
      AsText(AddressFor(entry->node->dns, RrType::kAny)) == AsText(address);
  const std::string labels = registry::WireLabels(
      is_node ? reply.config.node_name : absl::BytesToHexString(std::string(AsText(address))));
  NameParts name{AsOctets(labels), (is_node ? zone.node_suffix : zone.addr_suffix).wire(), 0};
  if (!reply.writer.AddNameRecord(section, RrType::kNs, reply.ZoneOwner(), kSignerTtlSeconds,
                                  name)) {
    reply.must_truncate = true;
    return;
  }
  name.whole_offset = reply.writer.last_target_offset();
  reply.writer.AddAddress(Section::kAdditional, name, address, reply.config.node_ttl_s);
}

// `ns.<zone>` may be the name in the delegation, so it is the signing agent too.
Handled AnswerSignerAddress(PendingReply& reply) {
  const IpAddress& address = reply.config.own_address;
  const RrType type = address.is_v4() ? RrType::kA : RrType::kAaaa;
  if (reply.query.qtype != type && reply.query.qtype != RrType::kAny) {
    return reply.Negative(Rcode::kNoError);
  }
  reply.must_truncate = !reply.writer.AddAddress(Section::kAnswer, reply.writer.QnameOwner(),
                                                 address.octets(), kSignerTtlSeconds);
  return reply.Positive();
}

// Up to three servers (or more, see above), at random; their addresses go to additional.
void AddNameServers(PendingReply& reply, Section section) {
  if (reply.config.dnssec != nullptr) return AddSignerAsNameServer(reply, section);
  const registry::ServiceEntry* servers = FindZoneServers(reply.snapshot);
  if (servers == nullptr) return;
  const registry::Selection& everyone = servers->all.everyone;
  std::vector<uint32_t> healthy(everyone.Count(IncludeFor(reply.config, servers->all)));
  std::iota(healthy.begin(), healthy.end(), 0);
  struct Written {
    const registry::Instance* instance;
    uint16_t target_offset;
    Name labels;  // Of the node, lower case, with the root label.
  };
  const size_t count_max = reply.config.standard ? kStandardNameServersMax : kNameServersMax;
  std::array<Written, kStandardNameServersMax> written;
  size_t count = 0;
  for (const uint32_t position :
       Sample({healthy}, healthy.size(), reply.context.random, reply.context.scratch)) {
    if (count == count_max) break;
    const registry::Instance& instance =
        everyone.Nth(registry::InstanceList(servers->instances), position);
    if (!IsHostLabel(instance.node->name) || instance.node->name_labels.empty()) continue;
    const std::optional<Name> node = Name::FromText(instance.node->name);
    const Name labels = node->Lower();
    const NameParts target{labels.wire().first(labels.size() - 1),
                           reply.question.zone->node_suffix.wire(), 0};
    if (!reply.writer.AddNameRecord(section, RrType::kNs, reply.ZoneOwner(),
                                    reply.config.node_ttl_s, target)) {
      reply.must_truncate = true;
      break;
    }
    written[count++] = {&instance, reply.writer.last_target_offset(), labels};
  }
  for (const Written& server : std::span(written).first(count)) {
    const NameParts owner{server.labels.wire().first(server.labels.size() - 1),
                          reply.question.zone->node_suffix.wire(), 0, server.target_offset};
    for (const RrType type : {RrType::kA, RrType::kAaaa}) {
      const Octets address = AddressFor(server.instance->dns, type);
      if (address.empty()) continue;
      reply.writer.AddAddress(Section::kAdditional, owner, address, reply.config.node_ttl_s);
    }
  }
}

// One PTR record: the first node by name, else the first service by name. In Consul's profile its
// TTL is 0, as in Consul; otherwise it is that of the name it points to.
void AddReverseTarget(PendingReply& reply, const registry::AddressHolders& holders) {
  const Zone& zone = reply.config.zones.front();
  for (const auto& node : holders.nodes) {
    const Octets labels = AsOctets(node->name_labels);
    if (labels.empty() || labels.size() + zone.node_suffix.size() > kNameOctetsMax) continue;
    reply.writer.AddNameRecord(Section::kAnswer, RrType::kPtr, reply.writer.QnameOwner(),
                               reply.config.standard ? reply.config.node_ttl_s : 0,
                               {labels, zone.node_suffix.wire(), 0});
    return;
  }
  for (const auto& service : holders.services) {
    const std::optional<Name> name = Name::FromText(service->name);
    if (!name || name->is_root()) continue;
    const Octets suffix = zone.service_suffix.wire();
    const NameParts target{name->wire().first(name->size() - 1), suffix, 0};
    if (target.WireOctets() > kNameOctetsMax) continue;
    const uint32_t ttl_s = reply.config.standard
                               ? reply.config.service_ttls.Get(registry::LowerCase(service->name))
                               : 0;
    reply.writer.AddNameRecord(Section::kAnswer, RrType::kPtr, reply.writer.QnameOwner(), ttl_s,
                               target);
    return;
  }
}

// A negative reverse answer needs an SOA at or above the name (RFC 2308 section 3). We stand for
// every zone of the reverse tree, so it is that of the smallest network whose name can end at a
// label: a resolver that has any of the zones above from us takes it as from inside (one from above
// would be an error to BIND).
void AddReverseSoa(PendingReply& reply, const ReverseName& reverse) {
  const Octets wire = reply.query.qname.wire();
  size_t offset = 0;
  for (size_t labels = reply.query.qname.CountLabels(); labels > reverse.network_labels; --labels) {
    offset += wire[offset] + size_t{1};
  }
  AddSoaRecord(reply.writer, Section::kAuthority, reply.writer.QnameSuffix(offset),
               reply.config.zones.front(), reply.context, reply.negative_ttl_s());
}

// nsupdate finds a name's zone and primary server by an SOA query, so a registered address in a
// forward zone gets NODATA with that zone's SOA record. The query is not simply forwarded: a
// resolver would apply an NXDOMAIN or a CNAME to our PTR record too. nullopt: use our own SOA
// record.
std::optional<Handled> AnswerForwardZoneSoa(PendingReply& reply) {
  const Name& qname = reply.query.qname;
  if (!reply.query.recursion_desired || reply.config.forward_zones.Find(qname) == nullptr ||
      !reply.config.MayRecurse(reply.context.client)) {
    return std::nullopt;
  }
  const UpstreamQuestion question{.qname = qname, .qtype = RrType::kSoa};
  const auto known = std::ranges::find(reply.context.external, question, &ExternalAnswer::question);
  if (known == reply.context.external.end()) {
    if (!reply.context.may_resolve) return std::nullopt;
    return Handled{.outcome = Outcome::kResolve, .needed = {question}};
  }
  // Above the name: a zone without servers denies a name with an SOA record of that name.
  const auto soa = std::ranges::find_if(known->answer.authority, [&](const Record& record) {
    return record.type == RrType::kSoa && qname.Parent().IsAtOrBelow(record.owner);
  });
  if (soa == known->answer.authority.end() ||
      !reply.writer.AddRecord(Section::kAuthority, RrType::kSoa,
                              reply.writer.QnameSuffix(qname.size() - soa->owner.size()),
                              std::min(soa->ttl_s, reply.config.soa.minimum_s), soa->rdata)) {
    return std::nullopt;
  }
  return reply.FinishWith(Rcode::kNoError);
}

}  // namespace

Handled AnswerApex(PendingReply& reply) {
  switch (reply.query.qtype) {
    case RrType::kSoa:
      reply.AddSoa(Section::kAnswer);
      AddNameServers(reply, Section::kAuthority);
      return reply.Positive();
    case RrType::kNs:
      AddNameServers(reply, Section::kAnswer);
      return reply.Positive();
    default:
      return reply.Negative(Rcode::kNoError);
  }
}

// The SOA's MNAME resolves to the servers, so that tools which ask it find somebody there.
Handled AnswerNameServer(PendingReply& reply) {
  if (reply.config.dnssec != nullptr) return AnswerSignerAddress(reply);
  const registry::ServiceEntry* servers = FindZoneServers(reply.snapshot);
  if (servers == nullptr) return reply.Negative(Rcode::kNoError);
  return AnswerServiceAddresses(reply, {.instances = registry::InstanceList(servers->instances),
                                        .records = &servers->all,
                                        .include = IncludeFor(reply.config, servers->all),
                                        .ttl_s = reply.config.node_ttl_s});
}

Handled AnswerNode(PendingReply& reply) {
  const registry::NodeEntry* entry = reply.snapshot.FindNode(reply.question.name);
  if (entry == nullptr ||
      (reply.context.viewer != nullptr &&
       !reply.context.viewer->May(acl::Resource::kNode, acl::Level::kRead, entry->node->name))) {
    const bool above = reply.snapshot.HasNodeBelow(reply.question.name);
    if (reply.explains() && !above) ExplainMissing(reply);
    return reply.Negative(above ? Rcode::kNoError : Rcode::kNxDomain);
  }
  const registry::Node& node = *entry->node;
  const uint32_t ttl_s = reply.config.node_ttl_s;
  const bool addresses = reply.query.qtype == RrType::kA || reply.query.qtype == RrType::kAaaa ||
                         reply.query.qtype == RrType::kAny;
  const bool has_cname = KindFor(node.dns, reply.query.qtype) == registry::AddressKind::kName;
  // A signed denial of any type would deny the CNAME too.
  if (addresses || (has_cname && reply.config.NeedsSigner(reply.query) &&
                    (reply.query.qtype != RrType::kTxt || node.meta.empty()))) {
    const Octets address = AddressFor(node.dns, reply.query.qtype);
    if (!address.empty()) {
      reply.writer.AddAddress(Section::kAnswer, reply.writer.QnameOwner(), address, ttl_s);
    } else if (has_cname) {
      ChainFollower(reply).AddChain(AsOctets(node.dns.name_wire), ttl_s, std::nullopt);
    }
  }
  // ANY may leave records out (RFC 8482), and beside a CNAME there is nothing (RFC 2181
  // section 10.1).
  if (reply.query.qtype == RrType::kTxt || (reply.query.qtype == RrType::kAny && !has_cname)) {
    AddNodeMeta(reply, Section::kAnswer, node, reply.writer.QnameOwner(), ttl_s);
  }
  if (!reply.needed.empty() || reply.parts.is_missing()) return reply.Positive();
  if (reply.writer.answer_count() == 0 && !reply.must_truncate) reply.AddSoa(Section::kAuthority);
  if (addresses && reply.query.qtype != RrType::kAny && reply.config.node_meta_txt) {
    // The longest form of a node's name is only for asking: its metadata goes under the usual one.
    const NameParts usual{AsOctets(node.name_labels), reply.question.zone->node_suffix.wire(), 0};
    AddNodeMeta(reply, Section::kAdditional, node,
                reply.question.datacenter_explicit ? usual : reply.writer.QnameOwner(), ttl_s);
  }
  return reply.FinishWith(reply.chain_end);
}

// In the answer section a missing record sets TC, so that the client asks by TCP.
void AddNodeMeta(PendingReply& reply, Section section, const registry::Node& node,
                 const NameParts& owner, uint32_t ttl_s) {
  const bool whole = AddNodeMetaRecords(reply.writer, section, node, owner, ttl_s);
  if (!whole && section == Section::kAnswer) reply.must_truncate = true;
}

// <hex>.addr: the address is in the name, so the catalog is not asked.
Handled AnswerSpelledAddress(PendingReply& reply) {
  if (!AddSpelledAddress(reply, reply.question.name, reply.writer.QnameOwner(), reply.query.qtype,
                         Section::kAnswer, reply.config.node_ttl_s)) {
    return reply.Negative(Rcode::kNxDomain);
  }
  return reply.writer.answer_count() > 0 || reply.must_truncate ? reply.Positive()
                                                                : reply.Negative(Rcode::kNoError);
}

bool IsSpelledAddress(std::string_view digits) {
  std::array<uint8_t, 16> octets;
  return ReadHexAddress(digits, octets) > 0;
}

bool AddSpelledAddress(PendingReply& reply, std::string_view digits, const NameParts& owner,
                       RrType type, Section section, uint32_t ttl_s) {
  std::array<uint8_t, 16> octets;
  const size_t count = ReadHexAddress(digits, octets);
  if (count == 0) return false;
  const RrType own_type = count == 4 ? RrType::kA : RrType::kAaaa;
  const bool asked = type == own_type || type == RrType::kAny;
  if (asked && !reply.writer.AddAddress(section, owner, Octets(octets).first(count), ttl_s)) {
    reply.must_truncate = reply.must_truncate || section == Section::kAnswer;
  }
  return true;
}

// A reverse name we know is answered from the catalog, whatever its health; any other is for the
// recursors. Without them we stand for the whole reverse tree, as nobody else can be asked.
Handled AnswerReverse(PendingReply& reply) {
  if (reply.query.qtype == RrType::kAxfr || reply.query.qtype == RrType::kIxfr) {
    return reply.Refuse(Rcode::kRefused,
                        {InfoCode::kNotSupported, "reverse zone transfer unsupported"});
  }
  const auto may_forward = [&] {
    return reply.context.may_resolve && reply.config.CanForward(reply.query.qname);
  };
  const ReverseName reverse = ReadReverseName(reply.query.qname);
  // Their records name the main domain: a reverse name does not say which was meant.
  reply.question.zone = &reply.config.zones.front();
  registry::AddressHolders holders;
  const bool believed = IsServed(reply.context.freshness);
  if (believed && reverse.kind == ReverseName::kAddress && reply.query.qclass == RrClass::kIn) {
    holders = reply.snapshot.FindAddress(reverse.address);
  }
  const QuestionRights* const rights = reply.context.rights;
  if (!believed && rights != nullptr && !rights->has_token &&
      reverse.kind == ReverseName::kAddress) {
    // A recursor would deny an address that the token may turn out to see.
    const Published<registry::Snapshot>::ReadGuard whole(rights->whole);
    if (whole->index() == 0 ? reverse.address.IsPrivate()
                            : !whole->FindAddress(reverse.address).empty()) {
      return reply.Refuse(Rcode::kServFail, {InfoCode::kNotReady});
    }
  }
  if (!holders.empty() && IsStale(reply.context.freshness)) {
    reply.writer.SetError(kStaleCatalog);
  }
  if (!holders.empty()) {
    const bool wants_ptr = reply.query.qtype == RrType::kPtr || reply.query.qtype == RrType::kAny;
    if (wants_ptr) AddReverseTarget(reply, holders);
    if (reply.writer.answer_count() > 0) return reply.Positive();
    if (wants_ptr && may_forward()) return {.outcome = Outcome::kForward};
    if (reply.query.qtype == RrType::kSoa) {
      if (std::optional<Handled> handled = AnswerForwardZoneSoa(reply)) return *std::move(handled);
    }
  } else if (may_forward()) {
    return {.outcome = Outcome::kForward};
  }
  if (reverse.kind == ReverseName::kOther || reply.query.qclass != RrClass::kIn) {
    return reply.Refuse(Rcode::kRefused, {InfoCode::kNotAuthoritative});
  }
  const bool exists = !holders.empty() || reverse.kind == ReverseName::kPart;
  if (!believed || (!exists && reply.context.freshness == registry::Freshness::kCatchingUp)) {
    return reply.Refuse(Rcode::kServFail, {InfoCode::kNotReady});
  }
  AddReverseSoa(reply, reverse);
  return reply.FinishWith(exists ? Rcode::kNoError : Rcode::kNxDomain);
}

}  // namespace pharos::dns
