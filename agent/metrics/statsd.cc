#include "agent/metrics/statsd.h"

#include <netdb.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <map>
#include <tuple>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/log/log.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"
#include "base/text/utf8.h"

namespace pharos::agent {
namespace {

constexpr size_t kStatsdDatagramBytes = 1400;
constexpr size_t kStatsdUnixDatagramBytes = 8192;  // The Datadog agent's buffer.
// Telegraf and statsd_exporter process a timer value once for each event that it stands for, and
// statsd_exporter allocates all events of a line at once.
constexpr uint64_t kTimerEventsMax = 10000;
constexpr uint64_t kTimerLineEventsMax = 512;

// Without the characters that separate lines, fields and tags.
std::string StatsdWord(std::string_view given, std::string_view also = "") {
  std::string text = ToUtf8(given);
  const auto separates = [also](char c) {
    return absl::ascii_iscntrl(static_cast<unsigned char>(c)) || c == ' ' || c == '|' || c == ',' ||
           also.find(c) != std::string_view::npos;
  };
  std::ranges::replace_if(text, separates, '_');
  return text;
}

struct StatsdValue {
  std::string text;         // `VALUE|TYPE`, and the sample rate if there is one.
  const char* suffix = "";  // Of the name.
};

std::vector<StatsdValue> GaugeValues(double value) {
  if (!std::isfinite(value)) return {};
  // A value with a sign changes the gauge instead of setting it.
  const StatsdValue set{absl::StrFormat("%.15g|g", value == 0 ? 0 : value)};
  return value < 0 ? std::vector<StatsdValue>{{"0|g"}, set} : std::vector{set};
}

// Collectors count 1 / rate events, some after rounding down. That is exact for powers of two.
std::vector<StatsdValue> TimerValues(double mean_s, uint64_t events) {
  std::vector<StatsdValue> values = {{absl::StrCat(events, "|c"), ".events"}};
  for (uint64_t left = std::min(events, kTimerEventsMax); left > 0;) {
    const uint64_t weight = std::bit_floor(std::min(left, kTimerLineEventsMax));
    values.push_back(
        {absl::StrFormat("%.6f|ms|@%.10g", 1000 * mean_s, 1 / static_cast<double>(weight))});
    left -= weight;
  }
  return values;
}

// A gauge's value, or what was added to a counter.
double StatsdAmount(const Families::Family& family, size_t i, const Labels& labels,
                    const Families& before) {
  const prometheus::ClientMetric& metric = family.metrics.metric[i];
  if (family.metrics.type == prometheus::MetricType::Gauge) return metric.gauge.value;
  const prometheus::ClientMetric* earlier = before.Find(family.metrics.name, labels);
  // Telegraf drops fractions, so they are left for a later interval.
  return std::max(0.0, std::floor(metric.counter.value) -
                           (earlier == nullptr ? 0 : std::floor(earlier->counter.value)));
}

// Empty if nothing happened.
std::vector<StatsdValue> TimingValues(const Families::Family& family, size_t i,
                                      const Labels& labels, const Families& before) {
  // The mean stands for all events of the interval.
  const Families::Timing& timing = family.timings[i];
  const Families::Timing* earlier = before.FindTiming(family.metrics.name, labels);
  const double events = timing.events - (earlier == nullptr ? 0 : earlier->events);
  if (events < 1) return {};
  Durations durations =
      timing.durations.Since(earlier == nullptr ? Durations() : earlier->durations);
  if (durations.count() == 0) durations = timing.durations;
  return TimerValues(durations.mean_s(), static_cast<uint64_t>(events));
}

// What stands before and after the value in a line.
struct StatsdSeries {
  std::string name, labels, tags;

