// /v1/agent/metrics, and targets and the health of services for Prometheus.

#include <algorithm>
#include <atomic>
#include <memory>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "agent/api/agent_api.h"
#include "agent/api/service_metrics.h"
#include "agent/local/state/state.h"
#include "http/api/catalog_read.h"
#include "http/json/shapes.h"
#include "http/server/errors.h"
#include "registry/records/records.h"
#include "registry/snapshot/record_prefetch.h"

namespace pharos::agent {
namespace {

using Shared = std::shared_ptr<http::Exchange>;

constexpr const char* kPrometheusType = "text/plain; version=0.0.4; charset=utf-8";

void AnswerMetrics(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  const bool prometheus = exchange->request().Parameter("format") == "prometheus";
  // Only that format collects them now, which waits for other threads.
  AnswerFromLocal(api, agent, exchange, prometheus ? NeverShort : AlwaysShort,
                  [&agent, prometheus, json = api.MakeJson(exchange->request())](LocalAgent&) {
                    if (!prometheus) return http::JsonResponse(agent.metrics_json(json));
                    http::Response response = http::TextResponse(200, agent.metrics_text());
                    response.content_type = kPrometheusType;
                    return response;
                  });
}

// A line of JSON for each interval, until the client leaves.
void StreamMetrics(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  http::Response head;
  head.content_type = "application/json";
  exchange->BeginStream(std::move(head));
  // Told by this thread, looked at by the agent's: nothing else depends on it.
  const auto gone = std::make_shared<std::atomic<bool>>(false);
  exchange->OnGone([gone] { *gone = true; });
  agent.follow_metrics([mailbox = api.mailbox(), exchange, gone](const std::string& line) {
    if (*gone) return false;
    // A line that the client has no room for is left out.
    LoopMailbox::Post(mailbox, [exchange, line] { (void)exchange->Write(line); });
    return true;
  });
}

// Whether the instance fits `service`, `tag` and `passing`, as far as they are given.
bool IsWanted(const registry::Instance& instance, const http::Request& request) {
  const std::string_view service = request.Parameter("service").value_or("");
  const std::string_view tag = request.Parameter("tag").value_or("");
  const auto& tags = instance.service->tags;
  return (service.empty() || instance.service->name == service) &&
         (tag.empty() || std::find(tags.begin(), tags.end(), tag) != tags.end()) &&
         (!request.HasParameter("passing") || instance.health == registry::Health::kPassing);
}

// Null if the request names no service; otherwise it may be an empty one.
const registry::ServiceEntry* NamedService(const registry::Snapshot& snapshot,
                                           const http::Request& request) {
  static const registry::ServiceEntry kMissing;
  const std::string_view name = request.Parameter("service").value_or("");
  if (name.empty()) return nullptr;
  const registry::ServiceEntry* const found = snapshot.FindService(registry::LowerCase(name));
  return found == nullptr ? &kMissing : found;
}

std::vector<const registry::Instance*> FindTargets(const registry::Snapshot& snapshot,
                                                   const http::Exchange& exchange) {
  std::vector<const registry::Instance*> instances;
  if (const registry::ServiceEntry* const named = NamedService(snapshot, exchange.request())) {
    for (const auto& instance : named->instances) instances.push_back(instance.get());
  } else {
    instances = http::InstancesOfSeenServices(snapshot, *exchange.access());
  }
  std::erase_if(instances, [&exchange](const registry::Instance* instance) {
    return !IsWanted(*instance, exchange.request()) || !exchange.access()->Sees(*instance);
  });
  return instances;
}

size_t CostOfTargets(const registry::Snapshot& snapshot, const http::Request& request) {
  const registry::ServiceEntry* const named = NamedService(snapshot, request);
  return named != nullptr ? http::CostOf(named)
                          : http::CostOfScan(snapshot) *
                                (http::kWrittenRecordBytes / http::kExaminedRecordBytes);
}

// As in the name of a label.
std::string LabelName(std::string name) {
  std::replace_if(
      name.begin(), name.end(), [](unsigned char c) { return !absl::ascii_isalnum(c); }, '_');
  return name;
}

void WriteMeta(const char* prefix, const TextPairs& pairs, JsonWriter& json) {
  for (const auto& [key, value] : pairs) json.Field(prefix + LabelName(key), value);
}

// The worst status of an instance's checks; one under maintenance is told apart.
std::string_view HealthOf(const registry::NodeEntry& node, const registry::Instance& instance) {
  for (const registry::HealthCheck* check : http::ChecksOf(node, *instance.service)) {
    if (check->id == MaintenanceCheckId("") ||
        check->id == MaintenanceCheckId(instance.service->id.str())) {
      return "maintenance";
    }
  }
  return HealthName(instance.health);
}

void WriteTarget(const registry::NodeEntry& node, const registry::Instance& instance,
                 JsonWriter& json) {
  const registry::CompactString& own = instance.service->address;
  const std::string address = (own.empty() ? instance.node->address : own).str();
  const bool is_v6 = address.find(':') != std::string::npos;
  const std::string tags = "," + absl::StrJoin(instance.service->tags, ",") + ",";
  json.BeginObject();
  json.BeginArray("targets");
  json.String((is_v6 ? "[" + address + "]" : address) + ":" +
              std::to_string(instance.service->port));
  json.EndArray();
  json.BeginObject("labels");
  // The names of Prometheus' own discovery for Consul, so that its relabelling rules fit.
  json.Field("__meta_consul_address", instance.node->address);
  json.Field("__meta_consul_dc", instance.node->datacenter);
  json.Field("__meta_consul_health", HealthOf(node, instance));
  WriteMeta("__meta_consul_metadata_", instance.node->meta, json);
  json.Field("__meta_consul_node", instance.node->name);
  json.Field("__meta_consul_service", instance.service->name);
  json.Field("__meta_consul_service_address", instance.service->address);
  json.Field("__meta_consul_service_id", instance.service->id);
  WriteMeta("__meta_consul_service_metadata_", instance.service->meta, json);
  json.Field("__meta_consul_service_port", std::to_string(instance.service->port));
  WriteMeta("__meta_consul_tagged_address_", instance.node->tagged_addresses, json);
  json.Field("__meta_consul_tags", tags);
  json.EndObject();
  json.EndObject();
}

// https://prometheus.io/docs/prometheus/latest/http_sd/
void WriteTargets(http::Api& api, const Shared& exchange) {
  using Catalog = Published<registry::Snapshot>;
  const Catalog& catalog = api.context().catalog.published();
  const auto make = [&catalog, exchange, empty = api.MakeLargeJson(*exchange)] {
    const Catalog::Pin snapshot{Catalog::ReadGuard(catalog)};
    JsonWriter json = empty;
    json.BeginArray();
    VisitInstances(*snapshot, FindTargets(*snapshot, *exchange),
                   [&json](const registry::Instance& instance, const registry::NodeEntry& node) {
                     WriteTarget(node, instance, json);
                   });
    json.EndArray();
    return http::JsonResponse(json);
  };
  const size_t cost = CostOfTargets(*Catalog::ReadGuard(catalog), exchange->request());
  api.large_reads().Respond(exchange, cost, make);
}

void WriteServiceMetrics(http::Api& api, const Shared& exchange) {
  using Catalog = Published<registry::Snapshot>;
  const Catalog& catalog = api.context().catalog.published();
  const auto make = [&catalog, exchange] {
    const Catalog::Pin snapshot{Catalog::ReadGuard(catalog)};
    http::Response response =
        http::TextResponse(200, ServiceMetricsText(*snapshot, *exchange->access()));
    response.content_type = kPrometheusType;
    return response;
  };
  const size_t cost = http::CostOfScan(*Catalog::ReadGuard(catalog));
  api.large_reads().Respond(exchange, cost, make);
}

// Prometheus keeps the targets that it has when it gets an error, and drops those that it is not
// told of.
void AnswerPrometheus(http::Api& api, const Shared& exchange,
                      void (*write)(http::Api&, const Shared&)) {
  auto options = http::ParseReadOptions(exchange->request(), api.context().defaults);
  if (!options.ok()) return exchange->Respond(http::ErrorResponse(options.status()));
  // Without a leader, those last heard of are better than none.
  options->consistency = http::Consistency::kStale;
  api.WhenReadable(exchange, *options, {registry::Topic::Services()},
                   [&api, exchange, write] { write(api, exchange); });
}

}  // namespace

void AddMetricsRoutes(http::Api& api, const AgentApi& agent) {
  api.router().Add(http::Method::kGet, "/v1/agent/metrics", http::kReadAgent,
                   [&api, &agent](const Shared& exchange, const std::string&) {
                     AnswerMetrics(api, agent, exchange);
                   });
  api.router().Add(http::Method::kGet, "/v1/agent/metrics/stream", http::kReadAgent,
                   [&api, &agent](const Shared& exchange, const std::string&) {
                     StreamMetrics(api, agent, exchange);
                   });
}

void AddTargetRoutes(http::Api& api) {
  api.router().Add(http::Method::kGet, "/v1/prometheus/sd", http::Right::Known(),
                   [&api](const Shared& exchange, const std::string&) {
                     AnswerPrometheus(api, exchange, WriteTargets);
                   });
  api.router().Add(http::Method::kGet, "/v1/prometheus/services", http::Right::Known(),
                   [&api](const Shared& exchange, const std::string&) {
                     AnswerPrometheus(api, exchange, WriteServiceMetrics);
                   });
}

}  // namespace pharos::agent
