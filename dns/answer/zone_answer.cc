// The zone's own records, nodes, addresses spelled in names, and reverse names.

#include <algorithm>
#include <array>
#include <numeric>
#include <string_view>
#include <vector>

#include "dns/answer/answerer.h"
#include "dns/answer/sample.h"
#include "dns/answer/srv_records.h"
#include "registry/records.h"

namespace pharos::dns {
namespace {

// Consul's choice, of however many there are; and more than anybody runs, so that all are told.
constexpr size_t kNameServersMax = 3;
constexpr size_t kStandardNameServersMax = 13;
// The service that every server registers itself as.
constexpr std::string_view kServerService = "consul";

// Letters, digits and hyphens only: what may stand in the name of an NS record's target.
bool IsHostLabel(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-';
  });
}

std::optional<uint8_t> HexDigit(char c) {
  if (c >= '0' && c <= '9') return static_cast<uint8_t>(c - '0');
  if (c >= 'a' && c <= 'f') return static_cast<uint8_t>(c - 'a' + 10);
  return std::nullopt;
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

}  // namespace

Handled Answerer::AnswerApex() {
  switch (query_.qtype) {
    case RrType::kSoa:
      AddSoa(Section::kAnswer);
      AddNameServers(Section::kAuthority);
      return Positive();
    case RrType::kNs:
      AddNameServers(Section::kAnswer);
      return Positive();
    default:
      return Negative(Rcode::kNoError);
  }
}

// Secondaries delegate other datacenters, and queries that fail over, to the servers. A resolver
// that follows such a referral rejects an SOA record from above it.
NameParts Answerer::NearestZoneCut() const {
  if (question_.zone_offset == 0) return ZoneOwner();
  const Name qname = query_.qname.Lower();
  const Octets wire = qname.wire();
  size_t last = 0;  // Of the label just below the zone.
  for (size_t at = 0; at < question_.zone_offset; at += wire[at] + size_t{1}) last = at;
  const std::string_view label = AsText(wire.subspan(last + 1, wire[last]));
  const AnswerContext& home = context_.home != nullptr ? *context_.home : context_;
  if (label != home.config.datacenter && home.others != nullptr &&
      (home.others->catalogs.Find(label) != nullptr ||
       (config_.any_datacenter && label == "any"))) {
    return writer_.QnameSuffix(last);
  }
  const bool is_cut = context_.query_snapshot != nullptr || config_.IsTransferred(qname);
  return is_cut ? writer_.QnameOwner() : ZoneOwner();
}

// A resolver that forwards only `service.<zone>` rejects an SOA record from above that name.
bool Answerer::HasSoaAtKeyword() const {
  return config_.standard && question_.keyword_offset < question_.zone_offset &&
         (KnowsDatacenter() || IsOtherDatacenter(question_.datacenter));
}

void Answerer::AddSoa(Section section) {
  NameParts owner = config_.transfer == nullptr ? ZoneOwner() : NearestZoneCut();
  if (HasSoaAtKeyword() && owner.suffix.size() < query_.qname.size() - question_.keyword_offset) {
    owner = writer_.QnameSuffix(question_.keyword_offset);
  }
  if (!AddSoaRecord(writer_, section, owner, *question_.zone, context_)) cut_partial_ = true;
}

