// /v1/internal/ui/services: Consul's summary of each service, which third-party consoles read.

#include <algorithm>
#include <array>
#include <map>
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
#include "http/routes/text_set.h"
#include "registry/records/records.h"
#include "registry/snapshot/record_prefetch.h"

namespace pharos::http {
namespace {

// Borrows from the snapshot.
struct ServiceSummary {
  std::string_view kind, datacenter;
  std::vector<std::string_view> nodes;  // One for each instance.
  TextSet tags, sources;
  std::array<uint64_t, 3> checks{};  // By Health.
};

// The instances of one node follow each other, and share its checks.
void AddToSummary(const registry::NodeEntry& node, const registry::Service& service,
                  ServiceSummary& summary) {
  const auto count_checks = [&](std::string_view service_id) {
    for (const registry::HealthCheck* check : node.ChecksOf(service_id))
      ++summary.checks[static_cast<size_t>(check->status)];
  };
  const std::string_view name = node.node->name;
  if (summary.nodes.empty() || summary.nodes.back() != name) count_checks("");
  count_checks(service.id);
  summary.kind = service.details->kind;
  summary.datacenter = node.node->datacenter;
  summary.nodes.push_back(name);
  summary.tags.AddAll(service.tags);
  for (const auto& [key, value] : service.meta) {
    if (key == "external-source" && !value.empty()) summary.sources.Add(value);
  }
}

std::map<std::string_view, ServiceSummary> SummarizeServices(
    const registry::Snapshot& snapshot, const Access& access,
    const ReadFilter<HealthServiceView>& filter) {
  std::map<std::string_view, ServiceSummary> summaries;
  auto last = summaries.end();
  const auto add = [&](const registry::Instance& instance, const registry::NodeEntry& node) {
    if (!access.Sees(instance)) return;
    const registry::Service& service = *instance.service;
    if (filter != nullptr) {
      const std::vector<CheckView> views = ViewsOf(ChecksOf(node, service), instance);
      if (!filter->Matches(HealthServiceView{instance.node.get(), &service, views})) return;
    }
    if (last == summaries.end() || last->first != service.name.view())
      last = summaries.try_emplace(service.name.view()).first;
    AddToSummary(node, service, last->second);
  };
  VisitInstances(snapshot, InstancesOfSeenServices(snapshot, access), add);
  return summaries;
}

void WriteServiceSummary(std::string_view name, ServiceSummary& summary, JsonWriter& json) {
  const auto count = [&summary](registry::Health status) {
    return summary.checks[static_cast<size_t>(status)];
  };
  std::ranges::sort(summary.nodes);
  json.BeginObject();
  if (!summary.kind.empty()) json.Field("Kind", summary.kind);
  json.Field("Name", name);
  json.Field("Datacenter", summary.datacenter);
  json.StringsField("Tags", summary.tags.Sorted());
  json.StringsField("Nodes", summary.nodes);
  json.StringsField("ExternalSources", summary.sources.Sorted());
  json.UintField("InstanceCount", summary.nodes.size());
  json.UintField("ChecksPassing", count(registry::Health::kPassing));
  json.UintField("ChecksWarning", count(registry::Health::kWarning));
  json.UintField("ChecksCritical", count(registry::Health::kCritical));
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
            for (auto& [name, summary] : SummarizeServices(snapshot, *access, filter))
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