  bool operator<(const StatsdSeries& other) const {
    return std::tie(labels, tags) < std::tie(other.labels, other.tags);
  }
  std::string Line(const StatsdValue& value) const {
    return absl::StrCat(name, value.suffix, labels, ":", value.text, tags, "\n");
  }
};

StatsdSeries SeriesOf(const Families::Family& family, const Labels& labels,
                      const StatsdTarget& target) {
  // statsd_exporter reads what follows `#` or `[` in a name as tags.
  constexpr std::string_view kNotInNames = ":#[]";
  StatsdSeries series;
  // A DogStatsD collector adds the host as a tag.
  series.name = StatsdWord(target.has_tags ? family.without_host : family.dotted, kNotInNames);
  std::vector<std::string> tags;
  tags.reserve(target.tags.size() + labels.size());
  for (const std::string& tag : target.tags) tags.push_back(StatsdWord(tag));
  for (const auto& [label, text] : labels) {
    if (!target.has_tags) {
      absl::StrAppend(&series.labels, ".", StatsdWord(text, kNotInNames));
    } else if (!text.empty()) {
      tags.push_back(label + ":" + StatsdWord(text));
    }
  }
  if (!tags.empty()) series.tags = "|#" + absl::StrJoin(tags, ",");
  return series;
}

std::vector<std::string> StatsdLines(const Families::Family& family, const Families& before,
                                     const StatsdTarget& target) {
  const bool is_gauge = family.metrics.type == prometheus::MetricType::Gauge;
  std::vector<std::string> lines;
  // Labels that differ only in replaced characters are one series, so their amounts add up.
  std::map<StatsdSeries, double> amounts;
  for (const auto& [labels, i] : family.by_labels) {
    const StatsdSeries series = SeriesOf(family, labels, target);
    if (is_gauge || family.metrics.type == prometheus::MetricType::Counter) {
      amounts[series] += StatsdAmount(family, i, labels, before);
      continue;
    }
    for (const StatsdValue& value : TimingValues(family, i, labels, before)) {
      lines.push_back(series.Line(value));
    }
  }
  for (const auto& [series, amount] : amounts) {
    if (is_gauge) {
      for (const StatsdValue& value : GaugeValues(amount)) lines.push_back(series.Line(value));
    } else if (amount > 0) {
      lines.push_back(series.Line({absl::StrFormat("%.0f|c", amount)}));
    }
  }
  return lines;
}

}  // namespace

std::vector<std::string> StatsdDatagrams(const Families& before, const Families& now,
                                         const StatsdTarget& target) {
  const size_t bytes_max =
      target.unix_socket.empty() ? kStatsdDatagramBytes : kStatsdUnixDatagramBytes;
  std::vector<std::string> datagrams;
  for (const Families::Family& family : now.all()) {
    if (!family.shown) continue;
    for (const std::string& line : StatsdLines(family, before, target)) {
      if (datagrams.empty() || datagrams.back().size() + line.size() > bytes_max) {
        datagrams.emplace_back();
      }
      datagrams.back() += line;
    }
  }
  return datagrams;
}

void StatsdSender::Push(const Families& before, const Families& now) {
  if (lookup_ != nullptr) Fail("its name was not resolved in time");
  if (!queued_.empty()) Fail("it does not read its socket");
  for (std::string& datagram : StatsdDatagrams(before, now, target_))
    queued_.push_back(std::move(datagram));
  if (!target_.unix_socket.empty()) {
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    target_.unix_socket.copy(address.sun_path, sizeof address.sun_path - 1);
    return SendTo(reinterpret_cast<const sockaddr*>(&address), sizeof address);
  }
  lookup_ = std::make_unique<HostLookup>(loop_, target_.host, [this](const HostAddresses& found) {
    SendToHost(found);
    lookup_.reset();
  });
}

void StatsdSender::SendToHost(const HostAddresses& found) {
  if (found.addresses.empty()) return Fail(gai_strerror(found.error));
  // Collectors on `localhost` often listen only on IPv4.
  auto chosen = std::ranges::find(found.addresses, AF_INET, &sockaddr_storage::ss_family);
  if (chosen == found.addresses.end()) chosen = found.addresses.begin();
  SocketAddress address = SocketAddress::FromSockaddr(*chosen);
  address.port = target_.port;
  sockaddr_storage to{};
  const socklen_t size = address.ToSockaddr(to);
  SendTo(reinterpret_cast<const sockaddr*>(&to), size);
}

void StatsdSender::SendTo(const sockaddr* address, socklen_t size) {
  socket_ = Socket(socket(address->sa_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (socket_.fd() < 0 || connect(socket_.fd(), address, size) != 0)
    return Fail(std::strerror(errno));
  writable_.Init(this, uv_poll_init, loop_, socket_.fd());
  SendQueued();
}

void StatsdSender::SendQueued() {
  for (; !queued_.empty(); queued_.pop_front()) {
    if (send(socket_.fd(), queued_.front().data(), queued_.front().size(), 0) >= 0) continue;
    if (errno != EAGAIN) return Fail(std::strerror(errno));
    // By default, a Unix socket holds only ten datagrams.
    uv_poll_start(writable_.get(), UV_WRITABLE, [](uv_poll_t* poll, int, int) {
      static_cast<StatsdSender*>(poll->data)->SendQueued();
    });
    return;
  }
  Close();
  is_failing_ = false;
}

void StatsdSender::Close() {
  queued_.clear();
  writable_.Close();
  socket_ = Socket();
}

void StatsdSender::Fail(const std::string& why) {
  Close();
  ++failures_;
  if (std::exchange(is_failing_, true)) return;
  PHAROS_LOG(kWarn, "agent.telemetry", "Cannot send metrics: %s error=%s",
             target_.unix_socket.empty()
                 ? absl::StrFormat("host=%s port=%d", target_.host, target_.port)
                 : "socket=" + target_.unix_socket,
             why);
}

}  // namespace pharos::agent
