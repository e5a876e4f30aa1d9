#include "registry/snapshot/entry_table.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "registry/records/records.h"

namespace pharos::registry {

const NamedEntries& EntryTable::Find(std::string_view name) const {
  static const NamedEntries& none = *new const NamedEntries();
  const NamedEntries* const found = entries_.Find(name);
  return found == nullptr ? none : *found;
}

bool EntryTable::Steers(std::string_view name) const {
  const NamedEntries& named = Find(name);
  return std::ranges::any_of(kSteeringKinds, [&named](EntryKind kind) {
    return named[kind] != nullptr && named[kind]->Steers();
  });
}

const PersistentList<std::string>& EntryTable::GatewaysFor(std::string_view service) const {
  static const auto& none = *new const PersistentList<std::string>();
  const PersistentList<std::string>* const found = gateways_for_.Find(service);
  return found == nullptr ? none : *found;
}

void EntryTable::AddNamesLeadingTo(const std::string& service, std::set<std::string>& names) const {
  for (std::vector<const std::string*> open = {&service}; !open.empty();) {
    const std::string& name = *open.back();
    open.pop_back();
    const PersistentList<std::string>* const referrers = steered_to_.Find(name);
    if (!names.insert(name).second || referrers == nullptr) continue;
    for (const std::string& referrer : *referrers) open.push_back(&referrer);
  }
}

void EntryTable::Index(const std::string& name, const ConfigEntry& entry, bool is_added) {
  uint32_t& count = counts_[static_cast<size_t>(entry.kind)];
  count = is_added ? count + 1 : count - 1;
  Referrers& index = entry.kind == EntryKind::kGateway ? gateways_for_ : steered_to_;
  std::set<std::string> services;
  for (const std::string& each : ReferredServices(entry.definition))
    services.insert(LowerCase(each));
  for (const std::string& service : services) {
    PersistentList<std::string> names;
    if (const auto* const known = index.Find(service)) names = *known;
    const size_t position =
        names.PartitionPoint([&name](const std::string& each) { return each < name; }).position;
    is_added ? names.Insert(position, name) : names.Erase(position);
    names.empty() ? static_cast<void>(index.Erase(service)) : index.Set(service, std::move(names));
  }
}

void EntryTable::Set(EntryKind kind, const std::string& name, Ref<const ConfigEntry> entry) {
  NamedEntries named = Find(name);
  if (named[kind] != nullptr) Index(name, *named[kind], false);
  if (entry) Index(name, *entry, true);
  named.by_kind_[static_cast<size_t>(kind)] = std::move(entry);
  if (std::ranges::any_of(kEntryKinds, [&](EntryKind each) { return named[each] != nullptr; })) {
    entries_.Set(name, std::move(named));
  } else {
    entries_.Erase(name);
  }
}

}  // namespace pharos::registry
