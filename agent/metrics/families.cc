#include "agent/metrics/families.h"

#include <prometheus/text_serializer.h>

#include <algorithm>
#include <cmath>
#include <limits>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "base/text/text.h"
#include "base/text/utf8.h"

namespace pharos::agent {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;

constexpr double kNanosecondsPerSecond = 1e9;
constexpr double kMicrosecondsPerSecond = 1e6;
constexpr double kMillisecondsPerSecond = 1e3;
constexpr std::array<double, 3> kQuantiles = {0.5, 0.9, 0.99};

// pharos_dns_queries_total as pharos.dns.queries
std::string DottedName(const std::string& name) {
  std::string base = name;
  if (base.ends_with("_total")) base.resize(base.size() - 6);
  return absl::StrReplaceAll(base, {{"_", "."}});
}

// Encoding a second time changes nothing, so a reading's labels find the same series in another.
Labels EncodeLabels(Labels labels) {
  for (auto& [name, value] : labels) {
    if (value.size() <= kLabelBytesMax && IsUtf8(value)) continue;
    const std::string hash = absl::StrFormat("~%016x", StableHash(value));
    value = absl::StrCat(ToUtf8(value, kLabelBytesMax - hash.size()), hash);
  }
  return labels;
}

Labels LabelsOf(const ClientMetric& metric) {
  Labels labels;
  for (const auto& label : metric.label) labels.emplace_back(label.name, label.value);
  return labels;
}

// Of bucket `i`; the last one has no upper bound.
double LowerBound(size_t i) {
  return i == 0 ? 0
                : static_cast<double>(DurationHistogram::kBoundsUs[i - 1]) / kMicrosecondsPerSecond;
}
double UpperBound(size_t i) {
  return i < DurationHistogram::kBoundsUs.size() ? LowerBound(i + 1)
                                                 : std::numeric_limits<double>::infinity();
}

// What a histogram or summary has that an earlier reading has not.
Families::Timing Since(const Families& before, const std::string& name, const Labels& labels,
                       const Families::Timing& now) {
  const Families::Timing* earlier = before.FindTiming(name, labels);
  if (earlier == nullptr) return now;
  return {.durations = now.durations.Since(earlier->durations),
          .events = now.events - earlier->events};
}

void FillQuantiles(const Families& before, const Families& last, MetricFamily& family) {
  for (ClientMetric& metric : family.metric) {
    const Labels labels = LabelsOf(metric);
    const Families::Timing* timing = last.FindTiming(family.name, labels);
    Durations durations;
    if (timing != nullptr) durations = Since(before, family.name, labels, *timing).durations;
    metric.summary.quantile.clear();
    for (const double share : kQuantiles) {
      const double value = durations.count() == 0 ? std::numeric_limits<double>::quiet_NaN()
                                                  : durations.Quantile(share);
      metric.summary.quantile.push_back(
          {.quantile = share, .value = value * kMillisecondsPerSecond});
    }
  }
}

// The parts of Consul's JSON.

template <typename Write>
void WriteFamilies(const Families& families, std::string_view key,
                   std::initializer_list<MetricType> types, Write write, JsonWriter& json) {
  json.BeginArray(key);
  for (const Families::Family& family : families.all()) {
    if (!family.shown || std::count(types.begin(), types.end(), family.metrics.type) == 0) continue;
    for (size_t i = 0; i < family.metrics.metric.size(); ++i) write(family, i);
  }
  json.EndArray();
}

void WriteLabels(const Labels& labels, JsonWriter& json) { json.PairsField("Labels", labels); }

void DoubleField(std::string_view name, double value, JsonWriter& json) {
  json.Key(name);
  json.Double(value);
}

// Consul's clients read a whole number. What is not counted by one, such as seconds, is no less
// than one event.
void CountField(double events, JsonWriter& json) {
  json.IntField("Count", static_cast<int64_t>(std::ceil(events)));
}

void WriteGauge(const Families::Family& family, const ClientMetric& metric, JsonWriter& json) {
  json.BeginObject();
  json.Field("Name", family.dotted);
  DoubleField("Value", metric.gauge.value, json);
  WriteLabels(LabelsOf(metric), json);
  json.EndObject();
}

void WriteCounter(const Families::Family& family, const ClientMetric& metric,
                  const Families& before, double seconds, JsonWriter& json) {
  const Labels labels = LabelsOf(metric);
  const ClientMetric* earlier = before.Find(family.metrics.name, labels);
  const double added = metric.counter.value - (earlier == nullptr ? 0 : earlier->counter.value);
  if (added <= 0) return;
  json.BeginObject();
  json.Field("Name", family.dotted);
  CountField(added, json);
  DoubleField("Rate", seconds > 0 ? added / seconds : 0, json);
  DoubleField("Sum", added, json);
  // Every event counts one.
  json.IntField("Min", 1);
  json.IntField("Max", 1);
  json.IntField("Mean", 1);
  json.IntField("Stddev", 0);
  WriteLabels(labels, json);
  json.EndObject();
}

void WriteSample(const Families::Family& family, size_t i, const Families& before, double seconds,
                 JsonWriter& json) {
  const Labels labels = LabelsOf(family.metrics.metric[i]);
  const Families::Timing& timing = family.timings[i];
  const Families::Timing added = Since(before, family.metrics.name, labels, timing);
  if (added.events <= 0) return;
  // Where none of the few events was measured, as all that ever were.
  const bool measured = added.durations.count() > 0;
  const Durations& durations = measured ? added.durations : timing.durations;
  const double unit = family.metrics.type == MetricType::Summary ? kMillisecondsPerSecond : 1;
  const double mean = durations.mean_s() * unit;
  json.BeginObject();
  json.Field("Name", family.dotted);
  CountField(added.events, json);
  DoubleField("Rate", seconds > 0 ? mean * added.events / seconds : 0, json);
  DoubleField("Sum", mean * added.events, json);
  DoubleField("Min", measured ? durations.shortest_s * unit : mean, json);
  DoubleField("Max", measured ? durations.longest_s * unit : mean, json);
  DoubleField("Mean", mean, json);
  DoubleField("Stddev", measured ? durations.deviation_s() * unit : 0, json);
  WriteLabels(labels, json);
  json.EndObject();
}

}  // namespace

