#include "registry/snapshot/catalog_size.h"

#include <algorithm>
#include <array>
#include <set>
#include <string>
#include <string_view>
#include <tuple>

#include "base/filter/filter.h"
#include "base/sockets/ip_address.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

// A pointer in a PersistentList, and what the list's first block takes besides its elements.
constexpr uint64_t kListSlotBytes = 10, kListBytes = 24;
constexpr uint64_t kAddressEntryBytes = 40, kNodeIndexEntryBytes = 24;
// An instance's part of ReadyRecords, with a node name of usual length.
constexpr uint64_t kReadyInstanceBytes = 32;
constexpr uint64_t kSelectionTreeBytes = 96;
// A tag that only one instance of a large service has.
constexpr uint64_t kOwnTagBytes = 700;

// glibc adds 8 bytes, and rounds up to a multiple of 16.
uint64_t HeapBytes(size_t bytes) { return std::max<uint64_t>(32, (bytes + 23) / 16 * 16); }

// What a std::string or a CompactString takes outside of itself.
uint64_t LongTextBytes(std::string_view text) {
  return text.size() > 15 ? HeapBytes(text.size() + 1) : 0;
}

// Of strings that are allocated unless they are empty, as in Rare and in messages.
template <typename... Strings>
uint64_t BoxedTextBytes(const Strings&... texts) {
  const auto bytes = [](std::string_view text) -> uint64_t {
    return text.empty() ? 0 : HeapBytes(sizeof(std::string)) + LongTextBytes(text);
  };
  return (bytes(texts) + ...);
}

// The shards of a PersistentMap have some spare room.
uint64_t MapEntryBytes(std::string_view key, size_t value_bytes = sizeof(void*)) {
  return (sizeof(std::string) + value_bytes + 2) * 9 / 8 + 5 + LongTextBytes(key);
}

// Of a std::vector, without what its elements point to.
template <typename Vector>
uint64_t ArrayBytes(const Vector& items) {
  return items.empty() ? 0 : HeapBytes(items.size() * sizeof(items[0]));
}

uint64_t PairBytes(const StringPairs& pairs) {
  uint64_t bytes = pairs.empty() ? 0 : HeapBytes(sizeof(StringPairs)) + ArrayBytes(pairs);
  for (const auto& [key, value] : pairs) bytes += LongTextBytes(key) + LongTextBytes(value);
  return bytes;
}

uint64_t DetailBytes(const ServiceDetails& details) {
  uint64_t bytes = HeapBytes(sizeof(details)) + ArrayBytes(details.tagged_addresses) +
                   ArrayBytes(details.ports) + LongTextBytes(details.kind) +
                   LongTextBytes(details.socket_path) + LongTextBytes(details.proxy_destination) +
                   LongTextBytes(details.locality.region) + LongTextBytes(details.locality.zone) +
                   LongTextBytes(details.proxy);
  for (const TaggedAddress& tagged : details.tagged_addresses)
    bytes += LongTextBytes(tagged.name) + LongTextBytes(tagged.address);
  for (const NamedPort& port : details.ports) bytes += LongTextBytes(port.name);
  return bytes;
}

// Of a repeated field of a message. `bytes_of` gives what an element points to.
template <typename Item, typename BytesOf>
uint64_t RepeatedBytes(const google::protobuf::RepeatedPtrField<Item>& items, BytesOf bytes_of) {
  uint64_t bytes = items.empty() ? 0 : kListBytes;
  for (const Item& item : items) bytes += kListSlotBytes + HeapBytes(sizeof(Item)) + bytes_of(item);
  return bytes;
}

uint64_t RepeatedBytes(const google::protobuf::RepeatedPtrField<std::string>& texts) {
  return RepeatedBytes(texts, LongTextBytes);
}

uint64_t MapFieldBytes(const google::protobuf::Map<std::string, std::string>& pairs) {
  constexpr uint64_t kTableBytes = 80, kPairBytes = 96;
  uint64_t bytes = pairs.empty() ? 0 : kTableBytes;
  for (const auto& pair : pairs)
    bytes += kPairBytes + LongTextBytes(pair.first) + LongTextBytes(pair.second);
  return bytes;
}

uint64_t GrantBytes(const acl::v1::Grants& grants) {
  return HeapBytes(sizeof(grants)) + RepeatedBytes(grants.policies()) +
         RepeatedBytes(grants.roles()) +
         RepeatedBytes(grants.service_identities(),
                       [](const acl::v1::ServiceIdentity& each) {
                         return BoxedTextBytes(each.service()) + RepeatedBytes(each.datacenters());
                       }) +
         RepeatedBytes(grants.node_identities(),
                       [](const acl::v1::NodeIdentity& each) {
                         return BoxedTextBytes(each.node(), each.datacenter());
                       }) +
         RepeatedBytes(grants.templated_policies(), [](const acl::v1::TemplatedPolicy& each) {
           return BoxedTextBytes(each.template_(), each.name()) + RepeatedBytes(each.datacenters());
         });
}

