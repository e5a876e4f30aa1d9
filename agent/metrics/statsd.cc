#include "agent/metrics/statsd.h"

#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/ip_address.h"
#include "base/log.h"
#include "base/socket.h"

namespace pharos::agent {
namespace {

constexpr size_t kStatsdDatagramBytes = 1400;

// Without the characters that separate lines, fields and tags.
std::string StatsdWord(std::string text, std::string_view also = "") {
  const auto separates = [also](char c) {
    return absl::ascii_iscntrl(static_cast<unsigned char>(c)) || c == ' ' || c == '|' || c == ',' ||
           also.find(c) != std::string_view::npos;
  };
  std::ranges::replace_if(text, separates, '_');
  return text;
}

// `VALUE|TYPE`, and the sample rate if there is one; empty if nothing happened.
std::string StatsdValue(const Families::Family& family, size_t i, const Labels& labels,
                        const Families& before) {
  const prometheus::ClientMetric& metric = family.metrics.metric[i];
  if (family.metrics.type == prometheus::MetricType::Gauge) {
    return std::isfinite(metric.gauge.value) ? absl::StrFormat("%.15g|g", metric.gauge.value) : "";
  }
  if (family.metrics.type == prometheus::MetricType::Counter) {
    const prometheus::ClientMetric* earlier = before.Find(family.metrics.name, labels);
    const double added = metric.counter.value - (earlier == nullptr ? 0 : earlier->counter.value);
    return added > 0 ? absl::StrFormat("%.15g|c", added) : "";
  }
  // One sample with the mean stands for all events of the interval.
  const Families::Timing& timing = family.timings[i];
  const Families::Timing* earlier = before.FindTiming(family.metrics.name, labels);
  const double events = timing.events - (earlier == nullptr ? 0 : earlier->events);
  if (events <= 0) return "";
  Durations durations =
      timing.durations.Since(earlier == nullptr ? Durations() : earlier->durations);
  if (durations.count() == 0) durations = timing.durations;
  return absl::StrFormat("%.6f|ms|@%.10f", 1000 * durations.mean_s(), 1 / events);
}

}  // namespace

std::vector<std::string> StatsdDatagrams(const Families& before, const Families& now,
                                         const StatsdTarget& target) {
  std::vector<std::string> datagrams;
  for (const Families::Family& family : now.all()) {
    if (!family.shown) continue;
    for (const auto& [labels, i] : family.by_labels) {
      const std::string value = StatsdValue(family, i, labels, before);
      if (value.empty()) continue;
      std::string line = StatsdWord(family.dotted, ":");
      std::vector<std::string> tags;
      tags.reserve(target.tags.size() + labels.size());
      for (const std::string& tag : target.tags) tags.push_back(StatsdWord(tag));
      for (const auto& [name, text] : labels) {
        if (target.has_tags) tags.push_back(name + ":" + StatsdWord(text));
        if (!target.has_tags) absl::StrAppend(&line, ".", StatsdWord(text, ":"));
      }
      absl::StrAppend(&line, ":", value, tags.empty() ? "" : "|#", absl::StrJoin(tags, ","), "\n");
      if (datagrams.empty() || datagrams.back().size() + line.size() > kStatsdDatagramBytes) {
        datagrams.emplace_back();
      }
      datagrams.back() += line;
    }
  }
  return datagrams;
}

void StatsdSender::Push(const Families& before, const Families& now) {
  if (lookup_ != nullptr) Fail("its name was not resolved in time");
  lookup_ = std::make_unique<HostLookup>(
      loop_, target_.host,
      [this, datagrams = StatsdDatagrams(before, now, target_)](const HostAddresses& found) {
        Send(found, datagrams);
        lookup_.reset();
      });
}

void StatsdSender::Send(const HostAddresses& found, const std::vector<std::string>& datagrams) {
  if (found.addresses.empty()) return Fail(gai_strerror(found.error));
  // Collectors on `localhost` often listen only on IPv4.
  auto chosen = std::ranges::find(found.addresses, AF_INET, &sockaddr_storage::ss_family);
  if (chosen == found.addresses.end()) chosen = found.addresses.begin();
  SocketAddress address = SocketAddress::FromSockaddr(*chosen);
  address.port = target_.port;
  sockaddr_storage to{};
  const socklen_t size = address.ToSockaddr(to);
  const Socket udp(socket(to.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (connect(udp.fd(), reinterpret_cast<const sockaddr*>(&to), size) != 0) {
    return Fail(std::strerror(errno));
  }
  for (const std::string& datagram : datagrams) {
    if (send(udp.fd(), datagram.data(), datagram.size(), 0) < 0) return Fail(std::strerror(errno));
  }
  is_failing_ = false;
}

void StatsdSender::Fail(const std::string& why) {
  ++failures_;
  if (std::exchange(is_failing_, true)) return;
  PHAROS_LOG(kWarn, "agent.telemetry", "Cannot send metrics: host=%s port=%d error=%s",
             target_.host, target_.port, why);
}

}  // namespace pharos::agent
