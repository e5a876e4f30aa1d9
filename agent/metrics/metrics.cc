#include "agent/metrics/metrics.h"

#include <algorithm>
#include <utility>

#include "agent/metrics/collect.h"
#include "agent/metrics/kernel_cache_metrics.h"
#include "agent/metrics/key_metrics.h"
#include "agent/metrics/login_metrics.h"
#include "agent/metrics/xdp_metrics.h"
#include "base/threads/work_queue.h"
#include "base/times.h"
#include "proto/discovery.pb.h"
#include "rpc/server.h"

namespace pharos::agent {

Metrics::Metrics(const cluster::CatalogAccess& catalog, LocalAgent& local, const Clock& clock,
                 TelemetryOptions options)
    : catalog_(catalog),
      local_(local),
      clock_(clock),
      started_(clock.Now()),
      options_(std::move(options)),
      interval_end_(started_) {}

Subscription Metrics::Start(Sources sources, const std::vector<StatsdTarget>& targets) {
  Loop& loop = local_.loop();
  loop.PostAndWait([&] {
    sources_ = std::move(sources);
    control_loop_.emplace(loop);
    interval_began_ = clock_.Monotonic();
    for (const StatsdTarget& target : targets) statsd_.emplace_back(loop.uv(), target);
  });
  return Subscription([this, &loop] {
    loop.PostAndWait([this] {
      sources_ = Sources();
      control_loop_.reset();
      statsd_.clear();
    });
  });
}

void Metrics::SetFilter(std::vector<std::string> prefix_filter) {
  local_.loop().PostAndWait([&] { options_.prefix_filter = std::move(prefix_filter); });
}

Families Metrics::Collect() {
  Families families([this](std::string_view name) { return IsShown(options_, name); });
  const WallTime now = clock_.Now();
  const CatalogCounts catalog = CollectCatalog(catalog_, now, families);
  if (sources_.kernel_cache != nullptr) {
    sources_.kernel_cache->UpdateWorkerCounters();
    CollectKernelCache(sources_.kernel_cache->Status(), families);
  }
  if (sources_.dns != nullptr) CollectDns(*sources_.dns, *sources_.resolver, families);
  CollectTaps(sources_.taps == nullptr ? TapCounts() : sources_.taps->counts(), families);
  if (sources_.zones != nullptr) CollectZones(*sources_.zones, families);
  if (sources_.xdp != nullptr) CollectXdp(sources_.xdp->Status(), families);
  if (sources_.http != nullptr) CollectHttp(*sources_.http, families);
  if (sources_.grpc != nullptr) CollectGrpc(*sources_.grpc, families);
  if (sources_.parts != nullptr) CollectParts(*sources_.parts, families);
  const std::vector<PoolFigures> pools = sources_.pools();
  CollectGossip(pools, families);
  CollectConsulNames(options_, sources_.dns, sources_.http, catalog_, catalog, pools, families);
  const std::vector<Credential> credentials = sources_.credentials();
  CollectExpiry(credentials, now, families);
  CollectConsulExpiry(options_, credentials, now, families);
  if (sources_.logins != nullptr) CollectLogins(*sources_.logins, catalog_, families);
  CollectKeys(catalog_, families);
  uint64_t failures = 0;
  for (const StatsdSender& sender : statsd_) failures += sender.failures();
  families.Counter("pharos_statsd_failures_total", "Intervals whose metrics could not be pushed.",
                   failures);
  CollectLocal(local_, clock_.Monotonic(), families);
  if (control_loop_) {
    families.Gauge(
        "pharos_control_longest_callback_seconds",
        "Longest time for which the control loop was busy, in the last one to two minutes.",
        absl::ToDoubleSeconds(control_loop_->longest()));
  }
  const ThreadPoolFigures pool = ReadThreadPool();
  families.Gauge("pharos_pool_threads", "Threads in the pool for long work.", pool.threads);
  families.Counter("pharos_pool_threads_refused_total", "Threads that the pool could not start.",
                   pool.refused);
  CollectProcess(started_, families);
  return families;
}

void Metrics::Tick() {
  before_ = std::exchange(last_, Collect());
  DurationHistogram::BeginInterval();
  interval_end_ = clock_.Now();
  const MonotonicTime now = clock_.Monotonic();
  interval_s_ = absl::ToDoubleSeconds(now - std::exchange(interval_began_, now));
  history_.Add(before_, last_, interval_s_);
  for (StatsdSender& sender : statsd_) sender.Push(before_, last_);
  if (listeners_.empty()) return;
  const std::string line = Json(JsonWriter()) + "\n";
  std::erase_if(listeners_, [&line](const Listener& listener) { return !listener(line); });
}

void Metrics::Follow(Listener listener) {
  if (listener(Json(JsonWriter()) + "\n")) listeners_.push_back(std::move(listener));
}

std::string Metrics::Text() { return PrometheusText(Collect(), before_, last_); }

void Metrics::List(const std::string& prefix, discovery::v1::GetMetricsResponse& response) {
  const Families families = Collect();
  const auto add = [&](const std::string& name, const prometheus::ClientMetric& metric,
                       double value) {
    discovery::v1::Metric& listed = *response.add_metrics();
    listed.set_name(name);
    for (const auto& label : metric.label) (*listed.mutable_labels())[label.name] = label.value;
    listed.set_value(value);
  };
  for (const Families::Family& family : families.all()) {
    const std::string& name = family.metrics.name;
    if (!family.shown || !name.starts_with(prefix)) continue;
    for (size_t i = 0; i < family.metrics.metric.size(); ++i) {
      const prometheus::ClientMetric& metric = family.metrics.metric[i];
      switch (family.metrics.type) {
        case prometheus::MetricType::Counter:
          add(name, metric, metric.counter.value);
          break;
        case prometheus::MetricType::Gauge:
          add(name, metric, metric.gauge.value);
          break;
        default:
          if (i >= family.timings.size()) break;
          add(name + "_count", metric, static_cast<double>(family.timings[i].durations.count()));
          add(name + "_sum", metric, family.timings[i].durations.sum_s);
      }
    }
  }
  std::stable_sort(response.mutable_metrics()->begin(), response.mutable_metrics()->end(),
                   [](const auto& a, const auto& b) { return a.name() < b.name(); });
}

std::string Metrics::HistoryJson(JsonWriter json) const {
  json.BeginObject();
  json.Field("Node", options_.node_name);
  json.UintField("IntervalS", static_cast<uint64_t>(absl::ToInt64Seconds(kInterval)));
  json.Field("End", absl::FormatTime(absl::RFC3339_sec, interval_end_, absl::UTCTimeZone()));
  history_.Write(json);
  json.EndObject();
  return json.Take();
}

std::string Metrics::Json(JsonWriter json) {
  WriteMetricsJson(before_, last_, interval_s_, interval_end_, json);
  return json.Take();
}

}  // namespace pharos::agent