uint64_t GatewayBytes(const catalog::v1::IngressGateway& gateway) {
  using Gateway = catalog::v1::IngressGateway;
  const auto of_service = [](const Gateway::Service& service) {
    return BoxedTextBytes(service.name()) + RepeatedBytes(service.hosts());
  };
  return HeapBytes(sizeof(gateway)) + MapFieldBytes(gateway.meta()) +
         RepeatedBytes(gateway.listeners(), [&](const Gateway::Listener& listener) {
           return BoxedTextBytes(listener.protocol()) +
                  RepeatedBytes(listener.services(), of_service);
         });
}

// What a node of a filter points to.
uint64_t FilterBytes(const FilterNode& node) {
  uint64_t bytes = ArrayBytes(node.children) + ArrayBytes(node.match.path) +
                   LongTextBytes(node.match.text) +
                   (node.match.regex == nullptr ? 0 : RegexBytes(*node.match.regex));
  for (const FilterStep& step : node.match.path) bytes += step.key ? LongTextBytes(*step.key) : 0;
  for (const FilterNode& child : node.children) bytes += FilterBytes(child);
  return bytes;
}

// With its copy in the definition.
uint64_t DestinationBytes(const Destination& to) {
  return HeapBytes(sizeof(catalog::v1::ServiceTarget)) + LongTextBytes(to.service) +
         LongTextBytes(to.subset) + LongTextBytes(to.datacenter) +
         BoxedTextBytes(to.service, to.subset, to.datacenter);
}

uint64_t ResolverBytes(const ConfigEntry& entry) {
  using Resolver = catalog::v1::ServiceResolver;
  constexpr uint64_t kMapTableBytes = 80, kTreeNodeBytes = 32;
  const Resolver& given = entry.definition.resolver();
  uint64_t bytes = HeapBytes(sizeof(given)) + MapFieldBytes(given.meta()) +
                   BoxedTextBytes(given.default_subset(), given.connect_timeout()) +
                   LongTextBytes(entry.default_subset) + ArrayBytes(entry.subsets) +
                   (entry.redirect ? DestinationBytes(*entry.redirect) : 0) +
                   (entry.subsets.empty() ? 0 : kMapTableBytes) +
                   (entry.failover.empty() ? 0 : kMapTableBytes);
  for (const Subset& subset : entry.subsets) {
    bytes += HeapBytes(sizeof(std::string) + sizeof(Resolver::Subset) + 8) +
             2 * LongTextBytes(subset.name) +
             BoxedTextBytes(given.subsets().at(subset.name).filter());
    if (subset.filter != nullptr)
      bytes += HeapBytes(sizeof(FilterNode) + 16) + FilterBytes(subset.filter->root());
  }
  for (const auto& each : entry.failover) {
    bytes += HeapBytes(sizeof(std::string) + sizeof(Resolver::Failover) + 8) +
             HeapBytes(kTreeNodeBytes + sizeof(each)) + 2 * LongTextBytes(each.first) +
             ArrayBytes(each.second);
    for (const Destination& to : each.second) bytes += DestinationBytes(to);
  }
  return bytes;
}

uint64_t SplitterBytes(const ConfigEntry& entry) {
  const catalog::v1::ServiceSplitter& given = entry.definition.splitter();
  uint64_t bytes = HeapBytes(sizeof(given)) + MapFieldBytes(given.meta()) +
                   ArrayBytes(entry.splits) + kListBytes;
  for (const ConfigEntry::Split& split : entry.splits) bytes += DestinationBytes(split.to);
  return bytes;
}

// What a node's lists take, and the copies of its host name in its instances.
uint64_t NodeListBytes(const NodeEntry& entry) {
  if (!entry.node) return 0;
  return (entry.services.empty() ? 0 : kListBytes) + (entry.checks.empty() ? 0 : 2 * kListBytes) +
         entry.services.size() * BoxedTextBytes(entry.node->dns.name_wire.get());
}

template <typename Element>
uint64_t ListBytes(const PersistentList<Element>& list) {
  return list.empty() ? 0 : kListBytes + list.size() * sizeof(Element) * 9 / 8;
}

