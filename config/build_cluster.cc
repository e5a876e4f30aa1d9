#include "config/build_cluster.h"

#include <limits>
#include <string>

#include "absl/strings/str_cat.h"
#include "config/int_max.h"

namespace pharos::agent {
namespace {

constexpr int kTopicsMax = 65'536;
constexpr int64_t kInflightBytesLeast = int64_t{64} << 10;
constexpr int64_t kOctetsLeast = int64_t{1} << 20;
constexpr int64_t kOctetsMost = int64_t{16} << 30;

void BuildReplica(const Settings& settings, const Config& config, ClusterConfig& cluster) {
  std::string replica = "full";
  settings.Read("catalog_replica", replica);
  if (replica != "full" && replica != "on-demand") {
    settings.Problem("catalog_replica", absl::StrCat("catalog_replica is \"", replica,
                                                     "\"; expected \"full\" or \"on-demand\""));
  } else if (replica == "on-demand" && (config.server || config.dev_mode)) {
    settings.Problem("catalog_replica",
                     "catalog_replica is \"on-demand\", but a server holds the full catalog; "
                     "expected \"full\" or server = false");
  } else if (replica == "on-demand") {
    cluster.replica = CatalogReplica::kOnDemand;
  }
  settings.Read("prefetch_services", cluster.prefetch_services);
  settings.Read("on_demand.idle_timeout", cluster.parts.idle_timeout);
  settings.ReadInt("on_demand.max_topics", 1, kTopicsMax, cluster.parts.topics_max);
  settings.ReadInt("on_demand.max_bytes", kOctetsLeast, kOctetsMost, cluster.parts.octets_max);
}

}  // namespace

void BuildCluster(const Settings& settings, Config& config) {
  ClusterConfig& cluster = config.cluster;
  settings.ReadInt("performance.raft_multiplier", 1, 10, cluster.raft_multiplier);
  settings.Read("performance.rpc_hold_timeout", cluster.hold_timeout);
  settings.ReadInt("raft_snapshot_threshold", 1, kIntMax, cluster.snapshot_threshold);
  settings.ReadInt("raft_trailing_logs", 1, kIntMax, cluster.trailing_logs);
  settings.ReadInt("raft_snapshot_bytes", kOctetsLeast, kOctetsMost, cluster.snapshot_bytes);
  settings.ReadInt("raft_trailing_bytes", kOctetsLeast, kOctetsMost, cluster.trailing_bytes);
  settings.ReadInt("raft_inflight_bytes", kInflightBytesLeast, kOctetsMost, cluster.inflight_bytes);
  settings.ReadInt("limits.state_max_bytes", int64_t{0}, INT64_MAX, cluster.state_bytes_max);
  settings.ReadInt("raft_queue_bytes", kOctetsLeast, kOctetsMost, cluster.queue_bytes);
  settings.ReadInt("raft_incoming_snapshot_bytes", kOctetsLeast, kOctetsMost,
                   cluster.incoming_snapshot_bytes);
  settings.Read("autopilot.cleanup_dead_servers", cluster.autopilot.cleanup_dead_servers);
  settings.Read("autopilot.last_contact_threshold", cluster.autopilot.last_contact_threshold);
  settings.ReadInt("autopilot.max_trailing_logs", 0, kIntMax, cluster.autopilot.max_trailing_logs);
  settings.ReadInt("autopilot.min_quorum", 0, kIntMax, cluster.autopilot.min_quorum);
  settings.Read("autopilot.server_stabilization_time", cluster.autopilot.server_stabilization_time);
  BuildReplica(settings, config, cluster);
  settings.ReadInt("limits.rpc_max_conns_per_client", std::numeric_limits<int>::min(), kIntMax,
                   cluster.connections_per_client_max);
  settings.Read("limits.rpc_handshake_timeout", cluster.handshake_timeout);
}

}  // namespace pharos::agent