std::string PrometheusName(std::string dotted) {
  std::ranges::replace_if(
      dotted,
      [](char c) {
        return !IsAlphanumericOr("_:", {&c, 1});
      },
      '_');
  if (dotted.find_first_of("0123456789") == 0) dotted.insert(0, 1, '_');
  return dotted;
}

void Durations::Add(const DurationHistogram& histogram) {
  for (size_t i = 0; i < buckets.size(); ++i) {
    buckets[i] += histogram.bucket(i);
    const uint64_t sum_ns = histogram.bucket_sum_ns(i);
    bucket_sums_ns[i] += sum_ns;
    sum_s += static_cast<double>(sum_ns) / kNanosecondsPerSecond;
  }
  squares_s2 += histogram.squares_us2() / (kMicrosecondsPerSecond * kMicrosecondsPerSecond);
  if (!histogram.has_extremes()) return;
  const double shortest = static_cast<double>(histogram.shortest_ns()) / kNanosecondsPerSecond;
  shortest_s = shortest_s == 0 ? shortest : std::min(shortest_s, shortest);
  longest_s =
      std::max(longest_s, static_cast<double>(histogram.longest_ns()) / kNanosecondsPerSecond);
}

uint64_t Durations::count() const {
  uint64_t count = 0;
  for (const uint64_t bucket : buckets) count += bucket;
  return count;
}

Durations Durations::Since(const Durations& earlier) const {
  Durations since = *this;
  for (size_t i = 0; i < buckets.size(); ++i) {
    since.buckets[i] -= earlier.buckets[i];
    since.bucket_sums_ns[i] -= earlier.bucket_sums_ns[i];
  }
  since.sum_s -= earlier.sum_s;
  since.squares_s2 -= earlier.squares_s2;
  return since;
}

double Durations::mean_s() const {
  const uint64_t events = count();
  return events == 0 ? 0 : sum_s / static_cast<double>(events);
}

double Durations::deviation_s() const {
  const uint64_t events = count();
  if (events < 2) return 0;
  const double n = static_cast<double>(events);
  return std::sqrt(std::max(0.0, (squares_s2 - sum_s * sum_s / n) / (n - 1)));
}

double Durations::Quantile(double share) const {
  const double wanted = share * static_cast<double>(count());
  double below = 0;
  for (size_t i = 0; i < buckets.size(); ++i) {
    const auto here = static_cast<double>(buckets[i]);
    if (here > 0 && below + here >= wanted) {
      // Another thread may have added to the sum after the count was read.
      const double mean =
          std::clamp(static_cast<double>(bucket_sums_ns[i]) / kNanosecondsPerSecond / here,
                     LowerBound(i), UpperBound(i));
      double spread = std::min(mean - LowerBound(i), UpperBound(i) - mean);
      if (longest_s > 0)
        spread = std::max(0.0, std::min({spread, mean - shortest_s, longest_s - mean}));
      return mean + spread * (2 * (wanted - below) / here - 1);
    }
    below += here;
  }
  return 0;
}

void Families::Declare(const std::string& name, const std::string& dotted, const std::string& help,
                       MetricType type, const std::string& without_host) {
  const auto [found, added] = by_name_.try_emplace(name, families_.size());
  if (!added) return;
  Family& family = families_.emplace_back();
  family.metrics.name = name;
  family.metrics.help = help;
  family.metrics.type = type;
  family.dotted = dotted;
  family.without_host = without_host.empty() ? dotted : without_host;
  family.shown = shows_ == nullptr || shows_(dotted);
}

