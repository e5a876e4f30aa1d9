// The catalog as readers see it: one immutable value at one index. Any thread may read it while it
// holds the ReadGuard or Pin it was reached by (base/threads/published.h); nothing in it ever
// changes.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/containers/persistent_map.h"
#include "base/sockets/ip_address.h"
#include "proto/catalog.pb.h"
#include "registry/acl/acl_state.h"
#include "registry/records/identity.h"
#include "registry/records/node_entry.h"
#include "registry/records/service_entry.h"
#include "registry/records/types.h"
#include "registry/snapshot/address_index.h"
#include "registry/snapshot/entry_table.h"
#include "registry/snapshot/name_list.h"
#include "registry/snapshot/node_index.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::registry {

// A service with the index of its last change: of an instance, of its checks, or of its node. A
// name that is steered has a slot even without instances, so that one lookup tells both.
struct ServiceSlot {
  FewAddresses few;  // Empty if it is steered.
  bool is_steered = false;
  Ref<const ServiceEntry> entry;  // Null: it has no instances.
  uint64_t modify_index = 0;
};

class Snapshot {
  using ServiceMap = PersistentMap<std::string, ServiceSlot>;

 public:
  // The catalog index of the last command this holds.
  uint64_t index() const { return index_; }
  // Identifies a published snapshot. The index does not: local changes and restores reuse it.
  uint64_t identity() const { return identity_.value(); }
  // In snapshots of one epoch, equal indexes mean equal data. Restores and local changes begin a
  // new one.
  uint64_t epoch() const { return epoch_; }
  // When the newest change in it was proposed, Unix seconds; 0 while the catalog is empty.
  int64_t changed_unix_s() const { return changed_unix_s_; }
  // The datacenter whose catalog this is.
  const std::string& datacenter() const { return datacenter_; }

  // Names are given in lower case (ASCII); null when there is none. What is returned lives as long
  // as the snapshot.
  const NodeEntry* FindNode(std::string_view lower_name) const;
  const ServiceEntry* FindService(std::string_view lower_name) const;
  const ServiceSlot* FindSlot(std::string_view lower_name) const {
    return services_.Find(lower_name);
  }
  // The same for many names at once: each stage asks the processor for what the next one reads, so
  // that the waits for memory overlap. In this order, each for all names.
  using ServiceCursor = ServiceMap::Cursor;
  ServiceCursor StartService(std::string_view lower_name) const {
    return services_.Start(HashKey(lower_name));
  }
  static void PrefetchServiceShard(ServiceCursor& cursor) { ServiceMap::PrefetchShard(cursor); }
  static void PrefetchServiceSlot(ServiceCursor& cursor) { ServiceMap::PrefetchEntry(cursor); }
  static const ServiceSlot* FindSlot(std::string_view lower_name, const ServiceCursor& cursor) {
    return ServiceMap::Find(lower_name, cursor);
  }
  // The nodes whose plain address it is, and the instances whose service address.
  AddressHolders FindAddress(const IpAddress& address) const { return addresses_.Find(address); }
  const NodeIndex& node_index() const { return node_index_; }
  // As they were registered. ACLs tell the case of letters apart.
  const NameList& node_names() const { return node_names_; }
  const NameList& service_spellings() const { return service_spellings_; }
  // In lower case, of the services that have instances.
  const NameList& service_names() const { return service_names_; }
  // The proxies that stand for a service in a mesh, and its native instances.
  const ServiceEntry* FindConnect(std::string_view lower_name) const;
  const EntryTable& entries() const { return entries_; }
  // Tokens, policies and roles.
  const acl::State& acl() const { return acl_; }
  const PreparedQuery* FindQueryById(std::string_view lower_id) const;
  // By its exact name, be it a template or not.
  const PreparedQuery* FindQueryByName(std::string_view lower_name) const;
  // The template whose name is the longest that the given one begins with.
  const PreparedQuery* FindQueryTemplate(std::string_view lower_name) const;
  bool has_query_templates() const { return !query_templates_.empty(); }
  // The index of the last change of a service; of one that is not there, when any was last removed.
  uint64_t ServiceIndex(std::string_view lower_name) const;
  // The same of what FindConnect finds.
  uint64_t ConnectIndex(std::string_view lower_name) const;

