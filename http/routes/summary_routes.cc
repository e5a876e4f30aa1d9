// /v1/internal/ui/services: Consul's summary of each service, which third-party consoles read.

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/status_macros.h"
#include "http/api/api.h"
#include "http/api/catalog_read.h"
#include "http/filter/read_filter.h"
#include "http/filter/record_schemas.h"
#include "http/json/shapes.h"
#include "http/routes/routes.h"
#include "registry/records.h"

namespace pharos::http {
namespace {

// Borrows from the snapshot.
struct ServiceSummary {
  std::string_view kind, datacenter;
  std::multiset<std::string_view> nodes;  // One for each instance.
  std::set<std::string_view> tags, sources;
  std::set<const registry::HealthCheck*> checks;  // Instances on one node share its checks.
};

std::map<std::string_view, ServiceSummary> SummarizeServices(
    const registry::Snapshot& snapshot, const Access& access,
    const ReadFilter<HealthServiceView>& filter) {
  std::map<std::string_view, ServiceSummary> summaries;
  snapshot.ForEachService([&](const registry::ServiceEntry& entry) {
    for (const auto& instance : entry.instances) {
      if (!access.Sees(*instance)) continue;
      const registry::Service& service = *instance->service;
      const auto checks = ChecksOf(EntryOf(snapshot, *instance->node), service);
      const std::vector<CheckView> views = ViewsOf(checks, *instance);
      if (!PassesFilter(filter, HealthServiceView{instance->node.get(), &service, views})) continue;
      ServiceSummary& summary = summaries[service.name];
      summary.kind = service.details->kind;
      summary.datacenter = instance->node->datacenter;
      summary.nodes.emplace(instance->node->name);
      summary.tags.insert(service.tags.begin(), service.tags.end());
      summary.checks.insert(checks.begin(), checks.end());
      for (const auto& [key, value] : service.meta) {
        if (key == "external-source" && !value.empty()) summary.sources.emplace(value);
      }
    }
  });
  return summaries;
}

void WriteServiceSummary(std::string_view name, const ServiceSummary& summary, JsonWriter& json) {
  const auto count = [&summary](registry::Health status) {
    return std::ranges::count(summary.checks, status, &registry::HealthCheck::status);
  };
  json.BeginObject();
  if (!summary.kind.empty()) json.Field("Kind", summary.kind);
  json.Field("Name", name);
  json.Field("Datacenter", summary.datacenter);
  json.StringsField("Tags", summary.tags);
  json.StringsField("Nodes", summary.nodes);
  json.StringsField("ExternalSources", summary.sources);
  json.UintField("InstanceCount", summary.nodes.size());
  json.IntField("ChecksPassing", count(registry::Health::kPassing));
  json.IntField("ChecksWarning", count(registry::Health::kWarning));
  json.IntField("ChecksCritical", count(registry::Health::kCritical));
  json.RawField("GatewayConfig", "{}");
  json.EndObject();
}

absl::StatusOr<Reading> ReadServiceSummaries(const Request&, const ReadOptions& options,
                                             const std::string&) {
  ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kHealthServiceSchema));
  return Reading{
      .topics = {Topic::Services(), Topic::Checks(), Topic::Nodes()},
      .index = &registry::Snapshot::instances_index,
      .write =
          [filter, access = options.access](const registry::Snapshot& snapshot, JsonWriter& json) {
            json.BeginArray();
            for (const auto& [name, summary] : SummarizeServices(snapshot, *access, filter))
              WriteServiceSummary(name, summary, json);
            json.EndArray();
            return absl::OkStatus();
          },
      .sharing = Sharing::kWhileSameSnapshot,
      .cost = CostOfScan};
}

}  // namespace

void AddSummaryRoutes(Api& api) {
  api.AddRead("/v1/internal/ui/services", Right::Known(), ReadServiceSummaries);
}

}  // namespace pharos::http
