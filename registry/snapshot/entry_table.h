// All configuration entries of a catalog, and which services they refer to. Copies share their
// structure. All names are in lower case.
#pragma once

#include <array>
#include <cstddef>
#include <set>
#include <string>
#include <string_view>

#include "base/containers/persistent_list.h"
#include "base/containers/persistent_map.h"
#include "registry/snapshot/config_entry.h"

namespace pharos::registry {

// The entries that have one name.
class NamedEntries {
 public:
  // Null if there is none of that kind.
  const ConfigEntry* operator[](EntryKind kind) const {
    return by_kind_[static_cast<size_t>(kind)].get();
  }

 private:
  friend class EntryTable;
  std::array<Ref<const ConfigEntry>, kEntryKinds.size()> by_kind_;
};

class EntryTable {
 public:
  const NamedEntries& Find(std::string_view name) const;
  const ConfigEntry* Find(EntryKind kind, std::string_view name) const { return Find(name)[kind]; }
  // Whether an entry can change what the name stands for.
  bool Steers(std::string_view name) const;
  size_t count(EntryKind kind) const { return counts_[static_cast<size_t>(kind)]; }
  size_t steering_count() const {
    return count(EntryKind::kResolver) + count(EntryKind::kSplitter);
  }

  // Calls visit(name, entry), in no particular order.
  template <typename Visit>
  void ForEach(EntryKind kind, Visit visit) const {
    entries_.ForEach([&](const std::string& name, const NamedEntries& named) {
      if (named[kind] != nullptr) visit(name, *named[kind]);
    });
  }
  // Calls visit(name, entry_before, entry_now) for each entry that differs. Null means none.
  template <typename Visit>
  void ForEachChanged(const EntryTable& before, Visit visit) const {
    for (const EntryKind kind : kEntryKinds) {
      entries_.Diff(
          before.entries_, [kind](const NamedEntries& named) { return named[kind]; },
          [&visit](const std::string& name, const ConfigEntry* was, const ConfigEntry* is) {
            if (was != is) visit(name, was, is);
          });
    }
  }

  // The sorted names of the gateways that let the service in. `*` is a name like any other here.
  const PersistentList<std::string>& GatewaysFor(std::string_view service) const;
  // Calls visit(service) for each that has gateways.
  template <typename Visit>
  void ForEachServiceWithGateways(Visit visit) const {
    gateways_for_.ForEach([&visit](const std::string& service, const auto&) { visit(service); });
  }
  // Adds the service, and every name whose resolver or splitter may lead to it.
  void AddNamesLeadingTo(const std::string& service, std::set<std::string>& names) const;

  // A null entry removes the one that is there.
  void Set(EntryKind kind, const std::string& name, Ref<const ConfigEntry> entry);

 private:
  // Sorted. A name is listed once for each of its references.
  using Referrers = PersistentMap<std::string, PersistentList<std::string>>;

  void Index(const std::string& name, const ConfigEntry& entry, bool is_added);

  PersistentMap<std::string, NamedEntries> entries_;
  Referrers gateways_for_, steered_to_;
  std::array<uint32_t, kEntryKinds.size()> counts_{};
};

}  // namespace pharos::registry
