// /v1/catalog: nodes and services as they are registered, whatever their health.

#include <string>

#include "base/status_macros.h"
#include "http/api/api.h"
#include "http/api/catalog_read.h"
#include "http/filter/read_filter.h"
#include "http/filter/record_schemas.h"
#include "http/json/catalog_write.h"
#include "http/json/shapes.h"
#include "http/routes/routes.h"
#include "http/routes/service_list.h"
#include "http/server/errors.h"
#include "registry/records/records.h"
#include "registry/snapshot/record_prefetch.h"

namespace pharos::http {
namespace {

using registry::Snapshot;

constexpr size_t kNodeIdOctets = 36;  // A UUID in text.

absl::StatusOr<Reading> ReadNodes(Api& api, const ReadOptions& options) {
  ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kNodeSchema));
  return Reading{.topics = {Topic::Nodes()},
                 .index = [](const Snapshot& snapshot) { return snapshot.nodes_index(); },
                 .write =
                     [&api, filter, near = options.near, scope = ReadScope(options)](
                         const Snapshot& snapshot, JsonWriter& json) {
                       std::vector<const registry::NodeEntry*> nodes = NodesWith(snapshot, scope);
                       api.context().DistancesFrom(near).Sort(
                           nodes, [](const auto* entry) -> const auto& { return *entry->node; });
                       json.BeginArray();
                       VisitNodes(nodes, [&](const registry::NodeEntry& entry) {
                         if (PassesFilter(filter, *entry.node)) WriteNode(*entry.node, json);
                       });
                       json.EndArray();
                       return absl::OkStatus();
                     },
                 .sharing = Sharing::kWhileSameIndex,
                 .cost =
                     [scope = ReadScope(options)](const Snapshot& snapshot) {
                       const auto candidates = CandidateNodes(snapshot, scope);
                       return (candidates ? candidates->size : snapshot.node_count()) *
                              kWrittenRecordBytes;
                     }};
}

absl::StatusOr<Reading> ReadServices(const Request&, const ReadOptions& options,
                                     const std::string&) {
  ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kCatalogServiceSchema));
  // What nodes are like decides only when it is asked for.
  const bool by_node = !options.node_meta.empty() || filter != nullptr;
  Reading reading;
  reading.sharing = Sharing::kWhileSameIndex;
  reading.cost = [scope = ReadScope(options)](const Snapshot& snapshot) {
    return CostOfServiceList(snapshot, scope);
  };
  reading.topics = {Topic::Services()};
  if (by_node) reading.topics.push_back(Topic::Nodes());
  reading.index = [by_node](const Snapshot& snapshot) {
    return by_node ? std::max(snapshot.services_index(), snapshot.nodes_index())
                   : snapshot.services_index();
  };
  reading.write = [filter, scope = ReadScope(options)](const Snapshot& snapshot, JsonWriter& json) {
    WriteServiceList(snapshot, scope, filter, json);
    return absl::OkStatus();
  };
  return reading;
}

// The service itself, or what takes connections for it in a mesh.
enum class Asked { kService, kConnect };

absl::StatusOr<Reading> ReadService(Api& api, const ReadOptions& options, const std::string& name,
                                    Asked asked) {
  if (name.empty()) return absl::InvalidArgumentError("Missing service name");
  ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kCatalogServiceSchema));
  const bool connect = asked == Asked::kConnect;
  if (!connect) CountServiceQuery(api, AskedIn::kCatalog, name, options);
  const std::string lower_name = registry::LowerCase(name);
  return Reading{
      .topics = connect ? std::vector<Topic>{Topic::Connect(lower_name), Topic::Services()}
                        : std::vector<Topic>{Topic::Service(lower_name)},
      .index =
          [lower_name, connect](const Snapshot& snapshot) {
            return connect ? snapshot.ConnectIndex(lower_name) : snapshot.ServiceIndex(lower_name);
          },
      .write =
          [&api, filter, lower_name, connect, near = options.near, scope = ReadScope(options)](
              const Snapshot& snapshot, JsonWriter& json) {
            std::vector<const registry::Instance*> instances =
                connect ? ConnectInstancesWith(snapshot, lower_name, scope)
                        : InstancesWith(snapshot, lower_name, scope);
            api.context().DistancesFrom(near).Sort(
                instances, [](const auto* instance) -> const auto& { return *instance->node; });
            json.BeginArray();
            for (const auto* instance : instances) {
              const CatalogServiceView view{instance->node.get(), instance->service.get()};
              if (!PassesFilter(filter, view)) continue;
              WriteCatalogService(*instance->node, *instance->service, json);
            }
            json.EndArray();
            return absl::OkStatus();
          },
      .sharing = Sharing::kWhileSameIndex,
      .cost =
          [lower_name, connect](const Snapshot& snapshot) {
            return CostOf(connect ? snapshot.FindConnect(lower_name)
                                  : snapshot.FindService(lower_name));
          }};
}

enum class ServicesAs { kMap, kList };

