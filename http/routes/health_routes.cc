// /v1/health: instances with their checks.

#include <algorithm>
#include <string>

#include "base/status_macros.h"
#include "base/text/text.h"
#include "http/api/api.h"
#include "http/api/catalog_read.h"
#include "http/filter/read_filter.h"
#include "http/filter/record_schemas.h"
#include "http/json/shapes.h"
#include "http/routes/routes.h"
#include "registry/records/records.h"
#include "registry/snapshot/record_prefetch.h"

namespace pharos::http {
namespace {

using registry::HealthCheck;
using registry::Instance;
using registry::NodeEntry;
using registry::Snapshot;

// The tags of a check's service; of a check of a node, and of a service that is gone, none.
const std::vector<std::string>& TagsOf(const NodeEntry& node, const HealthCheck& check) {
  static const std::vector<std::string> kNone;
  if (check.service_id.empty()) return kNone;
  const auto* const service = node.FindService(check.service_id);
  return service == nullptr ? kNone : (*service)->tags.get();
}

// Writes those checks of a node that `takes` says and the filter lets through.
template <typename Takes>
void WriteChecksOf(const NodeEntry& node, const ReadFilter<CheckView>& filter, Takes takes,
                   JsonWriter& json) {
  for (const auto& check : node.checks) {
    if (!takes(*check)) continue;
    const std::vector<std::string>& tags = TagsOf(node, *check);
    if (!PassesFilter(filter, CheckView{check.get(), node.node->name, tags})) continue;
    WriteCheck(*check, node.node->name, tags, json);
  }
}

absl::StatusOr<Reading> ReadNodeChecks(const Request&, const ReadOptions& options,
                                       const std::string& name) {
  if (name.empty()) return absl::InvalidArgumentError("Missing node name");
  ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kCheckSchema));
  const std::string lower_name = registry::LowerCase(name);
  return Reading{
      .topics = {Topic::Node(lower_name)},
      .index =
          [lower_name](const Snapshot& snapshot) {
            const NodeEntry* node = snapshot.FindNode(lower_name);
            return node == nullptr ? snapshot.nodes_index() : node->modify_index;
          },
      .write =
          [filter, lower_name, access = options.access](const Snapshot& snapshot,
                                                        JsonWriter& json) {
            json.BeginArray();
            if (const NodeEntry* node = snapshot.FindNode(lower_name)) {
              WriteChecksOf(
                  *node, filter,
                  [&](const HealthCheck& check) { return access->Sees(check, node->node->name); },
                  json);
            }
            json.EndArray();
            return absl::OkStatus();
          },
      .sharing = Sharing::kWhileSameSnapshot,
      .cost =
          [lower_name](const Snapshot& snapshot) { return CostOf(snapshot.FindNode(lower_name)); }};
}

absl::StatusOr<Reading> ReadServiceChecks(const Api& api, const ReadOptions& options,
                                          const std::string& name) {
  if (name.empty()) return absl::InvalidArgumentError("Missing service name");
  ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kCheckSchema));
  const std::string lower_name = registry::LowerCase(name);
  return Reading{
      .topics = {Topic::Service(lower_name)},
      .index = [lower_name](const Snapshot& snapshot) { return snapshot.ServiceIndex(lower_name); },
      .write =
          [&api, filter, lower_name, near = options.near, scope = ReadScope(options)](
              const Snapshot& snapshot, JsonWriter& json) {
            std::vector<const Instance*> instances = InstancesWith(snapshot, lower_name, scope);
            api.context().DistancesFrom(near).Sort(
                instances, [](const auto* instance) -> const auto& { return *instance->node; });
            json.BeginArray();
            VisitInstances(snapshot, instances,
                           [&](const Instance& instance, const NodeEntry& node) {
                             for (const HealthCheck* check : node.ChecksOf(instance.service->id)) {
                               const CheckView view{check, node.node->name, instance.service->tags};
                               if (!PassesFilter(filter, view)) continue;
                               WriteCheck(*check, node.node->name, instance.service->tags, json);
                             }
                           });
            json.EndArray();
            return absl::OkStatus();
          },
      .sharing = Sharing::kWhileSameIndex,
      .cost = [lower_name](
                  const Snapshot& snapshot) { return CostOf(snapshot.FindService(lower_name)); }};
}

