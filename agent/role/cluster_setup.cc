#include "agent/role/cluster_setup.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"
#include "base/log/fault.h"
#include "base/sockets/ip_address.h"
#include "base/storage/store_later.h"
#include "base/text/text.h"
#include "base/version.h"
#include "cluster/gossip/wire/keyring.h"
#include "cluster/members/gossip_tags.h"
#include "cluster/members/node_contacts.h"
#include "net/tls/certificate_authority.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

// Of one step of raft_multiplier, whose default is 5; below the least, a busy machine alone would
// make servers take each other for dead.
constexpr uint32_t kElectionStepMs = 100;
constexpr uint32_t kElectionLeastMs = 300;
constexpr uint32_t kHeartbeatsInElection = 5;
// What gossip has to find servers in before those of retry_join are asked.
constexpr absl::Duration kGossipTakes = absl::Seconds(2);
// The same for other datacenters, before they are said not to exist.
constexpr absl::Duration kWanJoinTakes = absl::Minutes(10);

}  // namespace

cluster::PeerTls MakePeerTls(const Config& config) {
  const ClusterConfig& cluster = config.cluster;
  return {.source = std::make_shared<TlsSource>("the server port", cluster.tls),
          .verify_incoming = cluster.verify_incoming,
          .verify_outgoing = cluster.verify_outgoing,
          .verify_server_hostname = cluster.verify_server_hostname,
          .datacenter = config.datacenter,
          .domain = std::string(absl::StripSuffix(config.dns.domain, ".")),
          .issues = cluster.auto_encrypt.allow_tls,
          .issuer = cluster.auto_encrypt.root_cert,
          .gossip_keys = std::make_shared<cluster::GossipKeys>(
              config.gossip.verify_incoming, StableHash(gossip::DigestOfKey("")))};
}

void ReportServerName(const cluster::PeerTls& tls) {
  if (!tls.verify_server_hostname || !tls.has_certificate()) return;
  constexpr size_t kCertificateBytesMax = size_t{1} << 20;
  const std::string path = tls.source->settings().cert_file;
  ReadLater(path, [path, name = tls.ServerName()] {
    const absl::StatusOr<std::string> pem = ReadFile(path, kCertificateBytesMax);
    // TlsSource reports a file that cannot be read.
    if (!pem.ok()) return;
    ReportFault(FaultKind::kNoServerCertificate,
                CanBeServer(*pem, name)
                    ? absl::OkStatus()
                    : absl::FailedPreconditionError(absl::StrFormat(
                          "%s is not a certificate for %s (verify_server_hostname)", path, name)));
  });
}

std::string JoinAddress(const std::string& given, const Ports& ports) {
  std::string host = given, port;
  const size_t bracket = given.rfind(']');
  const size_t colon = given.rfind(':');
  const bool bare_v6 =
      bracket == std::string::npos && std::count(given.begin(), given.end(), ':') > 1;
  if (colon != std::string::npos && !bare_v6 && (bracket == std::string::npos || colon > bracket)) {
    host = given.substr(0, colon);
    port = given.substr(colon + 1);
  }
  if (bare_v6) host = absl::StrCat("[", given, "]");
  if (port.empty() || port == absl::StrCat(ports.serf_lan)) port = absl::StrCat(ports.server);
  return absl::StrCat(host, ":", port);
}

std::optional<std::string> ServerAddressOf(const gossip::Member& member) {
  int port = 0;
  if (member.Tag(cluster::kRoleTag) != cluster::kRole || member.Tag(cluster::kServerTag) != "1" ||
      !absl::SimpleAtoi(member.Tag("port"), &port) || port <= 0 || port > 65535) {
    return std::nullopt;
  }
  return SocketAddress{.ip = member.address.ip, .port = static_cast<uint16_t>(port)}.ToString();
}

cluster::ReplicaOptions MakeReplicaOptions(const Config& config, const cluster::PeerTls& tls) {
  cluster::ReplicaOptions options;
  options.datacenter = config.datacenter;
  options.node_name = config.node_name;
  options.data_dir = config.data_dir;
  for (const std::string& join : config.cluster.retry_join) {
    options.join.push_back(JoinAddress(join, config.ports));
  }
  options.join_after = config.ports.serf_lan > 0 ? kGossipTakes : absl::ZeroDuration();
  options.is_restart_in_place = config.gossip.lan.is_restart_in_place;
  options.tls = tls;
  options.hold = config.cluster.hold_timeout;
  options.max_stale = config.dns.max_stale;
  options.pulses_only = IsOnDemand(config);
  options.queue_bytes = static_cast<uint64_t>(config.cluster.queue_bytes);
  return options;
}

cluster::PartCacheOptions MakePartCacheOptions(const Config& config, const cluster::PeerTls& tls) {
  cluster::PartCacheOptions options;
  options.datacenter = config.datacenter;
  options.tls = tls;
  options.translate = config.translate_wan_addrs;
  options.max_stale = config.dns.max_stale;
  options.idle = config.cluster.parts.idle_timeout;
  options.hold = config.cluster.hold_timeout;
  options.connect_early = config.server;
  const PoolConfig& wan = config.gossip.wan;
  if (config.server && !(wan.retry_join.empty() && wan.start_join.empty())) {
    options.settle = kWanJoinTakes;
  }
  options.parts_max = static_cast<size_t>(config.cluster.parts.topics_max);
  options.octets_max = static_cast<size_t>(config.cluster.parts.octets_max);
  if (IsClient(config)) options.data_dir = config.data_dir;
  if (!IsOnDemand(config)) return options;
  options.own = true;
  options.own_always.push_back(registry::Topic::WholeNode(registry::LowerCase(config.node_name)));
  for (const std::string& service : config.cluster.prefetch_services) {
    options.own_always.push_back(registry::Topic::Service(registry::LowerCase(service)));
  }
  return options;
}

