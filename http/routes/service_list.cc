#include "http/routes/service_list.h"

#include <map>
#include <optional>
#include <string_view>

#include "http/api/catalog_read.h"
#include "http/api/large_reads.h"
#include "http/routes/text_set.h"

namespace pharos::http {
namespace {

// Borrows from the snapshot.
class TagsByName {
 public:
  TextSet& Of(std::string_view name) {
    if (last_ == tags_.end() || last_->first != name) last_ = tags_.try_emplace(name).first;
    return last_->second;
  }
  void Write(JsonWriter& json) {
    json.BeginObject();
    for (auto& [name, tags] : tags_) json.StringsField(name, tags.Sorted());
    json.EndObject();
  }

 private:
  std::map<std::string_view, TextSet> tags_;
  std::map<std::string_view, TextSet>::iterator last_ = tags_.end();
};

// Any hidden service sets the header about hidden results, on whichever node it is.
std::optional<registry::NodeIndex::Candidates> NodesToList(const registry::Snapshot& snapshot,
                                                           const ReadScope& scope) {
  const auto candidates = CandidateNodes(snapshot, scope);
  return candidates && scope.access->SeesAll(acl::Resource::kService) ? candidates : std::nullopt;
}

}  // namespace

size_t CostOfServiceList(const registry::Snapshot& snapshot, const ReadScope& scope) {
  const auto nodes = NodesToList(snapshot, scope);
  if (!nodes) return CostOfScan(snapshot);
  size_t cost = 0;
  for (const auto& each : nodes->entries) {
    cost += (1 + EntryOf(snapshot, *each.node).services.size()) * kExaminedRecordBytes;
    if (cost >= kLargeReadBytes) return CostOfScan(snapshot);
  }
  return cost;
}

void WriteServiceList(const registry::Snapshot& snapshot, const ReadScope& scope,
                      const ReadFilter<CatalogServiceView>& filter, JsonWriter& json) {
  const Access& access = *scope.access;
  const bool reads_nodes = filter != nullptr || !scope.node_meta.empty();
  const registry::Node hidden_node{};
  TagsByName listed;
  const auto add = [&](const registry::Node& own, const registry::Service& service) {
    if (!access.SeesService(service.name)) return;
    if (reads_nodes) {
      // The service is listed without permission for its node, but filters must not see that.
      const registry::Node& node =
          access.May(acl::Resource::kNode, acl::Level::kRead, own.name) ? own : hidden_node;
      if (!HasMeta(node, scope.node_meta) ||
          !PassesFilter(filter, CatalogServiceView{&node, &service}))
        return;
    }
    TextSet& tags = listed.Of(service.name);
    for (const std::string& tag : service.tags) tags.Add(tag);
  };
  if (const auto nodes = NodesToList(snapshot, scope)) {
    for (const auto& each : nodes->entries) {
      for (const auto& service : EntryOf(snapshot, *each.node).services) add(*each.node, *service);
    }
    return listed.Write(json);
  }
  snapshot.ForEachService([&](const registry::ServiceEntry& entry) {
    if (!entry.is_large() || reads_nodes) {
      for (const auto& instance : entry.instances) add(*instance->node, *instance->service);
      return;
    }
    for (const registry::Spelling& spelling : entry.spellings) {
      if (!access.SeesService(spelling.name)) continue;
      TextSet& tags = listed.Of(spelling.name);
      if (spelling.tag) tags.Add(*spelling.tag);
    }
  });
  listed.Write(json);
}

}  // namespace pharos::http