// Which instances of a service are meant.
enum class InstanceSource { kService, kConnect, kIngress };

struct InstanceQuery {
  ReadFilter<HealthServiceView> filter;
  std::string lower_name;
  ReadScope scope;
  bool only_passing;
  InstanceSource source;
  std::string near;
};

std::vector<const Instance*> QueriedInstances(const InstanceQuery& query,
                                              const Snapshot& snapshot) {
  switch (query.source) {
    case InstanceSource::kConnect:
      return ConnectInstancesWith(snapshot, query.lower_name, query.scope);
    case InstanceSource::kIngress:
      return IngressInstancesWith(snapshot, query.lower_name, query.scope);
    case InstanceSource::kService:
      break;
  }
  return InstancesWith(snapshot, query.lower_name, query.scope);
}

// What waits for an answer waits for.
std::vector<Topic> TopicsOf(const InstanceQuery& query) {
  switch (query.source) {
    case InstanceSource::kConnect:
      return {Topic::Connect(query.lower_name), Topic::Services()};
    case InstanceSource::kIngress:
      return {Topic::Entries(), Topic::Services(), Topic::Checks(), Topic::Nodes()};
    case InstanceSource::kService:
      break;
  }
  return {Topic::Service(query.lower_name)};
}

uint64_t IndexOf(const InstanceQuery& query, const Snapshot& snapshot) {
  switch (query.source) {
    case InstanceSource::kConnect:
      return snapshot.ConnectIndex(query.lower_name);
    case InstanceSource::kIngress:
      return std::max(snapshot.entries_index(), snapshot.instances_index());
    case InstanceSource::kService:
      break;
  }
  return snapshot.ServiceIndex(query.lower_name);
}

size_t CostOfQuery(const InstanceQuery& query, const Snapshot& snapshot) {
  if (query.source == InstanceSource::kIngress) return 0;  // There are few gateways.
  return CostOf(query.source == InstanceSource::kConnect ? snapshot.FindConnect(query.lower_name)
                                                         : snapshot.FindService(query.lower_name));
}

void WriteInstances(Api& api, const InstanceQuery& query, const Snapshot& snapshot,
                    JsonWriter& json) {
  // In the order of /v1/catalog/service, which clients compare it with.
  std::vector<const Instance*> instances = QueriedInstances(query, snapshot);
  api.context()
      .DistancesFrom(query.near)
      .Sort(
          instances, [](const Instance* instance) -> const auto& { return *instance->node; });
  std::erase_if(instances, [&query](const Instance* instance) {
    return query.only_passing && instance->health != registry::Health::kPassing;
  });
  json.BeginArray();
  VisitInstances(snapshot, instances, [&](const Instance& instance, const NodeEntry& node) {
    if (query.filter != nullptr) {
      const std::vector<CheckView> checks = ViewsOf(ChecksOf(node, *instance.service), instance);
      const HealthServiceView view{instance.node.get(), instance.service.get(), checks};
      if (!query.filter->Matches(view)) return;
    }
    WriteHealthEntry(node, *instance.service, json);
  });
  json.EndArray();
}

