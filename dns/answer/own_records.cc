#include "dns/answer/own_records.h"

#include <algorithm>
#include <tuple>

#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "dns/forward/special_names.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {
namespace {

std::string NodeKey(const Name& name) { return std::string(AsText(name.Lower().wire())); }

}  // namespace

OwnRecords::OwnRecords(std::span<const Record> records, std::span<const Name> zones,
                       Refuse refuse) {
  absl::flat_hash_map<std::string, std::vector<size_t>> by_owner;
  for (size_t i = 0; i < records.size(); ++i) by_owner[NodeKey(records[i].owner)].push_back(i);
  records_.reserve(records.size());
  // In the order of the configuration, which is then that of the errors.
  for (size_t i = 0; i < records.size(); ++i) {
    const std::string owner = NodeKey(records[i].owner);
    auto indexes = by_owner.extract(owner);
    if (indexes.empty()) continue;
    const Range range = AddName(records, indexes.mapped(), refuse);
    if (owner.starts_with("\1*")) {
      nodes_[owner.substr(2)].wildcard = range;
      parent_sizes_.set(owner.size() - 2);
    } else {
      nodes_[owner].exact = range;
    }
  }
  for (const Name& zone : zones) {
    nodes_[NodeKey(zone)].is_zone = true;
    parent_sizes_.set(zone.size());
  }
  for (size_t i = 0; i < records.size(); ++i) {
    if (records[i].type != RrType::kCname || EndsInTime(*Name::FromWire(records[i].rdata)))
      continue;
    refuse(i, absl::StrFormat("it starts a loop, or a chain of more than %d CNAME records",
                              kChainMax));
  }
}

OwnRecords::Range OwnRecords::AddName(std::span<const Record> records, std::vector<size_t>& indexes,
                                      Refuse refuse) {
  const auto content = [records](size_t i) { return std::tie(records[i].type, records[i].rdata); };
  std::ranges::sort(indexes, {}, content);
  // An RRset has one TTL, the lowest (RFC 2181 section 5.2).
  absl::flat_hash_map<RrType, uint32_t> ttls_s;
  for (const size_t i : indexes) {
    uint32_t& ttl_s = ttls_s.try_emplace(records[i].type, records[i].ttl_s).first->second;
    ttl_s = std::min(ttl_s, records[i].ttl_s);
  }
  const auto is_same = [&content](size_t a, size_t b) { return content(a) == content(b); };
  indexes.erase(std::unique(indexes.begin(), indexes.end(), is_same), indexes.end());

  const Range range{static_cast<uint32_t>(records_.size()), static_cast<uint32_t>(indexes.size())};
  size_t bytes = 0;
  for (const size_t i : indexes) {
    const Record& record = records[i];
    if (record.type == RrType::kCname && indexes.size() > 1) {
      refuse(i, "a name with a CNAME record can have no other record");
    }
    bytes += kPointerOctets + kRecordFixedOctets + record.rdata.size();
    records_.push_back({record.type, ttls_s[record.type], std::string(AsText(record.rdata))});
  }
  if (bytes > kNameBytesMax) {
    refuse(indexes.back(),
           absl::StrFormat("the records of this name have %d bytes; expected at most %d", bytes,
                           kNameBytesMax));
  }
  return range;
}

bool OwnRecords::EndsInTime(Name target) const {
  for (size_t cnames = 1; cnames <= kChainMax; ++cnames) {
    const OwnName next = Find(target.Lower());
    if (next.empty() || next[0].type != RrType::kCname) return true;
    target = *Name::FromWire(AsOctets(next[0].rdata));
  }
  return false;
}

OwnName OwnRecords::Find(const Name& lower) const {
  const std::string_view wire = AsText(lower.wire());
  for (size_t at = 0; at < wire.size(); at += static_cast<size_t>(wire[at]) + 1) {
    const size_t size = wire.size() - at;
    if (at > 0 && !parent_sizes_[size]) continue;
    const auto found = nodes_.find(absl::string_view(wire.data() + at, size));
    if (found == nodes_.end()) continue;
    const Range range = at == 0 ? found->second.exact : found->second.wildcard;
    // `localhost` and its like are more specific than the wildcard of the root.
    if (range.count > 0) return size == 1 && IsSpecialName(lower) ? OwnName() : At(range);
    if (found->second.is_zone) break;
  }
  return {};
}

}  // namespace pharos::dns
