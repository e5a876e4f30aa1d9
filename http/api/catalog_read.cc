#include "http/api/catalog_read.h"

#include <algorithm>

#include "base/check.h"
#include "registry/records/records.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::http {
namespace {

constexpr size_t kUuidOctets = 36;

bool Fits(const registry::Instance& instance, const ReadScope& scope) {
  // The permission comes first everywhere, or the header about hidden results would tell what fits.
  return scope.access->Sees(instance) && HasMeta(*instance.node, scope.node_meta) &&
         HasTags(*instance.service, scope.tags);
}

// For a large service: whether no instance is hidden from the request. Only then may a read skip
// instances, as the header about hidden results must not depend on what was asked.
bool SeesEveryInstance(const registry::ServiceEntry& service, const Access& access) {
  if (!access.SeesAll(acl::Resource::kNode)) return false;
  const registry::Spelling* spelling = &service.spellings[0];
  while (spelling != nullptr) {
    const std::string& name = spelling->name;
    if (!access.May(acl::Resource::kService, acl::Level::kRead, name)) return false;
    spelling =
        service.spellings.PartitionPoint([&name](const auto& each) { return each.name <= name; })
            .element;
  }
  return true;
}

// The instances that have the rarest of the tags; null if no instance has one of them.
const registry::Selection* WithRarestTag(const registry::ServiceEntry& service,
                                         const std::vector<std::string>& tags) {
  const registry::Selection* rarest = &service.all.everyone;
  for (const std::string& tag : tags) {
    const registry::RecordSet* const tagged = service.FindTag(registry::LowerCase(tag));
    if (tagged == nullptr) return nullptr;
    if (tagged->everyone.size() < rarest->size()) rarest = &tagged->everyone;
  }
  return rarest;
}

std::vector<const registry::Instance*> Fitting(const registry::ServiceEntry* service,
                                               const ReadScope& scope) {
  std::vector<const registry::Instance*> instances;
  if (service == nullptr) return instances;
  const registry::Selection* const tagged = WithRarestTag(*service, scope.tags);
  if (tagged == &service->all.everyone || !service->is_large() ||
      !SeesEveryInstance(*service, *scope.access)) {
    for (const auto& instance : service->instances) {
      if (Fits(*instance, scope)) instances.push_back(instance.get());
    }
  } else if (tagged != nullptr) {
    for (const auto& entry : tagged->tree()->entries) {
      if (Fits(*entry.instance, scope)) instances.push_back(entry.instance);
    }
    std::ranges::sort(instances, [](const auto* a, const auto* b) {
      return registry::Compare(registry::KeyOf(*a), registry::KeyOf(*b)) < 0;
    });
  }
  return instances;
}

// `for_each` visits the nodes to choose from.
template <typename ForEach>
std::vector<const registry::NodeEntry*> SortedNodesWith(const ReadScope& scope, ForEach for_each) {
  std::vector<const registry::NodeEntry*> nodes;
  for_each([&](const registry::NodeEntry& entry) {
    if (scope.access->SeesNode(entry.node->name) && HasMeta(*entry.node, scope.node_meta)) {
      nodes.push_back(&entry);
    }
  });
  const auto is_before = [](const auto* a, const auto* b) {
    return registry::LessIgnoringCase(a->node->name, b->node->name);
  };
  if (!std::ranges::is_sorted(nodes, is_before)) std::ranges::sort(nodes, is_before);
  return nodes;
}

}  // namespace

bool HasMeta(const registry::Node& node, const TextPairs& wanted) {
  return std::all_of(wanted.begin(), wanted.end(), [&node](const auto& pair) {
    return std::binary_search(node.meta.begin(), node.meta.end(), pair);
  });
}

bool HasTags(const registry::Service& service, const std::vector<std::string>& wanted) {
  return std::ranges::all_of(wanted, [&](const std::string& tag) { return HasTag(service, tag); });
}

std::optional<registry::NodeIndex::Candidates> CandidateNodes(const registry::Snapshot& snapshot,
                                                              const ReadScope& scope) {
  std::optional<registry::NodeIndex::Candidates> rarest;
  for (const auto& [key, value] : scope.node_meta) {
    const registry::NodeIndex::Candidates each = snapshot.node_index().WithMeta(key, value);
    if (!rarest || each.size < rarest->size) rarest = each;
  }
  return rarest;
}

std::vector<const registry::NodeEntry*> NodesWith(const registry::Snapshot& snapshot,
                                                  const ReadScope& scope) {
  const registry::NameList& names = snapshot.node_names();
  const std::vector<Positions> seen = scope.access->SeenIn(acl::Resource::kNode, names);
  return SortedNodesWith(scope, [&](auto visit) {
    if (const auto candidates = CandidateNodes(snapshot, scope)) {
      for (const auto& each : candidates->entries) visit(EntryOf(snapshot, *each.node));
      return;
    }
    for (const Positions& run : seen) {
      for (const std::string_view name : names.In(run))
        visit(*snapshot.FindNode(registry::LowerCase(name)));
    }
  });
}

std::vector<const registry::NodeEntry*> FailingNodesWith(const registry::Snapshot& snapshot,
                                                         const ReadScope& scope) {
  scope.access->NoteHidden(acl::Resource::kNode, snapshot.node_names());
  return SortedNodesWith(scope, [&snapshot](auto visit) { snapshot.ForEachFailingNode(visit); });
}