uint64_t SelectionBytes(const Selection& selection, const Selection& everyone) {
  const size_t size = selection.size();
  if (size == 0) return 0;
  if (const SelectionTree* const tree = selection.tree()) {
    const bool shares = &selection != &everyone && size == everyone.size();
    return kSelectionTreeBytes + (shares ? 0 : ListBytes(tree->entries)) + ListBytes(tree->members);
  }
  const bool is_pooled = !selection.weighted() && !selection.merged() &&
                         selection.passing_count() == size &&
                         selection.positions().back() == size - 1;
  return is_pooled ? 0 : HeapBytes(kListBytes + size * (selection.weighted() ? 12 : 4));
}

std::array<const Selection*, 6> SelectionsOf(const RecordSet& set) {
  return {&set.everyone, &set.a, &set.aaaa, &set.any, &set.srv, &set.names};
}

uint64_t RecordSetBytes(const RecordSet& set) {
  uint64_t bytes = SelectionBytes(set.everyone, set.everyone);
  for (const Selection* const selection : SelectionsOf(set)) {
    const bool is_counted = selection->SharesWith(set.everyone) ||
                            (selection == &set.any && selection->SharesWith(set.a));
    if (!is_counted) bytes += SelectionBytes(*selection, set.everyone);
  }
  return bytes;
}

// The tags of all instances have no records of their own. The first instance has them too.
size_t CountCommonTags(const ServiceEntry& entry) {
  std::set<const RecordSet*> common;
  for (const std::string& tag : entry.instances[0]->service->tags) {
    const RecordSet* const records = entry.FindTag(LowerCase(tag));
    if (records != nullptr && records->everyone.SharesWith(entry.all.everyone))
      common.insert(records);
  }
  return common.size();
}

// In a NameList.
uint64_t ListedNameBytes(std::string_view name) {
  return sizeof(CompactString) + 2 + LongTextBytes(name);
}

// Without its lists by tag. ServiceDifference counts the records of common tags, so they are
// subtracted here, in modular arithmetic.
uint64_t ServiceEntryBytes(const ServiceEntry& entry) {
  if (entry.instances.empty()) return 0;
  const uint64_t records = RecordSetBytes(entry.all);
  // Any failed check can add the service to the counters of irregular ones.
  const uint64_t reserved = entry.IsRegular() ? MapEntryBytes(entry.name) : 0;
  return HeapBytes(sizeof(entry)) + LongTextBytes(entry.name) + 2 * ListedNameBytes(entry.name) +
         reserved + MapEntryBytes(entry.name, sizeof(ServiceSlot)) + ListBytes(entry.instances) +
         ListBytes(entry.steps) + (entry.by_tag.empty() ? 0 : kListBytes) +
         (entry.ready ? kListBytes + kReadyInstanceBytes * entry.instances.size() : 0) +
         (records == 0 ? 0 : records - records * CountCommonTags(entry));
}

// `bytes_of` gives what an element points to.
template <typename Element, typename KeyOf, typename Same, typename BytesOf>
uint64_t ListDifference(const PersistentList<Element>& before, const PersistentList<Element>& after,
                        KeyOf key_of, Same same, BytesOf bytes_of) {
  uint64_t difference = (after.size() - before.size()) * (sizeof(Element) + 4);
  PersistentList<Element>::Diff(
      before, after,
      [&](const Element& a, const Element& b) {
        return static_cast<int>(key_of(b) < key_of(a)) - static_cast<int>(key_of(a) < key_of(b));
      },
      [&](const Element* was, const Element* is) {
        difference += (is == nullptr ? 0 : bytes_of(*is)) - (was == nullptr ? 0 : bytes_of(*was));
      },
      [&](const Element& a, const Element& b) { return key_of(a) == key_of(b) && same(a, b); });
  return difference;
}

uint64_t ServiceDifference(const ServiceEntry& before, const ServiceEntry& after) {
  const auto always = [](const auto&, const auto&) { return true; };
  return ServiceEntryBytes(after) - ServiceEntryBytes(before) +
         ListDifference(
             before.by_tag, after.by_tag, [](const TagRecords& each) { return std::tie(each.tag); },
             [](const TagRecords& a, const TagRecords& b) {
               return std::ranges::equal(
                   SelectionsOf(a.records), SelectionsOf(b.records),
                   [](const Selection* x, const Selection* y) { return x->SharesWith(*y); });
             },
             [](const TagRecords& each) {
               return LongTextBytes(each.tag) + RecordSetBytes(each.records);
             }) +
         ListDifference(
             before.spellings, after.spellings,
             [](const Spelling& each) { return std::tie(each.name, each.tag); }, always,
             [](const Spelling& each) {
               return LongTextBytes(each.name) + (each.tag ? LongTextBytes(*each.tag) : 0);
             }) +
         ListDifference(
             before.reversed_tags, after.reversed_tags,
             [](const std::string& each) { return std::tie(each); }, always, LongTextBytes);
}

}  // namespace

