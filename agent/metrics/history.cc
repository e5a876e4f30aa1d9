#include "agent/metrics/history.h"

#include <cmath>
#include <string>

namespace pharos::agent {
namespace {

constexpr double kMicroseconds = 1e6;

// The names in JSON, in the order of Point.
constexpr std::array<const char*, 14> kNames = {
    "Queries", "QueriesUdp", "NoError",     "NxDomain",  "ServFail",         "Refused", "P50Us",
    "P99Us",   "CacheHits",  "CacheMisses", "Forwarded", "UpstreamFailures", "FormErr", "NotImp"};

// Of all values of a family that have the labels given, how much more there is a second.
class Rates {
 public:
  Rates(const Families& before, const Families& now, double seconds)
      : before_(before), now_(now), seconds_(seconds) {}

  double Of(const std::string& family, const Labels& labels = {}) const {
    return (Sum(now_, family, labels) - Sum(before_, family, labels)) / seconds_;
  }

 private:
  static bool Has(const prometheus::ClientMetric& metric, const Labels& labels) {
    for (const auto& [name, value] : labels) {
      bool found = false;
      for (const auto& label : metric.label) found |= label.name == name && label.value == value;
      if (!found) return false;
    }
    return true;
  }
  static double Sum(const Families& families, const std::string& name, const Labels& labels) {
    double sum = 0;
    for (const Families::Family& family : families.all()) {
      if (family.metrics.name != name) continue;
      for (const auto& metric : family.metrics.metric) {
        if (Has(metric, labels)) sum += metric.counter.value;
      }
    }
    return sum;
  }

  const Families& before_;
  const Families& now_;
  double seconds_;
};

}  // namespace

void MetricsHistory::Add(const Families& before, const Families& now, double seconds) {
  static_assert(kNames.size() == kSeries);
  const Rates rates(before, now, seconds);
  const auto replies = [&rates](const char* rcode) {
    return rates.Of("pharos_dns_replies_total", {{"rcode", rcode}});
  };
  Point point = {rates.Of("pharos_dns_queries_total"),
                 rates.Of("pharos_dns_queries_total", {{"transport", "udp"}}),
                 replies("NOERROR"),
                 replies("NXDOMAIN"),
                 replies("SERVFAIL"),
                 replies("REFUSED"),
                 std::nullopt,
                 std::nullopt,
                 rates.Of("pharos_cache_hits_total"),
                 rates.Of("pharos_cache_misses_total"),
                 rates.Of("pharos_dns_forwarded_total"),
                 rates.Of("pharos_upstream_failures_total"),
                 replies("FORMERR"),
                 replies("NOTIMP")};
  const std::string latency = "pharos_dns_answer_seconds";
  if (const Families::Timing* timing = now.FindTiming(latency, {})) {
    const Families::Timing* earlier = before.FindTiming(latency, {});
    const Durations durations =
        earlier == nullptr ? timing->durations : timing->durations.Since(earlier->durations);
    if (durations.count() > 0) {
      point[6] = durations.Quantile(0.5) * kMicroseconds;
      point[7] = durations.Quantile(0.99) * kMicroseconds;
    }
  }
  if (points_.size() == kIntervalsMax) points_.pop_front();
  points_.push_back(point);
}

void MetricsHistory::Write(JsonWriter& json) const {
  json.BeginObject("Series");
  for (size_t i = 0; i < kSeries; ++i) {
    json.BeginArray(kNames[i]);
    for (const Point& point : points_) {
      if (point[i]) {
        json.Double(std::round(*point[i] * 100) / 100);
      } else {
        json.Null();
      }
    }
    json.EndArray();
  }
  json.EndObject();
}

}  // namespace pharos::agent
