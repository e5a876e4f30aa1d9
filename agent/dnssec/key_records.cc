#include "agent/dnssec/key_records.h"

#include <algorithm>
#include <set>

#include "agent/dnssec/lineage.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::agent {
namespace {

constexpr int kDelayingNodesListed = 20;
constexpr size_t kSignedZonesListed = 20;
constexpr int kLineagesListed = 16;

// Of each origin, the newest version is enough to judge all.
void AddLineage(const dnssec::v1::Lineage& lineage, dnssec::v1::Datacenter& datacenter) {
  if (lineage.key_signing_keys().empty()) return;
  for (dnssec::v1::Lineage& known : *datacenter.mutable_lineages()) {
    if (known.origin() != lineage.origin()) continue;
    if (known.version() < lineage.version()) known = lineage;
    return;
  }
  if (datacenter.lineages_size() < kLineagesListed) *datacenter.add_lineages() = lineage;
}

void AddOwnSigners(const kv::Store& store, const registry::Snapshot& catalog, absl::Time now,
                   KeyOverview& overview) {
  dnssec::v1::Datacenter& own = overview.datacenters.front();
  std::set<std::string> zones;
  for (const kv::EntryRef& entry : store.internal.In(store.internal.WithPrefix(kSignerEntries))) {
    const auto signer = ParseRecord<dnssec::v1::Signer>(entry.get());
    if (overview.has_keys() && absl::FromUnixSeconds(signer.expires_unix_s()) < now) {
      overview.expired.emplace_back(entry->key(), entry->modify_index());
      continue;
    }
    // A rebuilt cluster may hear from a signer before its node is registered.
    if (signer.generation() != own.generation()) AddLineage(signer.lineage(), own);
    if (catalog.FindNode(signer.node()) == nullptr) continue;
    own.set_signers(own.signers() + 1);
    own.set_longest_ttl_s(std::max(own.longest_ttl_s(), signer.longest_ttl_s()));
    if (zones.size() < kSignedZonesListed)
      zones.insert(signer.zones().begin(), signer.zones().end());
    if (signer.generation() == own.generation()) continue;
    own.set_behind(own.behind() + 1);
    if (own.behind_nodes_size() < kDelayingNodesListed) own.add_behind_nodes(signer.node());
  }
  own.mutable_zones()->Add(zones.begin(), zones.end());
}

}  // namespace

bool KeyOverview::has_signers() const {
  return std::ranges::any_of(datacenters, [](const auto& each) { return each.signers() > 0; });
}

Distribution KeyOverview::distribution() const {
  Distribution all = {.is_complete = true};
  for (const dnssec::v1::Datacenter& each : datacenters) {
    all.is_complete = all.is_complete && !Delays(each);
    all.longest_ttl_s = std::max(all.longest_ttl_s, each.longest_ttl_s());
  }
  return all;
}

std::vector<dnssec::v1::Lineage> KeyOverview::Disputes() const {
  const dnssec::v1::Lineage offered = LineageOf(keys);
  std::vector<dnssec::v1::Lineage> disputes;
  for (const dnssec::v1::Datacenter& each : datacenters) {
    for (const dnssec::v1::Lineage& held : each.lineages()) {
      if (JudgeKeys(held, offered, keys.replaces()) != Replacement::kAccepted) {
        disputes.push_back(held);
      }
    }
  }
  return disputes;
}

KeyOverview ReadKeyOverview(const kv::Store& store, const registry::Snapshot& catalog,
                            const std::string& datacenter,
                            const std::function<bool(const std::string&)>& has_left,
                            absl::Time now) {
  KeyOverview overview;
  const kv::Entry* const keys = store.internal.Find(kDnssecKeysEntry);
  overview.keys = ParseRecord<dnssec::v1::Keys>(keys);
  overview.keys_index = keys == nullptr ? 0 : keys->modify_index();
  dnssec::v1::Datacenter& own = overview.datacenters.emplace_back();
  own.set_name(datacenter);
  own.set_generation(overview.keys.generation());
  if (store.internal.size() == 0) return overview;
  AddLineage(LineageOf(overview.keys), own);
  AddOwnSigners(store, catalog, now, overview);
  catalog.ForEachQuery([&own](const registry::PreparedQuery& query) {
    own.set_longest_ttl_s(std::max(own.longest_ttl_s(), query.dns_ttl_s.value_or(0)));
  });
  for (const kv::EntryRef& entry :
       store.internal.In(store.internal.WithPrefix(kDatacenterEntries))) {
    auto other = ParseRecord<dnssec::v1::Datacenter>(entry.get());
    if (other.name() == datacenter || has_left(other.name())) continue;
    overview.datacenters.push_back(std::move(other));
  }
  return overview;
}

}  // namespace pharos::agent
