#include "http/routes/service_list.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "http/api/catalog_read.h"
#include "http/api/large_reads.h"
#include "http/routes/text_set.h"
#include "registry/records/records.h"
#include "registry/snapshot/record_prefetch.h"

namespace pharos::http {
namespace {

TextSet TagsOfSpelling(const registry::ServiceEntry& entry, std::string_view name) {
  TextSet tags;
  if (!entry.is_large()) {
    for (const auto& instance : entry.instances) {
      if (instance->service->name == name) tags.AddAll(instance->service->tags);
    }
    return tags;
  }
  const auto is_before = [name](const registry::Spelling& each) { return each.name < name; };
  for (auto at = entry.spellings.From(entry.spellings.PartitionPoint(is_before).position);
       at != entry.spellings.end() && at->name == name; ++at) {
    if (at->tag) tags.Add(*at->tag);
  }
  return tags;
}

void WriteAllServices(const registry::Snapshot& snapshot, const Access& access, JsonWriter& json) {
  constexpr size_t kServicesAtOnce = 16;
  const registry::NameList& names = snapshot.service_spellings();
  std::vector<const registry::ServiceEntry*> entries;
  for (const Positions& run : access.SeenIn(acl::Resource::kService, names)) {
    for (size_t begin = run.begin; begin < run.end; begin += kServicesAtOnce) {
      const auto batch = names.In({begin, std::min(begin + kServicesAtOnce, run.end)});
      entries.clear();
      for (const std::string_view name : batch)
        entries.push_back(snapshot.FindService(registry::LowerCase(name)));
      PrefetchTags(entries);
      auto entry = entries.begin();
      for (const std::string_view name : batch)
        json.StringsField(name, TagsOfSpelling(**entry++, name).Sorted());
    }
  }
}

// Of the instances that fit the request's metadata and filter.
std::vector<const registry::Service*> FindFittingServices(
    const registry::Snapshot& snapshot, const ReadScope& scope,
    const ReadFilter<CatalogServiceView>& filter) {
  const Access& access = *scope.access;
  const registry::Node hidden_node{};
  std::vector<const registry::Service*> services;
  const auto add = [&](const registry::Node& own, const registry::Service& service) {
    if (!access.SeesService(service.name)) return;
    // The service is listed without permission for its node, but filters must not see that.
    const registry::Node& node =
        access.May(acl::Resource::kNode, acl::Level::kRead, own.name) ? own : hidden_node;
    if (HasMeta(node, scope.node_meta) && PassesFilter(filter, CatalogServiceView{&node, &service}))
      services.push_back(&service);
  };
  if (const auto nodes = CandidateNodes(snapshot, scope)) {
    access.NoteHidden(acl::Resource::kService, snapshot.service_spellings());
    for (const auto& each : nodes->entries) {
      for (const auto& service : EntryOf(snapshot, *each.node).services) add(*each.node, *service);
    }
    return services;
  }
  for (const registry::Instance* instance : InstancesOfSeenServices(snapshot, access))
    add(*instance->node, *instance->service);
  return services;
}

}  // namespace

size_t CostOfServiceList(const registry::Snapshot& snapshot, const ReadScope& scope) {
  const auto nodes = CandidateNodes(snapshot, scope);
  if (!nodes) return CostOfSeenServices(snapshot, scope.access->authorizer());
  size_t cost = 0;
  for (const auto& each : nodes->entries) {
    cost += (1 + EntryOf(snapshot, *each.node).services.size()) * kExaminedRecordBytes;
    if (cost >= kLargeReadBytes) return CostOfScan(snapshot);
  }
  return cost;
}

void WriteServiceList(const registry::Snapshot& snapshot, const ReadScope& scope,
                      const ReadFilter<CatalogServiceView>& filter, JsonWriter& json) {
  json.BeginObject();
  if (filter == nullptr && scope.node_meta.empty()) {
    WriteAllServices(snapshot, *scope.access, json);
    return json.EndObject();
  }
  std::vector<const registry::Service*> services = FindFittingServices(snapshot, scope, filter);
  std::ranges::sort(services, {}, [](const auto* service) { return service->name.view(); });
  for (auto at = services.begin(); at != services.end();) {
    const std::string_view name = (*at)->name;
    TextSet tags;
    for (; at != services.end() && (*at)->name == name; ++at) tags.AddAll((*at)->tags);
    json.StringsField(name, tags.Sorted());
  }
  json.EndObject();
}

}  // namespace pharos::http