Api::MakeReading ReadInstances(Api& api, InstanceSource source) {
  return [&api, source](const Request& request, const ReadOptions& options,
                        const std::string& name) -> absl::StatusOr<Reading> {
    if (name.empty()) return absl::InvalidArgumentError("Missing service name");
    const std::string_view passing = request.Parameter("passing").value_or("false");
    const std::optional<bool> only_passing = passing.empty() ? true : ParseBool(passing);
    if (!only_passing) return absl::InvalidArgumentError("Invalid value for ?passing");
    ASSIGN_OR_RETURN(auto filter, ParseReadFilter(options.filter, kHealthServiceSchema));
    if (source == InstanceSource::kService) CountServiceQuery(api, AskedIn::kHealth, name, options);
    const auto query = std::make_shared<const InstanceQuery>(
        InstanceQuery{std::move(filter), registry::LowerCase(name), options, *only_passing, source,
                      options.near});
    return Reading{
        .topics = TopicsOf(*query),
        .index = [query](const Snapshot& snapshot) { return IndexOf(*query, snapshot); },
        .write =
            [query, &api](const Snapshot& snapshot, JsonWriter& json) {
              WriteInstances(api, *query, snapshot, json);
              return absl::OkStatus();
            },
        .sharing = Sharing::kWhileSameIndex,
        .cost = [query](const Snapshot& snapshot) { return CostOfQuery(*query, snapshot); }};
  };
}

bool HasPassing(const std::string& state) { return state == "any" || state == "passing"; }

size_t CostOfState(const std::string& state, const Snapshot& snapshot) {
  const auto& [passing, warning, critical] = snapshot.check_counts();
  const size_t failing = (warning + critical) * kWrittenRecordBytes;
  const size_t nodes = snapshot.node_count() * kExaminedRecordBytes;
  return HasPassing(state) ? failing + nodes + passing * kWrittenRecordBytes : failing;
}

absl::StatusOr<Reading> ReadState(const Api& api, const ReadOptions& options,
                                  const std::string& state) {
  if (state.empty()) return absl::InvalidArgumentError("Missing check state");
  ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kCheckSchema));
  return Reading{
      .topics = {Topic::Checks(), Topic::Nodes()},
      .index =
          [](const Snapshot& snapshot) {
            return std::max(snapshot.checks_index(), snapshot.nodes_index());
          },
      .write =
          [&api, filter, state, near = options.near, scope = ReadScope(options)](
              const Snapshot& snapshot, JsonWriter& json) {
            std::vector<const NodeEntry*> nodes =
                HasPassing(state) ? NodesWith(snapshot, scope) : FailingNodesWith(snapshot, scope);
            api.context().DistancesFrom(near).Sort(
                nodes, [](const auto* entry) -> const auto& { return *entry->node; });
            const auto write = [&](const NodeEntry& node) {
              const auto takes = [&](const HealthCheck& check) {
                return scope.access->Sees(check, node.node->name) &&
                       (state == "any" || HealthName(check.status) == state);
              };
              WriteChecksOf(node, filter, takes, json);
            };
            json.BeginArray();
            if (HasPassing(state)) {
              VisitChecksOf(nodes, write);
            } else {
              scope.access->NoteHidden(acl::Resource::kService, snapshot.service_spellings());
              for (const NodeEntry* node : nodes) write(*node);
            }
            json.EndArray();
            return absl::OkStatus();
          },
      .sharing = Sharing::kWhileSameSnapshot,
      .cost = [state](const Snapshot& snapshot) { return CostOfState(state, snapshot); }};
}

}  // namespace

void AddHealthRoutes(Api& api) {
  api.AddRead("/v1/health/node/", Right::Known(), ReadNodeChecks);
  api.AddRead("/v1/health/checks/", Right::Known(),
              [&api](const Request&, const ReadOptions& options, const std::string& name) {
                return ReadServiceChecks(api, options, name);
              });
  api.AddRead("/v1/health/service/", Right::Known(), ReadInstances(api, InstanceSource::kService));
  api.AddRead("/v1/health/state/", Right::Known(),
              [&api](const Request&, const ReadOptions& options, const std::string& state) {
                return ReadState(api, options, state);
              });
  api.AddRead("/v1/health/connect/", Right::Known(), ReadInstances(api, InstanceSource::kConnect));
  api.AddRead("/v1/health/ingress/", Right::Known(), ReadInstances(api, InstanceSource::kIngress));
}

}  // namespace pharos::http
