#include "dns/answer/names/own_records.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_format.h"
#include "dns/forward/special_names.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {

OwnRecords::OwnRecords(std::span<const Record> records, std::span<const Name> zones,
                       Refuse refuse) {
  absl::flat_hash_map<Name, std::vector<size_t>> by_owner;
  for (size_t i = 0; i < records.size(); ++i) by_owner[records[i].owner].push_back(i);
  // In the order of the configuration, which is then that of the errors.
  for (const Record& record : records) {
    auto indexes = by_owner.extract(record.owner);
    if (indexes.empty()) continue;
    Records collected = Collect(records, indexes.mapped(), refuse);
    if (AsText(record.owner.wire()).starts_with("\1*")) {
      const Name parent = record.owner.Parent();
      NodeOf(parent).wildcard = std::move(collected);
      parent_sizes_.set(parent.size());
    } else {
      NodeOf(record.owner).exact = std::move(collected);
    }
  }
  for (const Name& zone : zones) {
    NodeOf(zone).is_zone = true;
    parent_sizes_.set(zone.size());
  }
  for (size_t i = 0; i < records.size(); ++i) {
    if (records[i].type != RrType::kCname || EndsInTime(*Name::FromWire(records[i].rdata)))
      continue;
    refuse(i, absl::StrFormat("it starts a loop, or a chain of more than %d CNAME records",
                              kChainMax));
  }
}

OwnRecords::Records OwnRecords::Collect(std::span<const Record> records,
                                        std::vector<size_t>& indexes, Refuse refuse) {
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

  Records collected;
  size_t bytes = 0;
  for (const size_t i : indexes) {
    const Record& record = records[i];
    if (record.type == RrType::kCname && indexes.size() > 1) {
      refuse(i, "a name with a CNAME record can have no other record");
    }
    bytes += kPointerOctets + kRecordFixedOctets + record.rdata.size();
    collected.push_back({record.type, ttls_s[record.type], std::string(AsText(record.rdata))});
  }
  if (bytes > kNameBytesMax) {
    refuse(indexes.back(),
           absl::StrFormat("the records of this name have %d bytes; expected at most %d", bytes,
                           kNameBytesMax));
  }
  return collected;
}

OwnRecords::Node& OwnRecords::NodeOf(const Name& name) {
  const Name lower = name.Lower();
  const std::string_view wire = AsText(lower.wire());
  return nodes_[Key(wire.begin(), wire.end())];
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
    const auto found = nodes_.find(wire.substr(at));
    if (found == nodes_.end()) continue;
    const OwnName records = at == 0 ? found->second.exact : found->second.wildcard;
    // `localhost` and its like are more specific than the wildcard of the root.
    if (!records.empty()) return size == 1 && IsSpecialName(lower) ? OwnName() : records;
    if (found->second.is_zone) break;
  }
  return {};
}

}  // namespace pharos::dns
