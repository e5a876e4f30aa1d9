#include "rpc/discovery/steered_selection.h"

#include <algorithm>

#include "absl/hash/hash.h"
#include "registry/records/records.h"

namespace pharos::rpc {
namespace {

bool HasLowerKey(const ListedInstance& a, const ListedInstance& b) {
  if (registry::LessIgnoringCase(a.instance->node->name, b.instance->node->name)) return true;
  if (registry::LessIgnoringCase(b.instance->node->name, a.instance->node->name)) return false;
  return registry::LessIgnoringCase(a.id(), b.id());
}

// For neighbours in a sorted list.
bool HasSameKey(const ListedInstance& first, const ListedInstance& next) {
  return !HasLowerKey(first, next);
}

}  // namespace

uint64_t ListedInstance::Hash() const {
  return 1U | absl::HashOf(HashOfInstance(*instance), instance->node->datacenter.str(),
                           AddressOf(*instance, translate), weight, qualified_id);
}

bool IsSteered(const InstanceQuery& query, const registry::Snapshot& snapshot) {
  return query.filter.empty() && query.include != registry::Include::kAll &&
         IsSteered(snapshot, query.lower_service);
}

SteeredService FindSteered(const InstanceQuery& query, ReadAccess& caller, const Catalogs& catalogs,
                           SteeringInputs& inputs) {
  const std::vector<std::string>& tags = query.scope.tags;
  const auto has_tags = [&tags](const registry::Instance& instance) {
    return std::ranges::all_of(
        tags, [&](const std::string& tag) { return registry::HasTag(*instance.service, tag); });
  };
  return FindSteered({query.datacenter, query.lower_service, !tags.empty(), query.include},
                     has_tags, caller, catalogs, inputs);
}

std::vector<ListedInstance> ListInstances(const InstanceQuery& query, const SteeredService& service,
                                          const Catalogs& catalogs) {
  std::vector<ListedInstance> listed;
  for (const registry::WeightedInstance& each : service.Weigh()) {
    const bool is_remote =
        service.steering.targets[each.target].datacenter != catalogs.own().datacenter();
    listed.push_back({each.instance, each.weight, is_remote && query.translates_remote});
  }
  std::ranges::stable_sort(listed, HasLowerKey);
  if (std::ranges::adjacent_find(listed, HasSameKey) == listed.end()) return listed;
  for (size_t i = listed.size() - 1; i > 0; --i) {
    if (!HasSameKey(listed[i - 1], listed[i])) continue;
    listed[i].qualified_id =
        std::string(listed[i].id()) + "@" + listed[i].instance->node->datacenter.str();
  }
  std::ranges::stable_sort(listed, HasLowerKey);
  listed.erase(std::unique(listed.begin(), listed.end(), HasSameKey), listed.end());
  return listed;
}

SetPosition PositionOfSteered(const SteeredService& service, std::span<const ListedInstance> listed,
                              const registry::Snapshot& snapshot, uint64_t view_epoch) {
  SetPosition position = {std::max<uint64_t>(snapshot.entries_index(), 1),
                          absl::HashOf(view_epoch)};
  for (const auto& [datacenter, name] : service.inputs) {
    if (datacenter == snapshot.datacenter())
      position.index = std::max(position.index, snapshot.ServiceIndex(name));
  }
  for (const ListedInstance& each : listed)
    position.epoch = absl::HashOf(position.epoch, each.Hash(), each.instance->health);
  position.epoch |= 1;
  return position;
}

void AddListed(ResponseBuilder::Use use, std::span<const ListedInstance> listed,
               ResponseBuilder& builder) {
  discovery::v1::LookupResponse lookup;
  discovery::v1::WatchResponse watch;
  const bool is_lookup = use == ResponseBuilder::Use::kLookup;
  discovery::v1::Instance& item = is_lookup ? *lookup.add_instances() : *watch.add_changed();
  for (const ListedInstance& each : listed) {
    item.Clear();
    FillInstance(*each.instance, each.translate, item);
    item.set_id(std::string(each.id()));
    item.set_weight(each.weight);
    is_lookup ? builder.Add(lookup) : builder.Add(watch);
  }
}

}  // namespace pharos::rpc