Families::Family& Families::FamilyOf(const std::string& name, const std::string& help,
                                     MetricType type) {
  const auto found = by_name_.find(name);
  if (found != by_name_.end()) return families_[found->second];
  Declare(name, DottedName(name), help, type);
  return families_.back();
}

size_t Families::PlaceOf(Family& family, const Labels& labels) {
  const auto [found, added] =
      family.by_labels.try_emplace(EncodeLabels(labels), family.metrics.metric.size());
  if (added) {
    ClientMetric& metric = family.metrics.metric.emplace_back();
    for (const auto& [name, value] : found->first) {
      ClientMetric::Label label;
      label.name = name;
      label.value = value;
      metric.label.push_back(std::move(label));
    }
    family.timings.emplace_back();
  }
  return found->second;
}

const ClientMetric* Families::Find(const std::string& name, const Labels& labels) const {
  const auto family = by_name_.find(name);
  if (family == by_name_.end()) return nullptr;
  const Family& found = families_[family->second];
  const auto place = found.by_labels.find(labels);
  return place == found.by_labels.end() ? nullptr : &found.metrics.metric[place->second];
}

const Families::Timing* Families::FindTiming(const std::string& name, const Labels& labels) const {
  const auto family = by_name_.find(name);
  if (family == by_name_.end()) return nullptr;
  const Family& found = families_[family->second];
  const auto place = found.by_labels.find(labels);
  return place == found.by_labels.end() ? nullptr : &found.timings[place->second];
}

void Families::Counter(const std::string& name, const std::string& help, double value,
                       const Labels& labels) {
  Family& family = FamilyOf(name, help, MetricType::Counter);
  family.metrics.metric[PlaceOf(family, labels)].counter.value += value;
}

void Families::Gauge(const std::string& name, const std::string& help, double value,
                     const Labels& labels) {
  Family& family = FamilyOf(name, help, MetricType::Gauge);
  family.metrics.metric[PlaceOf(family, labels)].gauge.value += value;
}

void Families::Histogram(const std::string& name, const std::string& help,
                         const DurationHistogram& histogram, const Labels& labels) {
  Family& family = FamilyOf(name, help, MetricType::Histogram);
  const size_t place = PlaceOf(family, labels);
  Timing& timing = family.timings[place];
  timing.durations.Add(histogram);
  timing.events = static_cast<double>(timing.durations.count());
  ClientMetric::Histogram& metric = family.metrics.metric[place].histogram;
  metric.bucket.resize(DurationHistogram::kBoundsUs.size());
  uint64_t count = 0;
  for (size_t i = 0; i < metric.bucket.size(); ++i) {
    count += timing.durations.buckets[i];
    metric.bucket[i].upper_bound = UpperBound(i);
    metric.bucket[i].cumulative_count = count;
  }
  metric.sample_count = timing.durations.count();
  metric.sample_sum = timing.durations.sum_s;
}

void Families::Summary(const std::string& name, const std::string& help, const Durations& durations,
                       double events, const Labels& labels) {
  Family& family = FamilyOf(name, help, MetricType::Summary);
  const size_t place = PlaceOf(family, labels);
  family.timings[place] = {.durations = durations, .events = events};
  ClientMetric::Summary& metric = family.metrics.metric[place].summary;
  metric.sample_count = static_cast<uint64_t>(events);
  metric.sample_sum = durations.mean_s() * events * kMillisecondsPerSecond;
}

std::string PrometheusText(Families now, const Families& before, const Families& last) {
  std::vector<MetricFamily> shown;
  for (Families::Family& family : std::move(now).TakeAll()) {
    if (!family.shown) continue;
    MetricFamily& metrics = shown.emplace_back(std::move(family.metrics));
    if (metrics.type == MetricType::Summary) FillQuantiles(before, last, metrics);
  }
  return prometheus::TextSerializer().Serialize(shown);
}

void WriteMetricsJson(const Families& before, const Families& now, double seconds, absl::Time end,
                      JsonWriter& json) {
  json.BeginObject();
  json.Field("Timestamp",
             absl::FormatTime("%Y-%m-%d %H:%M:%S +0000 UTC", end, absl::UTCTimeZone()));
  WriteFamilies(
      now, "Gauges", {MetricType::Gauge},
      [&](const Families::Family& family, size_t i) {
        WriteGauge(family, family.metrics.metric[i], json);
      },
      json);
  json.BeginArray("Points");
  json.EndArray();
  WriteFamilies(
      now, "Counters", {MetricType::Counter},
      [&](const Families::Family& family, size_t i) {
        WriteCounter(family, family.metrics.metric[i], before, seconds, json);
      },
      json);
  WriteFamilies(
      now, "Samples", {MetricType::Histogram, MetricType::Summary},
      [&](const Families::Family& family, size_t i) {
        WriteSample(family, i, before, seconds, json);
      },
      json);
  json.EndObject();
}

}  // namespace pharos::agent