void WriteNodeServices(const registry::NodeEntry* entry, ServicesAs as,
                       const ReadFilter<registry::Service>& filter, const Access& access,
                       JsonWriter& json) {
  if (entry != nullptr && !access.SeesNode(entry->node->name)) entry = nullptr;
  if (entry == nullptr && as == ServicesAs::kMap) return json.Null();
  json.BeginObject();
  json.Key("Node");
  if (entry == nullptr) {
    json.Null();
  } else {
    WriteNode(*entry->node, json);
  }
  json.Key("Services");
  if (entry == nullptr) {
    json.Null();
    return json.EndObject();
  }
  as == ServicesAs::kMap ? json.BeginObject() : json.BeginArray();
  for (const auto& service : entry->services) {
    if (!access.SeesService(service->name.str()) || !PassesFilter(filter, *service)) continue;
    if (as == ServicesAs::kMap) json.Key(service->id);
    WriteService(*service, json);
  }
  as == ServicesAs::kMap ? json.EndObject() : json.EndArray();
  json.EndObject();
}

Api::MakeReading ReadNode(ServicesAs as) {
  return [as](const Request&, const ReadOptions& options,
              const std::string& name) -> absl::StatusOr<Reading> {
    if (name.empty()) return absl::InvalidArgumentError("Missing node name");
    ASSIGN_OR_RETURN(const auto filter, ParseReadFilter(options.filter, kServiceSchema));
    std::vector<Topic> topics = {Topic::Node(registry::LowerCase(name)), Topic::Nodes()};
    // What is on a node is told by its name only; of an ID, that of any is waited for.
    if (name.size() == kNodeIdOctets) {
      topics.push_back(Topic::Services());
      topics.push_back(Topic::Checks());
    }
    return Reading{.topics = std::move(topics),
                   .index =
                       [name](const Snapshot& snapshot) {
                         const registry::NodeEntry* entry = FindNodeByNameOrId(snapshot, name);
                         return entry == nullptr ? snapshot.nodes_index() : entry->modify_index;
                       },
                   .write =
                       [filter, name, as, access = options.access](const Snapshot& snapshot,
                                                                   JsonWriter& json) {
                         WriteNodeServices(FindNodeByNameOrId(snapshot, name), as, filter, *access,
                                           json);
                         return absl::OkStatus();
                       },
                   .sharing = Sharing::kWhileSameSnapshot,
                   .cost =
                       [name](const Snapshot& snapshot) {
                         return CostOf(FindNodeByNameOrId(snapshot, name));
                       }};
  };
}

void ListDatacenters(const Api& api, Exchange& exchange) {
  JsonWriter json = api.MakeJson(exchange.request());
  json.BeginArray();
  if (api.context().datacenters) {
    for (const std::string& name : api.context().datacenters()) json.String(name);
  } else {
    json.String(api.context().defaults.datacenter);
  }
  json.EndArray();
  exchange.Respond(JsonResponse(json.Take()));
}

// A write whose body `parse` turns into a command.
template <typename Parse>
Router::Handler WriteRoute(Api& api, Parse parse) {
  return [&api, parse](const std::shared_ptr<Exchange>& exchange, const std::string&) {
    absl::StatusOr<catalog::v1::Command> command =
        parse(exchange->request().body, api.context().defaults.datacenter);
    if (!command.ok()) return exchange->Respond(ErrorResponse(command.status()));
    api.Propose(exchange, *std::move(command), JsonResponse("true"));
  };
}

}  // namespace

void AddCatalogRoutes(Api& api) {
  api.AddRead("/v1/catalog/nodes", Right::Known(),
              [&api](const Request&, const ReadOptions& options, const std::string&) {
                return ReadNodes(api, options);
              });
  api.AddRead("/v1/catalog/services", Right::Known(), ReadServices);
  api.AddRead("/v1/catalog/service/", Right::Known(),
              [&api](const Request&, const ReadOptions& options, const std::string& name) {
                return ReadService(api, options, name, Asked::kService);
              });
  api.AddRead("/v1/catalog/connect/", Right::Known(),
              [&api](const Request&, const ReadOptions& options, const std::string& name) {
                return ReadService(api, options, name, Asked::kConnect);
              });
  api.AddRead("/v1/catalog/node/", Right::Known(), ReadNode(ServicesAs::kMap));
  api.AddRead("/v1/catalog/node-services/", Right::Known(), ReadNode(ServicesAs::kList));
  api.router().Add(Method::kGet, "/v1/catalog/datacenters", Right::None(),
                   [&api](const std::shared_ptr<Exchange>& exchange, const std::string&) {
                     ListDatacenters(api, *exchange);
                   });
  api.router().Add(Method::kPut, "/v1/catalog/register", Right::Known(),
                   WriteRoute(api, ParseCatalogRegister));
  api.router().Add(Method::kPut, "/v1/catalog/deregister", Right::Known(),
                   WriteRoute(api, ParseCatalogDeregister));
}

}  // namespace pharos::http
