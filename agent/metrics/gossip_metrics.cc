#include "agent/metrics/gossip_metrics.h"

namespace pharos::agent {
namespace {

using gossip::MemberStatus;

constexpr std::pair<MemberStatus, const char*> kStatuses[] = {{MemberStatus::kAlive, "alive"},
                                                              {MemberStatus::kLeaving, "leaving"},
                                                              {MemberStatus::kLeft, "left"},
                                                              {MemberStatus::kFailed, "failed"}};

void CollectMembers(const PoolFigures& pool, Families& families) {
  const Labels labels = {{"pool", pool.pool}};
  for (const auto& [status, name] : kStatuses) {
    const auto found = pool.members.find(status);
    families.Gauge("pharos_gossip_members", "Members of the pool, by status.",
                   found == pool.members.end() ? 0 : static_cast<double>(found->second),
                   {{"pool", pool.pool}, {"status", name}});
  }
  families.Gauge(
      "pharos_gossip_health_score",
      "Local health score, 0 (healthy) to 7; a higher score delays suspecting other nodes.",
      pool.health_score, labels);
  families.Counter("pharos_gossip_flaps_total",
                   "Members that recovered within a minute of failing.", pool.serf.flaps, labels);
  families.Counter("pharos_gossip_conflicts_total", "Node name conflicts.", pool.swim.conflicts,
                   labels);
  families.Counter("pharos_gossip_members_refused_total", "Nodes refused at the member limit.",
                   pool.serf.members_refused + pool.swim.nodes_refused, labels);
}

void CollectFailureDetection(const PoolFigures& pool, Families& families) {
  const Labels labels = {{"pool", pool.pool}};
  const gossip::SwimCounters& swim = pool.swim;
  families.Counter("pharos_gossip_probes_total", "Probes started.", swim.probes, labels);
  families.Counter("pharos_gossip_probe_failures_total",
                   "Probes with no direct, indirect or TCP response.", swim.probes_failed, labels);
  families.Counter("pharos_gossip_udp_broken_total",
                   "Probes answered only over TCP, which indicates UDP loss.", swim.tcp_only,
                   labels);
  families.Counter("pharos_gossip_refutations_total",
                   "Accusations against this node that it refuted.", swim.refuted, labels);
  families.Counter("pharos_gossip_suspicions_timed_out_total",
                   "Suspected members that this node declared dead.", swim.dead_by_us, labels);
  families.Counter("pharos_gossip_stalls_total",
                   "Times this process stalled. No node is suspected because of a stall.",
                   swim.stalls, labels);
  families.Counter("pharos_gossip_stalled_seconds_total", "Time this process spent stalled.",
                   absl::ToDoubleSeconds(swim.stalled), labels);
  families.Gauge("pharos_gossip_loop_lag_seconds",
                 "Delay of the gossip thread's most recent timer.",
                 absl::ToDoubleSeconds(pool.network.lag), labels);
  const std::string accusations = "pharos_gossip_accusations_total";
  const std::string help =
      "Failure accusations that this node made or received, by accuser and accused.";
  // There is none in a healthy pool.
  families.Declare(accusations, "pharos.gossip.accusations", help, prometheus::MetricType::Counter);
  for (const auto& [who, count] : pool.accusations) {
    families.Counter(accusations, help, count,
                     {{"pool", pool.pool}, {"from", who.first}, {"about", who.second}});
  }
}

void CollectTraffic(const PoolFigures& pool, Families& families) {
  const Labels labels = {{"pool", pool.pool}};
  const Labels in = {{"pool", pool.pool}, {"direction", "in"}};
  const Labels out = {{"pool", pool.pool}, {"direction", "out"}};
  const gossip::PoolCounters& network = pool.network;
  families.Counter("pharos_gossip_packets_total", "UDP gossip packets.", network.packets_in, in);
  families.Counter("pharos_gossip_packets_total", "UDP gossip packets.", network.packets_out, out);
  families.Counter("pharos_gossip_packet_octets_total", "Bytes of UDP gossip traffic.",
                   network.octets_in, in);
  families.Counter("pharos_gossip_packet_octets_total", "Bytes of UDP gossip traffic.",
                   network.octets_out, out);
  families.Counter("pharos_gossip_streams_total", "TCP gossip connections.", network.streams_in,
                   in);
  families.Counter("pharos_gossip_streams_total", "TCP gossip connections.", network.streams_out,
                   out);
  families.Counter("pharos_gossip_stream_octets_total", "Bytes of TCP gossip traffic.",
                   network.stream_octets_in, in);
  families.Counter("pharos_gossip_stream_octets_total", "Bytes of TCP gossip traffic.",
                   network.stream_octets_out, out);
  families.Counter("pharos_gossip_refused_total",
                   "Packets and streams rejected as malformed or incorrectly encrypted.",
                   network.packets_refused, labels);
  families.Counter("pharos_gossip_malformed_total", "Malformed messages.",
                   pool.swim.messages_malformed, labels);
  families.Counter("pharos_gossip_packets_unsent_total",
                   "UDP gossip packets that could not be sent.", network.packets_unsent, labels);
  families.Counter("pharos_gossip_streams_refused_total",
                   "TCP connections closed because 128 were open or memory was short.",
                   network.streams_refused, labels);
  families.Counter("pharos_gossip_relays_refused_total",
                   "Indirect pings not relayed because 1,024 were in flight.",
                   pool.swim.relays_refused, labels);
  const std::pair<const char*, size_t> kQueues[] = {{"membership", pool.broadcasts_queued},
                                                    {"intent", pool.intents_queued},
                                                    {"event", pool.events_queued},
                                                    {"query", pool.queries_queued}};
  for (const auto& [queue, size] : kQueues) {
    families.Gauge("pharos_gossip_queue", "Messages queued for gossip.", size,
                   {{"pool", pool.pool}, {"queue", queue}});
  }
  families.Counter("pharos_gossip_queue_dropped_total", "Messages dropped from full queues.",
                   pool.broadcasts_dropped, labels);
}

}  // namespace

PoolFigures ReadFigures(const std::string& name, const gossip::Pool& pool) {
  const gossip::Serf& serf = pool.serf();
  PoolFigures figures{.pool = name,
                      .members = {},
                      .serf = serf.counters(),
                      .swim = serf.swim().counters(),
                      .network = pool.counters(),
                      .intents_queued = serf.intents_queued(),
                      .events_queued = serf.events_queued(),
                      .queries_queued = serf.queries_queued(),
                      .broadcasts_queued = serf.swim().broadcasts_waiting(),
                      .broadcasts_dropped = serf.broadcasts_dropped(),
                      .health_score = serf.swim().health_score(),
                      .coordinate_resets = serf.coordinate_resets(),
                      .accusations = serf.swim().accusations()};
  for (const auto& [member_name, member] : serf.members()) ++figures.members[member.status];
  return figures;
}

void CollectGossip(const std::vector<PoolFigures>& pools, Families& families) {
  for (const PoolFigures& pool : pools) {
    CollectMembers(pool, families);
    CollectFailureDetection(pool, families);
    CollectTraffic(pool, families);
  }
}

}  // namespace pharos::agent