  // The index of the last change of any record of a kind. An instance consists of the first three.
  uint64_t nodes_index() const { return nodes_index_; }
  uint64_t services_index() const { return services_index_; }
  uint64_t checks_index() const { return checks_index_; }
  uint64_t instances_index() const {
    return std::max({nodes_index_, services_index_, checks_index_});
  }
  uint64_t queries_index() const { return queries_index_; }
  uint64_t entries_index() const { return entries_index_; }
  // When the last instance of some service was removed.
  uint64_t extinction_index() const { return extinction_index_; }
  // All there are, in no order that means anything: visit(const NodeEntry&), visit(const
  // ServiceEntry&).
  template <typename Visit>
  void ForEachNode(Visit visit) const {
    nodes_.ForEach([&](const std::string&, const Ref<const NodeEntry>& entry) { visit(*entry); });
  }
  template <typename Visit>
  void ForEachService(Visit visit) const {
    services_.ForEach([&](const std::string&, const ServiceSlot& slot) {
      if (slot.entry) visit(*slot.entry);
    });
  }
  // The index of every service, and of every service in the mesh: visit(name, index).
  template <typename Visit>
  void ForEachServiceIndex(Visit visit) const {
    services_.ForEach([&](const std::string& name, const ServiceSlot& slot) {
      if (slot.entry) visit(name, slot.modify_index);
    });
  }
  template <typename Visit>
  void ForEachConnectIndex(Visit visit) const {
    connect_.ForEach(
        [&](const std::string& name, const ServiceSlot& slot) { visit(name, slot.modify_index); });
  }
  template <typename Visit>
  void ForEachQuery(Visit visit) const {
    queries_.ForEach(
        [&](const std::string&, const Ref<const PreparedQuery>& query) { visit(*query); });
  }
  // The nodes that have a check that is not passing.
  template <typename Visit>
  void ForEachFailingNode(Visit visit) const {
    failing_nodes_.ForEach([&](const std::string& name, uint32_t) { visit(*FindNode(name)); });
  }
  // The services that are not ServiceEntry::IsRegular.
  template <typename Visit>
  void ForEachIrregularService(Visit visit) const {
    irregular_services_.ForEach(
        [&](const std::string& name, uint32_t) { visit(*FindService(name)); });
  }
  // Each calls visit(lower_name, entry_before, entry_now) for the entries that differ from those in
  // another snapshot. A null pointer means that there is none. The cost depends on the differences.
  template <typename Visit>
  void ForEachChangedNode(const Snapshot& before, Visit visit) const {
    nodes_.Diff(
        before.nodes_, [](const Ref<const NodeEntry>& entry) { return entry.get(); }, visit);
  }
  template <typename Visit>
  void ForEachChangedService(const Snapshot& before, Visit visit) const {
    services_.Diff(
        before.services_, EntryIn,
        [&visit](const std::string& name, const ServiceEntry* was, const ServiceEntry* is) {
          if (was != is) visit(name, was, is);
        });
  }
  template <typename Visit>
  void ForEachChangedConnect(const Snapshot& before, Visit visit) const {
    connect_.Diff(before.connect_, EntryIn, visit);
  }
  template <typename Visit>
  void ForEachChangedQuery(const Snapshot& before, Visit visit) const {
    queries_.Diff(
        before.queries_, [](const Ref<const PreparedQuery>& query) { return query.get(); }, visit);
  }
  // Calls visit(key, exists_now) for each key that has come or gone in the tables that count tags,
  // networks, name suffixes, failing checks and irregular services.
  template <typename Visit>
  void ForEachChangedCounter(const Snapshot& before, Visit visit) const {
    for (const auto table :
         {&Snapshot::tags_, &Snapshot::networks_, &Snapshot::node_suffixes_,
          &Snapshot::query_suffixes_, &Snapshot::failing_nodes_, &Snapshot::irregular_services_}) {
      (this->*table)
          .Diff(
              before.*table, [this](uint32_t) { return this; },
              [&](const std::string& key, const void*, const void* is) {
                visit(key, is != nullptr);
              });
    }
  }
  // By Health.
  const std::array<uint64_t, 3>& instance_counts() const { return instance_counts_; }
  const std::array<uint64_t, 3>& check_counts() const { return check_counts_; }
  size_t query_count() const { return queries_.size(); }
  size_t node_count() const { return nodes_.size(); }
  size_t service_count() const { return service_names_.size(); }
  // Whether the name of some node ends in `.<lower_suffix>`.
  bool HasNodeBelow(std::string_view lower_suffix) const;
  // Whether FindAddress knows some address in the network, or in a somewhat larger one: prefixes
  // are counted in steps of 8 bits (IPv4) or 16 (IPv6), the first 16 bits of IPv6 not at all.
  bool HasAddressNear(const IpAddress& network, size_t prefix_bits) const;
  // Whether the name of some prepared query ends in `.<lower_suffix>`.
  bool HasQueryBelow(std::string_view lower_suffix) const;
  // Whether some instance of any service, healthy or not, has the tag.
  bool HasTag(std::string_view lower_tag) const;

 private:
  friend class Catalog;
  static const ServiceEntry* EntryIn(const ServiceSlot& slot) { return slot.entry.get(); }

  uint64_t index_ = 0;
  uint64_t epoch_ = 0;
  uint64_t nodes_index_ = 0;
  uint64_t services_index_ = 0;
  uint64_t checks_index_ = 0;
  uint64_t queries_index_ = 0;
  uint64_t entries_index_ = 0;
  uint64_t extinction_index_ = 0;  // When the last instance of some service was removed.
  int64_t changed_unix_s_ = 0;
  std::string datacenter_;
  PersistentMap<std::string, Ref<const NodeEntry>> nodes_;
  ServiceMap services_;
  ServiceMap connect_;  // By the name of the service in the mesh.
  AddressIndex addresses_;
  // How many addresses_ are in the network (NetworkKey in registry/records/network_key.h).
  PersistentMap<std::string, uint32_t> networks_;
  PersistentMap<std::string, Ref<const PreparedQuery>> queries_;  // By id.
  PersistentMap<std::string, Ref<const PreparedQuery>> queries_by_name_;
  // By the beginning of the names that they serve, which may be empty.
  PersistentMap<std::string, Ref<const PreparedQuery>> query_templates_;
  PersistentMap<std::string, uint32_t> query_suffixes_;
  EntryTable entries_;
  // How many nodes have a name that ends in `.<key>`, and how many services have the tag.
  PersistentMap<std::string, uint32_t> node_suffixes_;
  PersistentMap<std::string, uint32_t> tags_;
  // How many checks of each node are not passing.
  PersistentMap<std::string, uint32_t> failing_nodes_;
  PersistentMap<std::string, uint32_t> irregular_services_;  // Each has the count 1.
  NodeIndex node_index_;
  NameList node_names_, service_names_, service_spellings_;
  std::array<uint64_t, 3> instance_counts_{}, check_counts_{};
  acl::State acl_;
  Identity identity_;
};

}  // namespace pharos::registry