// Up to three servers (or more, see above), at random; their addresses go to additional.
void Answerer::AddNameServers(Section section) {
  const registry::ServiceEntry* servers = snapshot_.FindService(kServerService);
  if (servers == nullptr) return;
  const registry::Selection& everyone = servers->all.everyone;
  std::vector<uint32_t> healthy(everyone.Count(IncludeFor(config_, servers->all)));
  std::iota(healthy.begin(), healthy.end(), 0);
  struct Written {
    const registry::Instance* instance;
    uint16_t target_offset;
    Name labels;  // Of the node, lower case, with the root label.
  };
  const size_t count_max = config_.standard ? kStandardNameServersMax : kNameServersMax;
  std::array<Written, kStandardNameServersMax> written;
  size_t count = 0;
  for (const uint32_t position :
       Sample({healthy}, healthy.size(), context_.random, context_.scratch)) {
    if (count == count_max) break;
    const registry::Instance& instance =
        everyone.Nth(registry::InstanceList(servers->instances), position);
    if (!IsHostLabel(instance.node->name) || instance.node->name_labels.empty()) continue;
    const std::optional<Name> node = Name::FromText(instance.node->name);
    const Name labels = node->Lower();
    const NameParts target{labels.wire().first(labels.size() - 1),
                           question_.zone->node_suffix.wire(), 0};
    if (!writer_.AddNameRecord(section, RrType::kNs, ZoneOwner(), config_.node_ttl_s, target)) {
      cut_partial_ = true;
      break;
    }
    written[count++] = {&instance, writer_.last_target_offset(), labels};
  }
  for (const Written& server : std::span(written).first(count)) {
    const NameParts owner{server.labels.wire().first(server.labels.size() - 1),
                          question_.zone->node_suffix.wire(), 0, server.target_offset};
    for (const RrType type : {RrType::kA, RrType::kAaaa}) {
      const Octets address = AddressFor(server.instance->dns, type);
      if (address.empty()) continue;
      writer_.AddAddress(Section::kAdditional, owner, address, config_.node_ttl_s);
    }
  }
}

// The SOA's MNAME resolves to the servers, so that tools which ask it find somebody there.
Handled Answerer::AnswerNameServer() {
  const registry::ServiceEntry* servers = snapshot_.FindService(kServerService);
  if (servers == nullptr) return Negative(Rcode::kNoError);
  return AnswerServiceAddresses({.instances = registry::InstanceList(servers->instances),
                                 .records = &servers->all,
                                 .include = IncludeFor(config_, servers->all),
                                 .ttl_s = config_.node_ttl_s});
}

Handled Answerer::AnswerNode() {
  const registry::NodeEntry* entry = snapshot_.FindNode(question_.name);
  if (entry == nullptr ||
      (context_.viewer != nullptr &&
       !context_.viewer->May(acl::Resource::kNode, acl::Level::kRead, entry->node->name))) {
    const bool above = snapshot_.HasNodeBelow(question_.name);
    if (explains() && !above) ExplainMissing();
    return Negative(above ? Rcode::kNoError : Rcode::kNxDomain);
  }
  const registry::Node& node = *entry->node;
  const uint32_t ttl_s = config_.node_ttl_s;
  const bool addresses =
      query_.qtype == RrType::kA || query_.qtype == RrType::kAaaa || query_.qtype == RrType::kAny;
  if (addresses) {
    const Octets address = AddressFor(node.dns, query_.qtype);
    if (!address.empty()) {
      writer_.AddAddress(Section::kAnswer, writer_.QnameOwner(), address, ttl_s);
    } else if (KindFor(node.dns, query_.qtype) == registry::AddressKind::kName) {
      AddChain(AsOctets(node.dns.name_wire), ttl_s, std::nullopt);
    }
  }
  // ANY may leave records out (RFC 8482), and beside a CNAME there is nothing (RFC 2181
  // section 10.1).
  const bool has_cname = KindFor(node.dns, query_.qtype) == registry::AddressKind::kName;
  if (query_.qtype == RrType::kTxt || (query_.qtype == RrType::kAny && !has_cname)) {
    AddNodeMeta(Section::kAnswer, node, writer_.QnameOwner(), ttl_s);
  }
  if (!needed_.empty() || needed_part_ != nullptr) return Positive();
  if (writer_.answer_count() == 0 && !cut_partial_) AddSoa(Section::kAuthority);
  if (addresses && query_.qtype != RrType::kAny && config_.node_meta_txt) {
    // The longest form of a node's name is only for asking: its metadata goes under the usual one.
    const NameParts usual{AsOctets(node.name_labels), question_.zone->node_suffix.wire(), 0};
    AddNodeMeta(Section::kAdditional, node,
                question_.datacenter_explicit ? usual : writer_.QnameOwner(), ttl_s);
  }
  return FinishWith(chain_end_);
}