std::vector<const registry::ServiceEntry*> ServicesSeenBy(const registry::Snapshot& snapshot,
                                                          const Access& access) {
  std::vector<const registry::ServiceEntry*> services;
  if (access.SeesAll(acl::Resource::kService)) {
    snapshot.ForEachService([&services](const auto& service) { services.push_back(&service); });
    return services;
  }
  const registry::NameList& names = snapshot.service_spellings();
  for (const Positions& run : access.SeenIn(acl::Resource::kService, names)) {
    for (const std::string_view name : names.In(run))
      services.push_back(snapshot.FindService(registry::LowerCase(name)));
  }
  std::ranges::sort(services);
  services.erase(std::unique(services.begin(), services.end()), services.end());
  return services;
}

std::vector<const registry::Instance*> InstancesOfSeenServices(const registry::Snapshot& snapshot,
                                                               const Access& access) {
  std::vector<const registry::Instance*> instances;
  for (const registry::ServiceEntry* service : ServicesSeenBy(snapshot, access)) {
    for (const auto& instance : service->instances) instances.push_back(instance.get());
  }
  return instances;
}

std::vector<const registry::Instance*> InstancesWith(const registry::Snapshot& snapshot,
                                                     const std::string& lower_service,
                                                     const ReadScope& scope) {
  return Fitting(snapshot.FindService(lower_service), scope);
}

std::vector<const registry::Instance*> ConnectInstancesWith(const registry::Snapshot& snapshot,
                                                            const std::string& lower_service,
                                                            const ReadScope& scope) {
  return Fitting(snapshot.FindConnect(lower_service), scope);
}

std::vector<const registry::Instance*> IngressInstancesWith(const registry::Snapshot& snapshot,
                                                            const std::string& lower_service,
                                                            const ReadScope& scope) {
  std::vector<const registry::Instance*> instances;
  for (const registry::Instance* instance : registry::IngressInstances(snapshot, lower_service)) {
    if (Fits(*instance, scope)) instances.push_back(instance);
  }
  return instances;
}

size_t CostOf(const registry::ServiceEntry* service) {
  return service == nullptr ? 0 : service->instances.size() * kWrittenRecordBytes;
}

size_t CostOf(const registry::NodeEntry* node) {
  return node == nullptr
             ? 0
             : std::max(node->services.size(), node->checks.size()) * kWrittenRecordBytes;
}

size_t CostOfScan(const registry::Snapshot& snapshot) {
  const auto& [passing, warning, critical] = snapshot.instance_counts();
  return (passing + warning + critical + snapshot.node_count()) * kExaminedRecordBytes;
}

size_t CostOfSeenServices(const registry::Snapshot& snapshot, const acl::Authorizer& authorizer) {
  const registry::NameList& names = snapshot.service_spellings();
  size_t cost = 0;
  for (const Positions& run :
       authorizer.AllowedIn(acl::Resource::kService, acl::Level::kRead, {0, names.size()},
                            [&names](size_t at) { return names[at]; })) {
    if (run.size() >= kFewRecords) return CostOfScan(snapshot);
    for (const std::string_view name : names.In(run)) {
      cost +=
          snapshot.FindService(registry::LowerCase(name))->instances.size() * kExaminedRecordBytes;
      if (cost >= kLargeReadBytes) return CostOfScan(snapshot);
    }
  }
  return cost;
}

void CountServiceQuery(Api& api, AskedIn asked_in, const std::string& service,
                       const ReadScope& scope) {
  bool found = false;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(api.context().catalog.published());
    if (const auto* entry = snapshot->FindService(registry::LowerCase(service))) {
      const registry::Selection* const tagged = WithRarestTag(*entry, scope.tags);
      for (size_t i = 0; !found && tagged != nullptr && i < tagged->size(); ++i) {
        const registry::Instance& instance =
            tagged->Nth(registry::InstanceList(entry->instances), i);
        found = HasMeta(*instance.node, scope.node_meta) && HasTags(*instance.service, scope.tags);
      }
    }
  }
  api.service_queries().Add(asked_in, service, scope.tags, found);
}

const registry::NodeEntry& EntryOf(const registry::Snapshot& snapshot, const registry::Node& node) {
  const registry::NodeEntry* entry = snapshot.FindNode(registry::LowerCase(node.name));
  CHECK(entry != nullptr);  // An instance's node is in the same snapshot.
  return *entry;
}

std::vector<CheckView> ViewsOf(const std::vector<const registry::HealthCheck*>& checks,
                               const registry::Instance& instance) {
  static const std::vector<std::string> kNone;
  std::vector<CheckView> views;
  views.reserve(checks.size());
  for (const registry::HealthCheck* check : checks) {
    views.push_back({check, instance.node->name,
                     check->service_id.empty() ? kNone : instance.service->tags.get()});
  }
  return views;
}

const registry::NodeEntry* FindNodeByNameOrId(const registry::Snapshot& snapshot,
                                              const std::string& name_or_id) {
  const std::string lower = registry::LowerCase(name_or_id);
  const registry::NodeEntry* found = snapshot.FindNode(lower);
  if (found != nullptr || lower.size() != kUuidOctets) return found;
  const registry::Node* const node = snapshot.node_index().FindId(lower);
  return node == nullptr ? nullptr : &EntryOf(snapshot, *node);
}

}  // namespace pharos::http
