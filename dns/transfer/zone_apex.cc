// The part of ZoneContent that does not depend on services: name servers, delegations to other
// datacenters, and aliases for other spellings of names.

#include <algorithm>
#include <utility>

#include "dns/transfer/zone_content.h"
#include "registry/records/records.h"

namespace pharos::dns {
namespace {

constexpr std::string_view kUnlistedAddress = "this zone lists only addresses that SRV records use";

void AddName(const std::string& text, ZoneRecords records, ZonePart& part) {
  std::string labels = registry::WireLabels(text);
  if (labels.empty() || records.empty()) return;
  part.names.push_back(
      {std::move(labels), std::make_shared<const ZoneRecords>(std::move(records))});
}

}  // namespace

ZoneRecords ZoneContent::Referral(uint32_t ttl_s) const {
  return {{RrType::kNs, ttl_s, std::string(AsText(config_.zones.front().mname.wire()))}};
}

ZoneRecords ZoneContent::MakeNameServers() {
  ZoneRecords records;
  for (const Name& name : options_.name_servers) {
    records.push_back({RrType::kNs, options_.name_server_ttl_s, std::string(AsText(name.wire()))});
  }
  std::ranges::sort(records);
  records.erase(std::unique(records.begin(), records.end()), records.end());
  // These name the servers' nodes.
  if (records.empty() && options_.nodes && !options_.has_filter()) {
    records = *Ask(*snapshot_, {}, {RrType::kNs}, {});
  }
  // A zone without name servers is none to many secondaries.
  return records.empty() ? Referral(options_.ttls.Clamp(config_.node_ttl_s)) : records;
}

// A datacenter named like a part of this zone, such as `node`, would hide that part.
bool ZoneContent::CanDelegate(const std::string& datacenter) const {
  return datacenter != "ns" && datacenter != "dc" && !datacenter.starts_with('_') &&
         Means(registry::WireLabels("a.service." + datacenter), {NameForm::kService, "a", {}},
               datacenter);
}

ZonePart ZoneContent::MakeApex(const registry::Snapshot& whole) {
  ZonePart part;
  part.names.push_back({{}, std::make_shared<const ZoneRecords>(MakeNameServers())});
  const uint32_t ttl_s = options_.ttls.max_s;
  const auto add_alias = [&](const std::string& from, const std::string& to) {
    AddName(from, {{kTypeDname, ttl_s, WireName(registry::WireLabels(to))}}, part);  // RFC 6672
  };
  const std::string& own = config_.datacenter;
  if (own != "dc") add_alias(own + ".dc", own);
  bool refers = !referring_queries_.empty();
  if (options_.is_whole_zone) {
    if (CanDelegate(own)) {
      add_alias("addr", "addr." + own);
      // An agent answers for any address that a name spells, so none of them is NXDOMAIN.
      AddName("*.addr." + own, {{RrType::kTxt, ttl_s, WireLabel(kUnlistedAddress)}}, part);
    }
    std::set<std::string> others = datacenters_;
    if (config_.any_datacenter && own != "any") others.insert("any");
    for (const std::string& other : others) {
      if (!CanDelegate(other)) continue;
      AddName(other, Referral(ttl_s), part);
      if (own != "dc") add_alias(other + ".dc", other);
      refers = true;
    }
  }
  // The servers' addresses are published only if something leads to them.
  const Name& servers = config_.zones.front().mname;
  const bool is_needed = options_.is_whole_zone
                             ? refers || options_.name_servers.empty() ||
                                   std::ranges::count(options_.name_servers, servers) > 0
                             : !options_.has_filter();
  if (is_needed) AddName("ns", *Ask(whole, WireLabel("ns"), {RrType::kA, RrType::kAaaa}, {}), part);
  return part;
}

}  // namespace pharos::dns