uint64_t RecordBytes(const Node& node) {
  const Locality& locality = node.locality;
  return HeapBytes(sizeof(Node)) + HeapBytes(sizeof(NodeEntry)) + MapEntryBytes(node.name) +
         ListedNameBytes(node.name) +
         kNodeIndexEntryBytes * (node.meta.size() + (node.id.empty() ? 0 : 1)) +
         kAddressEntryBytes + LongTextBytes(node.name) + LongTextBytes(node.id) +
         LongTextBytes(node.datacenter) + LongTextBytes(node.address) +
         LongTextBytes(node.meta_txt) + LongTextBytes(node.name_labels) + PairBytes(node.meta) +
         PairBytes(node.tagged_addresses) + BoxedTextBytes(node.dns.name_wire.get()) +
         (locality.empty() ? 0
                           : HeapBytes(sizeof(locality)) + LongTextBytes(locality.region) +
                                 LongTextBytes(locality.zone));
}

uint64_t AddressBytes(const Service& service) {
  if (service.address.empty()) return 0;
  return LongTextBytes(service.address) + (IpAddress::Parse(service.address)
                                               ? kAddressEntryBytes
                                               : BoxedTextBytes(service.address.view()));
}

uint64_t RecordBytes(const Service& service) {
  uint64_t bytes = HeapBytes(sizeof(Service)) + HeapBytes(sizeof(Instance)) + kListSlotBytes +
                   LongTextBytes(service.id) + LongTextBytes(service.name) + AddressBytes(service) +
                   PairBytes(service.meta) +
                   (service.details.empty() ? 0 : DetailBytes(service.details));
  if (!service.tags.empty())
    bytes += HeapBytes(sizeof(std::vector<std::string>)) + ArrayBytes(*service.tags);
  for (const std::string& tag : service.tags) bytes += LongTextBytes(tag);
  return bytes;
}

uint64_t SharedBytesMax(const Service& service) {
  uint64_t bytes = HeapBytes(sizeof(ServiceEntry)) + 3 * MapEntryBytes(service.name) +
                   2 * ListedNameBytes(service.name) + 3 * kListBytes + kReadyInstanceBytes;
  for (const std::string& tag : service.tags) bytes += kOwnTagBytes + 4 * LongTextBytes(tag);
  return bytes;
}

uint64_t RecordBytes(const HealthCheck& check) {
  return HeapBytes(sizeof(check)) + 2 * kListSlotBytes + LongTextBytes(check.id) +
         LongTextBytes(check.name) + LongTextBytes(check.type) +
         BoxedTextBytes(*check.notes, *check.output, *check.service_id, *check.service_name,
                        *check.interval, *check.timeout, *check.definition);
}

uint64_t RecordBytes(const PreparedQuery& query) {
  const catalog::v1::PreparedQuery& given = query.definition;
  const catalog::v1::PreparedQuery::Selection& selection = given.service();
  uint64_t bytes =
      HeapBytes(sizeof(query)) + MapEntryBytes(given.id()) + MapEntryBytes(given.name()) +
      BoxedTextBytes(given.id(), given.name(), given.session(), given.token(), given.dns_ttl(),
                     given.token_digest(), selection.service(), selection.near()) +
      HeapBytes(sizeof(selection)) + HeapBytes(sizeof(selection.failover())) +
      RepeatedBytes(selection.failover().datacenters()) +
      RepeatedBytes(selection.ignore_check_ids()) + RepeatedBytes(selection.tags()) +
      MapFieldBytes(selection.node_meta()) + MapFieldBytes(selection.service_meta());
  if (!query.is_template()) return bytes;
  return bytes + MapEntryBytes(given.name()) + HeapBytes(sizeof(given.template_())) +
         BoxedTextBytes(given.template_().type(), given.template_().regexp()) + query.regexp_bytes;
}

uint32_t RegexBytes(const re2::RE2& regex) {
  constexpr uint32_t kFixedBytes = 1024, kBytesPerCharacter = 32, kBytesPerInstruction = 11;
  return kFixedBytes + kBytesPerCharacter * static_cast<uint32_t>(regex.pattern().size()) +
         kBytesPerInstruction * static_cast<uint32_t>(regex.ProgramSize());
}