// In the answer section a missing record sets TC, so that the client asks by TCP.
void Answerer::AddNodeMeta(Section section, const registry::Node& node, const NameParts& owner,
                           uint32_t ttl_s) {
  const bool whole = AddNodeMetaRecords(writer_, section, node, owner, ttl_s);
  if (!whole && section == Section::kAnswer) cut_partial_ = true;
}

// <hex>.addr: the address is in the name, so the catalog is not asked.
Handled Answerer::AnswerSpelledAddress() {
  if (!AddSpelledAddress(question_.name, writer_.QnameOwner(), query_.qtype, Section::kAnswer,
                         config_.node_ttl_s)) {
    return Negative(Rcode::kNxDomain);
  }
  return writer_.answer_count() > 0 || cut_partial_ ? Positive() : Negative(Rcode::kNoError);
}

bool Answerer::IsSpelledAddress(std::string_view digits) {
  std::array<uint8_t, 16> octets;
  return ReadHexAddress(digits, octets) > 0;
}

bool Answerer::AddSpelledAddress(std::string_view digits, const NameParts& owner, RrType type,
                                 Section section, uint32_t ttl_s) {
  std::array<uint8_t, 16> octets;
  const size_t count = ReadHexAddress(digits, octets);
  if (count == 0) return false;
  const RrType own_type = count == 4 ? RrType::kA : RrType::kAaaa;
  const bool asked = type == own_type || type == RrType::kAny;
  if (asked && !writer_.AddAddress(section, owner, Octets(octets).first(count), ttl_s)) {
    cut_partial_ = cut_partial_ || section == Section::kAnswer;
  }
  return true;
}

// One PTR record: the first node by name, else the first service by name. In Consul's profile its
// TTL is 0, as in Consul; otherwise it is that of the name it points to.
void Answerer::AddReverseTarget(const registry::AddressHolders& holders) {
  const Zone& zone = config_.zones.front();
  for (const auto& node : holders.nodes) {
    const Octets labels = AsOctets(node->name_labels);
    if (labels.empty() || labels.size() + zone.node_suffix.size() > kNameOctetsMax) continue;
    writer_.AddNameRecord(Section::kAnswer, RrType::kPtr, writer_.QnameOwner(),
                          config_.standard ? config_.node_ttl_s : 0,
                          {labels, zone.node_suffix.wire(), 0});
    return;
  }
  for (const auto& service : holders.services) {
    const std::optional<Name> name = Name::FromText(service->name);
    if (!name || name->is_root()) continue;
    const Octets suffix = zone.service_suffix.wire();
    const NameParts target{name->wire().first(name->size() - 1), suffix, 0};
    if (target.WireOctets() > kNameOctetsMax) continue;
    const uint32_t ttl_s =
        config_.standard ? config_.service_ttls.Get(registry::LowerCase(service->name)) : 0;
    writer_.AddNameRecord(Section::kAnswer, RrType::kPtr, writer_.QnameOwner(), ttl_s, target);
    return;
  }
}

// A negative reverse answer needs an SOA at or above the name (RFC 2308 section 3). We stand for
// every zone of the reverse tree, so it is that of the smallest network whose name can end at a
// label: a resolver that has any of the zones above from us takes it as from inside (one from above
// would be an error to BIND).
void Answerer::AddReverseSoa(const ReverseName& reverse) {
  const Octets wire = query_.qname.wire();
  size_t offset = 0;
  for (size_t labels = query_.qname.CountLabels(); labels > reverse.network_labels; --labels) {
    offset += wire[offset] + size_t{1};
  }
  AddSoaRecord(writer_, Section::kAuthority, writer_.QnameSuffix(offset), config_.zones.front(),
               context_);
}

}  // namespace pharos::dns