cluster::ServerCatalogOptions MakeServerCatalogOptions(const Config& config,
                                                       const std::string& node_id,
                                                       const cluster::PeerTls& tls) {
  cluster::ServerCatalogOptions options;
  options.datacenter = config.datacenter;
  options.node_name = config.node_name;
  options.node_id = node_id;
  options.node_key = cluster::NodeKey(config.node_name, node_id, config.advertise_addr.ToString());
  options.version = kApiVersion;
  options.hold = config.cluster.hold_timeout;
  options.max_stale = config.dns.max_stale;
  options.election_timeout_ms = std::max(
      kElectionLeastMs, kElectionStepMs * static_cast<uint32_t>(config.cluster.raft_multiplier));
  options.heartbeat_ms = options.election_timeout_ms / kHeartbeatsInElection;
  options.snapshot_entries = config.cluster.snapshot_threshold;
  options.trailing_entries = config.cluster.trailing_logs;
  options.snapshot_bytes = static_cast<uint64_t>(config.cluster.snapshot_bytes);
  options.trailing_bytes = static_cast<uint64_t>(config.cluster.trailing_bytes);
  options.inflight_bytes = static_cast<uint64_t>(config.cluster.inflight_bytes);
  options.queue_bytes = static_cast<uint64_t>(config.cluster.queue_bytes);
  options.state_bytes_max = static_cast<uint64_t>(config.cluster.state_bytes_max);
  options.incoming_snapshot_bytes = static_cast<uint64_t>(config.cluster.incoming_snapshot_bytes);
  options.connections_per_client_max =
      static_cast<size_t>(std::max(config.cluster.connections_per_client_max, 0));
  options.handshake_timeout = config.cluster.handshake_timeout;
  options.issuer_key = config.cluster.auto_encrypt.private_key;
  options.issued_lifetime = config.cluster.auto_encrypt.lifetime;
  const AutopilotConfig& autopilot = config.cluster.autopilot;
  options.autopilot = {
      .cleanup_dead_servers = autopilot.cleanup_dead_servers,
      .last_contact_threshold = autopilot.last_contact_threshold,
      .max_trailing_logs = static_cast<uint64_t>(autopilot.max_trailing_logs),
      .min_quorum = static_cast<uint32_t>(autopilot.min_quorum),
      .server_stabilization_time = autopilot.server_stabilization_time,
      .redundancy_zone_tag = "",
      .upgrade_version_tag = "",
  };
  if (!config.server) return options;
  if (config.ports.server > 0) {
    const auto port = static_cast<uint16_t>(config.ports.server);
    options.address = SocketAddress{.ip = config.advertise_addr, .port = port}.ToString();
    options.listen = SocketAddress{.ip = config.bind_addr, .port = port}.ToString();
    // Else the pool is joined, and tells of the servers in it.
    if (config.ports.serf_lan <= 0) {
      options.alone = config.data_dir.empty();
      for (const std::string& join : config.cluster.retry_join) {
        options.join.push_back(JoinAddress(join, config.ports));
      }
    }
  }
  options.tls = tls;
  options.closed = config.closed.server_port;
  if (config.data_dir.empty()) return options;
  options.data_dir = config.data_dir;
  options.bootstrap = config.bootstrap;
  options.bootstrap_expect = config.bootstrap_expect;
  return options;
}

bool MayJoinCluster(const Config& config) {
  if (!config.server) return IsClient(config);
  return config.ports.server > 0 &&
         (config.data_dir.empty() ? config.ports.serf_lan > 0 : !config.bootstrap);
}

bool IsGone(const gossip::MemberEvent& event) {
  using Kind = gossip::MemberEvent::Kind;
  return event.kind == Kind::kLeave || event.kind == Kind::kReap;
}

cluster::JoinResult FindJoinedServers(const gossip::Serf& serf, gossip::JoinReason reason,
                                      const gossip::JoinedAddresses& addresses, int server_port) {
  std::map<std::string, const gossip::Member*> members, servers;  // By gossip and server address.
  for (const auto& [name, member] : serf.members()) {
    if (member.status != gossip::MemberStatus::kAlive) continue;
    members[member.address.ToString()] = &member;
    if (const auto address = ServerAddressOf(member)) servers[*address] = &member;
  }
  cluster::JoinResult join{{}, reason == gossip::JoinReason::kCommand};
  for (const auto& [address, has_answered] : addresses) {
    const gossip::Member* const member = members[address.ToString()];
    if (member == &serf.self() || (join.is_command && !has_answered)) continue;
    if (member == nullptr)
      join.servers.insert(SocketAddress{address.ip, static_cast<uint16_t>(server_port)}.ToString());
    // A load balancer or NAT hides which server of the LAN pool has answered.
    const bool may_be_any = member == nullptr && has_answered && !address.ip.IsLoopback() &&
                            !ServerAddressOf(serf.self());
    const std::string id = member == nullptr ? "" : member->Tag(cluster::kClusterIdTag);
    const bool is_client = member != nullptr && !ServerAddressOf(*member);
    for (const auto& [server_address, server] : servers) {
      if (may_be_any || server == member ||
          (!id.empty() && server->Tag(cluster::kClusterIdTag) == id))
        (may_be_any  ? join.guessed
         : is_client ? join.via_clients
                     : join.servers)
            .insert(server_address);
    }
  }
  const auto is_known = [&join](const std::string& each) {
    return !join.servers.insert(each).second;
  };
  std::erase_if(join.via_clients, is_known);
  std::erase_if(join.guessed, is_known);
  return join;
}

}  // namespace pharos::agent
