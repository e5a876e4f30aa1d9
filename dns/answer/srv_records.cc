#include "dns/answer/srv_records.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/string_view.h"
#include "registry/named_ports.h"

namespace pharos::dns {
namespace {

using registry::SrvTarget;

// Up to this many, looking through the earlier targets is cheaper than remembering them.
constexpr size_t kLinearTargetsMax = 16;
// An SRV record up to its target, which has at least one letter.
constexpr size_t kSrvHeadOctets = kPointerOctets + kRecordFixedOctets + kSrvFixedOctets;
constexpr size_t kSrvOctetsMin = kSrvHeadOctets + 3;

Octets SpellAddress(Octets address, MutableOctets spelled) {
  constexpr char kDigits[] = "0123456789abcdef";
  size_t at = 0;
  spelled[at++] = static_cast<uint8_t>(2 * address.size());
  for (const uint8_t octet : address) {
    spelled[at++] = static_cast<uint8_t>(kDigits[octet >> 4]);
    spelled[at++] = static_cast<uint8_t>(kDigits[octet & 15]);
  }
  return spelled.first(at);
}

bool CanNameNode(Octets labels, Octets node_suffix) {
  return !labels.empty() && node_suffix.size() > 1 &&
         labels.size() + node_suffix.size() <= kNameOctetsMax;
}

bool SameTarget(const SrvRecord& a, const SrvRecord& b) {
  return a.target == b.target && AsText(a.labels) == AsText(b.labels);
}

// Whether the record is followed by an address record for its target.
bool HasGlue(const SrvRecord& record) {
  return !record.repeats_target && record.target != SrvTarget::kName;
}

// Writes the TXT records of `meta` (Node::meta_txt), whose owner is at `owner_offset` in the
// message. Returns false, and writes nothing, unless a pointer can name the owner and all are sure
// to fit.
inline bool AddMetaByPointer(ReplyWriter& writer, Section section, Octets meta,
                             uint16_t owner_offset, uint32_t ttl_s) {
  // Each pair is stored as RDLENGTH and RDATA, at least three bytes, and its record has ten more.
  if (!writer.compression() || owner_offset == 0 || meta.size() * 5 > writer.Room()) return false;
  std::array<uint8_t, kPointerOctets + kRecordFixedOctets> head;
  ReplyWriter::PutFixed(Put16(head.data(), 0xc000 | owner_offset), RrType::kTxt, ttl_s, 0);
  uint8_t* const begin = writer.AddRaw(section, 0, 0);
  uint8_t* at = begin;
  size_t count = 0;
  for (Octets rest = meta; !rest.empty(); ++count) {
    const size_t octets = 2 + size_t{LoadU16(rest.data())};
    at = PutBytes(PutBytes(at, Octets(head).first(head.size() - 2)), rest.first(octets));
    rest = rest.subspan(octets);
  }
  writer.AddRaw(section, count, static_cast<size_t>(at - begin));
  return true;
}

// The same for any owner; false if they do not all fit.
[[gnu::noinline]] bool AddMetaChecked(ReplyWriter& writer, Section section, Octets meta,
                                      const NameParts& owner, uint32_t ttl_s) {
  const ReplyWriter::Mark before = writer.mark();
  for (size_t at = 0; at < meta.size();) {
    const size_t octets = LoadU16(&meta[at]);
    if (!writer.AddRecord(section, RrType::kTxt, owner, ttl_s, meta.subspan(at + 2, octets))) {
      if (section != Section::kAnswer) writer.Rewind(before);
      return false;
    }
    at += 2 + octets;
  }
  return true;
}

}  // namespace

SrvRecords::SrvRecords(const AnswerContext& context, const ReplyLimits& limits, const Zone& zone,
                       const Candidates& candidates, ReplyWriter& writer, size_t available)
    : context_(context),
      candidates_(candidates),
      writer_(writer),
      node_suffix_(zone.node_suffix.wire()),
      addr_suffix_(zone.addr_suffix.wire()),
      available_(available),
      limit_(LimitCount(context.config, limits, available_, false)) {}

size_t SrvRecords::CountMax(const ReplyWriter& writer) { return writer.Room() / kSrvOctetsMin + 1; }

[[gnu::always_inline]] inline bool SrvRecords::Keep(std::span<const uint32_t> positions,
                                                    const registry::ReadyRecords* ready) {
  const size_t count = positions.size();
  std::vector<SrvRecord>& records = context_.scratch.srv;
  if (records.size() < count) records.resize(count);
  SrvRecord* next = records.data();
  size_t label_octets = 0;
  for (const uint32_t position : positions) {
    next->position = position;
    next->repeats_target = false;
    if ((ready != nullptr && ReadReady(ready->srv(position), *next)) || ReadInstance(*next)) {
      label_octets += next->labels.size();
      ++next;
    }
  }
  records_ = {records.data(), next};
  if (records_.empty()) return false;
  may_have_meta_ = ready == nullptr || ready->has_node_meta();
  MarkRepeatedTargets();
  // Most replies have room for all, even if each target has the longest address.
  constexpr size_t kGlueOctetsMax = kPointerOctets + kRecordFixedOctets + 16;
  const size_t most =
      label_octets + records_.size() * (kSrvHeadOctets + node_suffix_.size() + kGlueOctetsMax);
  unchecked_ = ready != nullptr && writer_.compression() && most <= writer_.Room() &&
               writer_.offset() + most <= kPointerTargetMax;
  const size_t fitting = limit_.by_udp_limit ? CountFittingUncompressed()
                         : unchecked_        ? records_.size()
                                             : CountFitting();
  cut_ = fitting < records_.size() || count < available_;
  records_ = records_.first(fitting);
  return true;
}

bool SrvRecords::Choose(const registry::ReadyRecords* ready) {
  // The size of the reply limits the work, not the size of the service.
  const size_t count = std::min(limit_.count, CountMax(writer_));
  return Keep(PickInstances(context_, candidates_, candidates_.records->srv, count), ready);
}

bool SrvRecords::ChooseListed() {
  std::vector<uint32_t>& positions = context_.scratch.ranked;
  positions.resize(std::min({limit_.count, CountMax(writer_), candidates_.instances.size()}));
  std::iota(positions.begin(), positions.end(), 0);
  return Keep(positions, nullptr);
}

void SrvRecords::UsePort(std::string_view name) {
  for (SrvRecord& record : records_) {
    const registry::Instance& instance = candidates_.At(candidates_.records->srv, record.position);
    record.port = static_cast<uint16_t>(registry::FindPort(*instance.service, name)->port);
  }
}

[[gnu::noinline]] bool SrvRecords::ReadInstance(SrvRecord& record) const {
  const registry::Instance& instance = candidates_.At(candidates_.records->srv, record.position);
  record.weight = instance.srv_weight;
  record.port = instance.service->port;
  record.target = instance.srv_target;
  const registry::DnsAddresses* addresses = &instance.dns;
  if (record.target == SrvTarget::kName) {
    record.labels = AsOctets(instance.dns.name_wire);
    record.address = {};
    if (Name::FromWire(record.labels) != writer_.query().qname) return true;
    // A host name that is the very name asked would lead back here; the node is meant.
    record.target = SrvTarget::kNode;
    addresses = &instance.node->dns;
  }
  record.address = AddressFor(*addresses, RrType::kSrv);
  if (record.target == SrvTarget::kNode) {
    record.labels = AsOctets(instance.node->name_labels);
    if (CanNameNode(record.labels, node_suffix_)) return !record.address.empty();
    record.target = SrvTarget::kAddr;
  }
  record.labels = SpellAddress(record.address, record.spelled);
  return !record.address.empty();
}

bool SrvRecords::ReadReady(const registry::ReadyRecords::Srv& srv, SrvRecord& record) const {
  record.weight = srv.weight;
  record.port = srv.port;
  record.target = srv.is_node ? SrvTarget::kNode : SrvTarget::kAddr;
  record.labels = srv.labels;
  record.address = srv.address;
  return srv.labels.size() + node_suffix_.size() <= kNameOctetsMax;
}

Octets SrvRecords::SuffixOf(const SrvRecord& record) const {
  if (record.target == SrvTarget::kName) return {};
  return record.target == SrvTarget::kNode ? node_suffix_ : addr_suffix_;
}

void SrvRecords::MarkRepeatedTargets() {
  if (records_.size() <= kLinearTargetsMax) {
    // Names of nodes and addresses mostly differ in their last byte.
    uint64_t last_bytes = 0;
    for (auto record = records_.begin(); record != records_.end(); ++record) {
      const uint64_t bit = uint64_t{1} << (record->labels.back() % 64);
      if ((std::exchange(last_bytes, last_bytes | bit) & bit) == 0) continue;
      for (auto earlier = records_.begin(); earlier != record; ++earlier) {
        if (SameTarget(*record, *earlier)) record->repeats_target = true;
      }
    }
    return;
  }
  absl::flat_hash_set<std::pair<SrvTarget, absl::string_view>> seen;
  seen.reserve(records_.size());
  for (SrvRecord& record : records_) {
    const std::string_view text = AsText(record.labels);
    record.repeats_target =
        !seen.emplace(record.target, absl::string_view(text.data(), text.size())).second;
  }
}

size_t SrvRecords::CountFitting() const {
  const size_t owner = writer_.compression() ? kPointerOctets : writer_.query().qname.size();
  const size_t before_target = owner + kRecordFixedOctets + kSrvFixedOctets;
  size_t room = writer_.Room();
  size_t offset = writer_.offset();
  for (size_t i = 0; i < records_.size(); ++i) {
    const SrvRecord& record = records_[i];
    const size_t target = record.labels.size() + SuffixOf(record).size();
    const size_t answer = before_target + target;
    size_t glue = 0;
    // By the standard, additional records never keep answers out (RFC 2181 section 9).
    if (!context_.config.standard && HasGlue(record)) {
      size_t glue_owner = target;
      if (writer_.compression() && offset + before_target <= kPointerTargetMax) {
        glue_owner = kPointerOctets;
      } else if (writer_.compression()) {
        // The first targets are within reach, so at least their common end can be pointed at.
        glue_owner = record.labels.size() + kPointerOctets;
      }
      glue = glue_owner + kRecordFixedOctets + record.address.size();
    }
    if (answer + glue > room) return i;
    room -= answer + glue;
    offset += answer;
  }
  return records_.size();
}

size_t SrvRecords::CountFittingUncompressed() const {
  const Query& query = writer_.query();
  size_t room = UncompressedRoom(query.question.size());
  for (size_t i = 0; i < records_.size(); ++i) {
    const SrvRecord& record = records_[i];
    const size_t target = record.labels.size() + SuffixOf(record).size();
    size_t octets = query.qname.size() + kRecordFixedOctets + kSrvFixedOctets + target;
    if (HasGlue(record)) octets += target + kRecordFixedOctets + record.address.size();
    if (octets > room) return std::max<size_t>(i, 1);
    room -= octets;
  }
  return records_.size();
}

void SrvRecords::WriteUnchecked() {
  const uint32_t ttl_s = candidates_.ttl_s;
  const std::span<SrvRecord> records = records_;
  const Octets node_suffix = node_suffix_, addr_suffix = addr_suffix_;
  uint8_t* const begin = writer_.AddRaw(Section::kAnswer, records.size(), 0);
  const uint8_t* const message = begin - writer_.offset();
  uint8_t* at = begin;
  for (SrvRecord& record : records) {
    const Octets labels = record.labels;
    const Octets suffix = record.target == SrvTarget::kNode ? node_suffix : addr_suffix;
    const uint32_t weight_and_port = uint32_t{record.weight} << 16 | record.port;
    at = ReplyWriter::PutFixed(Put16(at, 0xc000 | kHeaderOctets), RrType::kSrv, ttl_s,
                               kSrvFixedOctets + labels.size() + suffix.size());
    at = Put32(Put16(at, 1), weight_and_port);
    record.target_offset = static_cast<uint16_t>(at - message);
    at = PutBytes(PutBytes(at, labels), suffix);
  }
  size_t glue = 0;
  for (const SrvRecord& record : records) {
    if (record.repeats_target) continue;
    const Octets address = record.address;
    at = Put16(at, 0xc000 | record.target_offset);
    at = address.size() == 4
             ? PutBytes(ReplyWriter::PutFixed(at, RrType::kA, ttl_s, 4), address.first(4))
             : PutBytes(ReplyWriter::PutFixed(at, RrType::kAaaa, ttl_s, 16), address.first(16));
    ++glue;
  }
  writer_.AddRaw(Section::kAdditional, glue, static_cast<size_t>(at - begin));
}

void SrvRecords::WriteGlue(AddHostAddresses add_host_addresses) {
  for (const SrvRecord& record : records_) {
    if (HasGlue(record)) {
      NameParts target{record.labels, SuffixOf(record), 0, record.target_offset};
      if (record.target_offset == 0) target.suffix_offset = SuffixOffset(record.target);
      writer_.AddAddress(Section::kAdditional, target, record.address, candidates_.ttl_s);
    } else if (!record.repeats_target) {
      add_host_addresses(record.labels, record.target_offset);
    }
  }
}

void SrvRecords::WriteAnswers() {
  const NameParts owner = writer_.QnameOwner();
  const uint32_t ttl_s = candidates_.ttl_s;
  ReplyWriter& writer = writer_;
  for (SrvRecord& record : records_) {
    const bool added =
        writer.AddSrv(owner, ttl_s, record.weight, record.port, {record.labels, SuffixOf(record)});
    record.target_offset = added ? writer.last_target_offset() : uint16_t{0};
  }
}

uint16_t SrvRecords::SuffixOffset(SrvTarget target) const {
  const auto first = std::ranges::find(records_, target, &SrvRecord::target);
  if (first == records_.end() || first->target_offset == 0) return 0;
  const size_t offset = first->target_offset + first->labels.size();
  return static_cast<uint16_t>(offset <= kPointerTargetMax ? offset : 0);
}

// Each node's once.
[[gnu::flatten]] void SrvRecords::WriteNodeMeta() {
  const std::span<SrvRecord> records = records_;
  const registry::InstanceList instances = candidates_.instances;
  const registry::SelectionTree* const tree = candidates_.records->srv.tree();
  const uint32_t ttl_s = candidates_.ttl_s;
  const size_t suffix_octets = node_suffix_.size();
  // One bit for each node seen, so that most need no search.
  uint64_t seen = 0;
  for (auto record = records.begin(); record != records.end(); ++record) {
    const registry::Instance& instance = registry::InstanceAt(instances, tree, record->position);
    const registry::Node* const node = record->node = instance.node.get();
    const Octets meta = AsOctets(node->meta_txt);
    if (meta.empty()) continue;
    const uint64_t bit = uint64_t{1} << (reinterpret_cast<uintptr_t>(node) / 16 % 64);
    if ((std::exchange(seen, seen | bit) & bit) != 0 &&
        std::ranges::find(records.begin(), record, node, &SrvRecord::node) != record) {
      continue;
    }
    const uint16_t offset = record->target == SrvTarget::kNode ? record->target_offset : 0;
    if (AddMetaByPointer(writer_, Section::kAdditional, meta, offset, ttl_s)) continue;
    const Octets labels = AsOctets(node->name_labels);
    if (labels.empty() || labels.size() + suffix_octets > kNameOctetsMax) continue;
    AddMetaChecked(writer_, Section::kAdditional, meta,
                   {labels, node_suffix_, SuffixOffset(SrvTarget::kNode), offset}, ttl_s);
  }
}

std::string SrvRdata(const registry::Instance& instance, const Zone& zone) {
  std::array<uint8_t, kSrvFixedOctets> fixed{};
  Put16(Put16(Put16(fixed.data(), 1), instance.srv_weight), instance.service->port);
  std::string rdata(AsText(fixed));
  const Octets labels = AsOctets(instance.node->name_labels);
  if (instance.srv_target == SrvTarget::kNode && CanNameNode(labels, zone.node_suffix.wire())) {
    return rdata.append(AsText(labels)).append(AsText(zone.node_suffix.wire()));
  }
  decltype(SrvRecord::spelled) spelled{};
  return rdata.append(AsText(SpellAddress(AddressFor(instance.dns, RrType::kSrv), spelled)))
      .append(AsText(zone.addr_suffix.wire()));
}

bool AddNodeMetaRecords(ReplyWriter& writer, Section section, const registry::Node& node,
                        const NameParts& owner, uint32_t ttl_s) {
  const Octets meta = AsOctets(node.meta_txt);
  return AddMetaByPointer(writer, section, meta, owner.whole_offset, ttl_s) ||
         AddMetaChecked(writer, section, meta, owner, ttl_s);
}

}  // namespace pharos::dns
