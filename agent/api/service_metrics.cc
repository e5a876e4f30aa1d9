#include "agent/api/service_metrics.h"

#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <algorithm>
#include <array>
#include <tuple>
#include <vector>

#include "http/api/catalog_read.h"
#include "http/ui/row_state.h"
#include "http/ui/seen.h"

namespace pharos::agent {
namespace {

using http::RowState;

constexpr std::array kStates = {RowState::kPassing, RowState::kWarning, RowState::kCritical,
                                RowState::kMaintenance};

struct ServiceHealth {
  std::string_view name;
  std::array<size_t, kStates.size()> counts;  // In the order of kStates.
  int rank;                                   // 0: down, 1: degraded, 2: all instances pass.
};

ServiceHealth HealthOf(const http::SeenService& service) {
  size_t drained = 0;
  service.ForEachFailing([&drained](const registry::Instance& instance) {
    drained += registry::IsIncluded(instance, registry::Include::kUndrained) ? 0U : 1U;
  });
  const size_t all = service.registered(), healthy = service.healthy(), passing = service.passing();
  return {.name = service.entry().name,
          .counts = {passing, healthy - passing, all - healthy - drained, drained},
          .rank = (healthy > 0 ? 1 : 0) + (passing == all ? 1 : 0)};
}

prometheus::MetricFamily Gauge(std::string name, std::string help) {
  return {.name = std::move(name),
          .help = std::move(help),
          .type = prometheus::MetricType::Gauge,
          .metric = {}};
}

void Add(prometheus::MetricFamily& family, uint64_t value,
         std::vector<prometheus::ClientMetric::Label> labels = {}) {
  prometheus::ClientMetric& metric = family.metric.emplace_back();
  metric.label = std::move(labels);
  metric.gauge.value = static_cast<double>(value);
}

}  // namespace

std::string ServiceMetricsText(const registry::Snapshot& snapshot, const http::Access& access,
                               ServiceMetricsLimits limits) {
  const bool sees_all =
      access.SeesAll(acl::Resource::kNode) && access.SeesAll(acl::Resource::kService);
  std::vector<ServiceHealth> services;
  for (const registry::ServiceEntry* entry : http::ServicesSeenBy(snapshot, access)) {
    const http::SeenService service(*entry, sees_all ? nullptr : &access);
    if (service.registered() > 0) services.push_back(HealthOf(service));
  }
  std::ranges::sort(services, {},
                    [](const ServiceHealth& each) { return std::tie(each.rank, each.name); });

  std::vector<prometheus::MetricFamily> families = {
      Gauge("pharos_service_instances", "Instances of the service, by state."),
      Gauge("pharos_services_omitted", "Services that are left out because of the limits."),
      Gauge("pharos_services_hidden", "1 if ACLs hide services or instances from the token."),
      Gauge("pharos_services_index", "The index of the catalog that these metrics describe.")};
  size_t omitted = 0;
  for (const ServiceHealth& service : services) {
    if (limits.services == 0 || limits.name_bytes < service.name.size()) {
      ++omitted;
      continue;
    }
    --limits.services;
    limits.name_bytes -= service.name.size();
    for (size_t i = 0; i < kStates.size(); ++i) {
      Add(families[0], service.counts[i],
          {{"service", std::string(service.name)}, {"state", std::string(NameOf(kStates[i]))}});
    }
  }
  Add(families[1], omitted);
  // A caller without a token learns only about its own permissions, and nothing about the catalog.
  const bool hides = access.secret().empty() ? !sees_all : access.TakeHasCut();
  Add(families[2], hides ? 1 : 0);
  Add(families[3], snapshot.index());
  return prometheus::TextSerializer().Serialize(families);
}

}  // namespace pharos::agent
