#include "dns/answer/srv_records.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/string_view.h"

namespace pharos::dns {
namespace {

using registry::SrvTarget;

// Up to this many, looking through the earlier targets is cheaper than remembering them.
constexpr size_t kLinearTargetsMax = 16;
// No SRV record is shorter: its target has at least one letter.
constexpr size_t kSrvOctetsMin = kPointerOctets + kRecordFixedOctets + kSrvFixedOctets + 3;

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

bool SameTarget(const SrvRecord& a, const SrvRecord& b) {
  // Names of nodes and addresses mostly differ in their last byte.
  return a.labels.back() == b.labels.back() && a.target == b.target &&
         AsText(a.labels) == AsText(b.labels);
}

// Whether the record is followed by an address record for its target.
bool HasGlue(const SrvRecord& record) {
  return !record.repeats_target && record.target != SrvTarget::kName;
}

}  // namespace

SrvRecords::SrvRecords(const AnswerContext& context, const ReplyLimits& limits, const Zone& zone,
                       const Candidates& candidates, ReplyWriter& writer)
    : context_(context),
      candidates_(candidates),
      writer_(writer),
      node_suffix_(zone.node_suffix.wire()),
      addr_suffix_(zone.addr_suffix.wire()),
      available_(candidates.records->srv.Count(candidates.include)),
      limit_(LimitCount(context.config, limits, available_, false)) {}

bool SrvRecords::Choose(const registry::ReadyRecords* ready) {
  // The size of the reply limits the work, not the size of the service.
  const size_t count = std::min(limit_.count, writer_.Room() / kSrvOctetsMin + 1);
  std::vector<SrvRecord>& records = context_.scratch.srv;
  if (records.size() < count) records.resize(count);
  SrvRecord* next = records.data();
  for (const uint32_t position :
       PickInstances(context_, candidates_, candidates_.records->srv, count)) {
    next->position = position;
    next->repeats_target = false;
    if ((ready != nullptr && ReadReady(ready->srv(position), *next)) ||
        ReadInstance(candidates_.instances[position], *next)) {
      ++next;
    }
  }
  records_ = {records.data(), next};
  if (records_.empty()) return false;
  may_have_meta_ = ready == nullptr || ready->has_node_meta();
  MarkRepeatedTargets();
  const size_t fitting = limit_.by_udp_limit ? CountFittingUncompressed() : CountFitting();
  cut_ = fitting < records_.size() || count < available_;
  records_ = records_.first(fitting);
  return true;
}

bool SrvRecords::ReadInstance(const registry::Instance& instance, SrvRecord& record) const {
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
    const bool has_name =
        !record.labels.empty() && record.labels.size() + node_suffix_.size() <= kNameOctetsMax;
    if (has_name) return !record.address.empty();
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
    for (auto record = records_.begin() + 1; record < records_.end(); ++record) {
      for (auto earlier = records_.begin(); earlier < record; ++earlier) {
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

void SrvRecords::Write(AddHostAddresses add_host_addresses) {
  WriteAnswers();
  for (const SrvRecord& record : records_) {
    if (HasGlue(record)) {
      const bool is_node = record.target == SrvTarget::kNode;
      const NameParts target{record.labels, SuffixOf(record),
                             is_node ? node_suffix_offset_ : addr_suffix_offset_,
                             record.target_offset};
      writer_.AddAddress(Section::kAdditional, target, record.address, candidates_.ttl_s);
    } else if (!record.repeats_target) {
      add_host_addresses(record.labels, record.target_offset);
    }
  }
  if (!cut_ && may_have_meta_ && context_.config.node_meta_txt) WriteNodeMeta();
}

void SrvRecords::WriteAnswers() {
  const NameParts owner = writer_.QnameOwner();
  for (SrvRecord& record : records_) {
    const bool added = writer_.AddSrv(owner, candidates_.ttl_s, record.weight, record.port,
                                      {record.labels, SuffixOf(record)});
    record.target_offset = added ? writer_.last_target_offset() : uint16_t{0};
    uint16_t& known = record.target == SrvTarget::kNode ? node_suffix_offset_ : addr_suffix_offset_;
    if (known != 0 || record.target == SrvTarget::kName || record.target_offset == 0) continue;
    const size_t suffix_offset = record.target_offset + record.labels.size();
    if (suffix_offset <= kPointerTargetMax) known = static_cast<uint16_t>(suffix_offset);
  }
}

// Each node's once.
void SrvRecords::WriteNodeMeta() {
  for (auto record = records_.begin(); record != records_.end(); ++record) {
    record->node = candidates_.instances[record->position].node.get();
    const registry::Node& node = *record->node;
    if (node.meta_txt.empty() || node.name_labels.empty()) continue;
    auto first = records_.begin();
    while (first->node != &node) ++first;
    if (first != record) continue;
    const bool is_target = record->target == SrvTarget::kNode;
    const NameParts owner{AsOctets(node.name_labels), node_suffix_, node_suffix_offset_,
                          is_target ? record->target_offset : uint16_t{0}};
    if (owner.WireOctets() > kNameOctetsMax) continue;
    AddNodeMetaRecords(writer_, Section::kAdditional, node, owner, candidates_.ttl_s);
  }
}

bool AddNodeMetaRecords(ReplyWriter& writer, Section section, const registry::Node& node,
                        const NameParts& owner, uint32_t ttl_s) {
  const Octets all = AsOctets(node.meta_txt);
  const ReplyWriter::Mark before = writer.mark();
  for (size_t at = 0; at < all.size();) {
    const size_t octets = LoadU16(&all[at]);
    if (!writer.AddRecord(section, RrType::kTxt, owner, ttl_s, all.subspan(at + 2, octets))) {
      if (section != Section::kAnswer) writer.Rewind(before);
      return false;
    }
    at += 2 + octets;
  }
  return true;
}

}  // namespace pharos::dns