uint64_t RecordBytes(const ConfigEntry& entry) {
  const std::string& name = entry.name();
  uint64_t bytes =
      HeapBytes(sizeof(entry)) + MapEntryBytes(name, sizeof(NamedEntries)) + BoxedTextBytes(name);
  // Its places in the table's indexes.
  for (const std::string& service : ReferredServices(entry.definition)) {
    bytes +=
        MapEntryBytes(service) + HeapBytes(kListBytes + sizeof(std::string)) + LongTextBytes(name);
  }
  if (entry.kind == EntryKind::kGateway) return bytes + GatewayBytes(entry.definition.gateway());
  return bytes + MapEntryBytes(name, sizeof(ServiceSlot)) +
         (entry.kind == EntryKind::kResolver ? ResolverBytes(entry) : SplitterBytes(entry));
}

uint64_t RecordBytes(const acl::v1::Policy& policy) {
  return HeapBytes(sizeof(acl::PolicyRecord)) + MapEntryBytes(policy.id()) +
         MapEntryBytes(policy.name()) +
         BoxedTextBytes(policy.id(), policy.name(), policy.description(), policy.text()) +
         RepeatedBytes(policy.datacenters()) +
         RepeatedBytes(policy.rules(), [](const acl::v1::Rule& rule) {
           return BoxedTextBytes(rule.resource(), rule.name(), rule.level());
         });
}

uint64_t RecordBytes(const acl::v1::Role& role) {
  return HeapBytes(sizeof(acl::RoleRecord)) + MapEntryBytes(role.id()) +
         MapEntryBytes(role.name()) + BoxedTextBytes(role.id(), role.name(), role.description()) +
         GrantBytes(role.grants());
}

uint64_t RecordBytes(const acl::v1::Token& token) {
  return HeapBytes(sizeof(acl::TokenRecord)) + MapEntryBytes(token.accessor_id()) +
         MapEntryBytes(token.secret_digest()) +
         BoxedTextBytes(token.accessor_id(), token.secret(), token.secret_digest(),
                        token.description(), token.auth_method()) +
         GrantBytes(token.grants());
}

uint64_t RecordBytes(const acl::v1::AuthMethod& method) {
  return HeapBytes(sizeof(acl::AuthMethodRecord)) + MapEntryBytes(method.name()) +
         BoxedTextBytes(method.name(), method.type(), method.display_name(), method.description(),
                        method.token_locality(), method.config());
}

uint64_t RecordBytes(const acl::v1::BindingRule& rule) {
  return HeapBytes(sizeof(acl::BindingRuleRecord)) + MapEntryBytes(rule.id()) +
         BoxedTextBytes(rule.id(), rule.description(), rule.auth_method(), rule.selector(),
                        rule.bind_type(), rule.bind_name(), rule.bind_var_name());
}

uint64_t CatalogSize::Update(const Snapshot& catalog) {
  const auto count = [this](const auto* was, const auto* is) {
    if (is != nullptr) bytes_ += RecordBytes(*is);
    if (was != nullptr) bytes_ -= RecordBytes(*was);
  };
  const NodeEntry no_node;
  catalog.ForEachChangedNode(
      catalog_, [&](const std::string&, const NodeEntry* before, const NodeEntry* after) {
        const NodeEntry& was = before == nullptr ? no_node : *before;
        const NodeEntry& is = after == nullptr ? no_node : *after;
        if (was.node != is.node) count(was.node.get(), is.node.get());
        bytes_ += NodeListBytes(is) - NodeListBytes(was);
        ForEachChanged(was.services, is.services, count);
        ForEachChanged(was.checks, is.checks, count);
      });
  const ServiceEntry no_service;
  const auto count_service = [&](const std::string&, const ServiceEntry* was,
                                 const ServiceEntry* is) {
    bytes_ +=
        ServiceDifference(was == nullptr ? no_service : *was, is == nullptr ? no_service : *is);
  };
  catalog.ForEachChangedService(catalog_, count_service);
  catalog.ForEachChangedConnect(catalog_, count_service);
  catalog.ForEachChangedCounter(catalog_, [this](const std::string& key, bool exists) {
    bytes_ = exists ? bytes_ + MapEntryBytes(key) : bytes_ - MapEntryBytes(key);
  });
  catalog.ForEachChangedQuery(
      catalog_, [&](const std::string&, const auto* was, const auto* is) { count(was, is); });
  catalog.acl().ForEachChanged(catalog_.acl(), [&](const std::string&, const auto* was,
                                                   const auto* is) {
    count(was == nullptr ? nullptr : &was->definition, is == nullptr ? nullptr : &is->definition);
  });
  catalog.entries().ForEachChanged(catalog_.entries(), [&](const std::string&, const auto* was,
                                                           const auto* is) { count(was, is); });
  catalog_ = catalog;
  return bytes_;
}

}  // namespace pharos::registry
