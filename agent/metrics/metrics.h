// All that an agent counts, read together.
#pragma once

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "agent/listen/query_taps.h"
#include "agent/listen/zone_publisher.h"
#include "agent/local/local_agent.h"
#include "agent/metrics/consul_names.h"
#include "agent/metrics/expiry_metrics.h"
#include "agent/metrics/families.h"
#include "agent/metrics/gossip_metrics.h"
#include "agent/metrics/history.h"
#include "agent/metrics/statsd.h"
#include "base/clock.h"
#include "base/subscription.h"
#include "base/threads/loop_meter.h"
#include "cluster/catalog/catalog_access.h"
#include "dns/forward/io/shared_resolver.h"
#include "dns/kernel_cache/kernel_cache.h"
#include "dns/transport/server.h"
#include "dns/xdp/front_end.h"
#include "http/server/server.h"

namespace pharos::discovery::v1 {
class GetMetricsResponse;
}
namespace pharos::acl {
struct LoginCounters;
}
namespace pharos::rpc {
class Server;
}

namespace pharos::agent {

class Metrics {
 public:
  // How long the intervals are that the JSON form tells of.
  static constexpr absl::Duration kInterval = absl::Seconds(10);

  // What is borrowed outlives this.
  Metrics(const cluster::CatalogAccess& catalog, LocalAgent& local, const Clock& clock,
          TelemetryOptions options);

  // What counts beside the catalog and what is registered here; null for what there is not.
  struct Sources {
    dns::Server* dns = nullptr;
    dns::SharedResolver* resolver = nullptr;  // There where there is DNS.
    http::Server* http = nullptr;
    const rpc::Server* grpc = nullptr;
    const QueryTaps* taps = nullptr;
    const ZonePublisher* zones = nullptr;
    dns::XdpFrontEnd* xdp = nullptr;
    dns::KernelCache* kernel_cache = nullptr;
    const cluster::PartCacheCounters* parts = nullptr;
    const acl::LoginCounters* logins = nullptr;  // On servers.
    // Called on the control loop.
    std::function<std::vector<Credential>()> credentials = [] { return std::vector<Credential>(); };
    // What the pools counted last.
    std::function<std::vector<PoolFigures>()> pools = [] { return std::vector<PoolFigures>(); };
  };
  // While the token lives, reads them too, and pushes each interval to `targets`. The token ends
  // before any of them. From the main thread.
  Subscription Start(Sources sources, const std::vector<StatsdTarget>& targets);

  // From the main thread: what is shown from now on.
  void SetFilter(std::vector<std::string> prefix_filter);

  // On the control loop.
  std::string Text();
  // Adds those of which the name begins so, by name; of durations, their count and sum.
  void List(const std::string& prefix, discovery::v1::GetMetricsResponse& response);
  std::string Json(JsonWriter json);
  // The last hour of what the web interface draws.
  std::string HistoryJson(JsonWriter json) const;
  // The measured length of the last interval, which a stall makes longer than kInterval.
  double interval_s() const { return interval_s_; }
  // Calls `listener` now and at the end of each interval with its JSON as one line, until it
  // returns false.
  using Listener = std::function<bool(const std::string& line)>;
  void Follow(Listener listener);
  // Ends an interval and begins the next.
  void Tick();

 private:
  Families Collect();

  const cluster::CatalogAccess& catalog_;
  LocalAgent& local_;
  const Clock& clock_;
  const absl::Time started_;
  TelemetryOptions options_;  // Of the control loop.
  Sources sources_;
  std::optional<LoopMeter> control_loop_;
  // The readings at both ends of the last whole interval; of the control loop.
  Families before_, last_;
  absl::Time interval_end_;
  MonotonicTime interval_began_;  // Of the current one.
  double interval_s_ = absl::ToDoubleSeconds(kInterval);
  std::vector<Listener> listeners_;
  MetricsHistory history_;
  std::list<StatsdSender> statsd_;
};

}  // namespace pharos::agent
