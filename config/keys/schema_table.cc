// Every configuration key, in one row each. Its default is the initial value of its member in
// config/config.h. Rows are applied in this order, so of two keys for one member the later wins.
// A security setting is declared in its row, with Protect and Record (config/schema.h).

#include <algorithm>
#include <climits>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "config/keys/key_rows.h"
#include "config/keys/rules.h"
#include "http/server/origin.h"

#define MEMBER(path) (+[](Config & config) -> auto& { return config.path; })
#define GUARD(call) (+[](const Config& config, Guards& guards) { guards.call; })
#define LISTENER(...) \
  (+[](const Config& config, Guards& guards) { AddListenerGuards(guards, __VA_ARGS__); })

// Keys that exist once for each port, and once for each gossip pool.
// NOLINTBEGIN(bugprone-macro-parentheses): the argument is a path of members.
#define TLS_ROWS(prefix, tls)                                                                   \
  TlsRow(prefix "ca_file", MEMBER(tls.ca_file)), TlsRow(prefix "ca_path", MEMBER(tls.ca_path)), \
      TlsRow(prefix "cert_file", MEMBER(tls.cert_file)),                                        \
      TlsRow(prefix "key_file", MEMBER(tls.key_file)),                                          \
      TlsRow(prefix "tls_min_version", MEMBER(tls.min_version)),                                \
      TlsRow(prefix "tls_cipher_suites", MEMBER(tls.cipher_suites))
#define GOSSIP_ROWS(prefix, pool)                                                          \
  Row(prefix "gossip_interval", kRestart, MEMBER(pool.gossip_interval), kGossipTimeMin),   \
      Row(prefix "probe_interval", kRestart, MEMBER(pool.probe_interval), kGossipTimeMin), \
      Row(prefix "probe_timeout", kRestart, MEMBER(pool.probe_timeout), kGossipTimeMin),   \
      Row(prefix "gossip_nodes", kRestart, MEMBER(pool.gossip_nodes), 1, 1'000'000),       \
      Row(prefix "retransmit_mult", kRestart, MEMBER(pool.retransmit_multiplier), 1, 100), \
      Row(prefix "suspicion_mult", kRestart, MEMBER(pool.suspicion_multiplier), 1, 100)
// NOLINTEND(bugprone-macro-parentheses)

namespace pharos::agent {
namespace {

using enum KeyType;
using enum Change;
using enum SecuritySetting::Guard;

constexpr int64_t kIntMax = INT_MAX, kMiB = 1 << 20, kGiB = 1 << 30;
constexpr int64_t kTtlMax = INT32_MAX;  // RFC 2181 section 8.
constexpr int64_t kRateMax = 1'000'000;
constexpr absl::Duration kGossipTimeMin = absl::Milliseconds(10);

constexpr std::string_view kNoRateLimit = "the rate limit is not enforced";
constexpr std::string_view kNotSent =
    "metrics are not pushed there; use statsd_address or dogstatsd_addr, or read /v1/agent/metrics";
constexpr std::string_view kVotes = "this server is a voter and counts toward the quorum";

std::string NameInBlock(std::string_view path) {
  return std::string(path.substr(path.rfind('.') + 1));
}

// A top-level key is protected together with its newer name in tls.defaults.
template <typename T>
Key TlsRow(std::string_view path, MemberOf<T> member) {
  Key row = Row(path, kReload, member);
  if (!path.starts_with("tls.")) return row;
  if (!path.starts_with("tls.defaults.")) return std::move(row).Protect(kStaysOnceSet);
  return std::move(row).Protect(kStaysOnceSet, {NameInBlock(path)});
}

// A verify_* key of one port, which is protected together with the keys for all ports.
Key VerifyRow(std::string_view path, MemberOf<bool> member) {
  const std::string name = NameInBlock(path);
  return Row(path, kRestart, member).Protect(kStaysOn, {name, "tls.defaults." + name});
}

void AddListenerGuards(Guards& guards, const std::string& name, bool listens, bool verifies,
                       const std::vector<ListenAddress>& addresses) {
  const auto is_unix = [](const ListenAddress& at) { return !at.unix_path.empty(); };
  const auto is_local = [&](const ListenAddress& at) { return is_unix(at) || at.ip.IsLoopback(); };
  const auto is_wildcard = [&](const ListenAddress& at) {
    return !is_unix(at) && at.ip.IsUnspecified();
  };
  guards.Api(!listens, name + " is off");
  guards.Api(!listens || verifies, name + " requires a client certificate");
  guards.Api(!listens || std::ranges::all_of(addresses, is_unix), name + " has no TCP port");
  guards.Api(!listens || std::ranges::all_of(addresses, is_local), name + " is local");
  guards.Api(!listens || std::ranges::none_of(addresses, is_wildcard),
             name + " has no wildcard address");
}

void AddWritersGuard(const Config& config, Guards& guards) {
  const std::vector<std::string>& networks = config.http.allow_write_http_from;
  const std::set<std::string> sorted(networks.begin(), networks.end());
  guards.Api(!sorted.empty(), "allow_write_http_from " + absl::StrJoin(sorted, " "));
}

void AddBlockedEndpointGuards(const Config& config, Guards& guards) {
  for (const std::string& path : config.http.block_endpoints)
    guards.Api(true, "block_endpoints " + path);
}

}  // namespace

const std::vector<Key>& KeysInOrderOfReading() {
  static const auto& keys = *new std::vector<Key>{
      // Node.
      Row("datacenter", kRestart, MEMBER(datacenter)),
      Derive([](Config& config) { config.primary_datacenter = config.datacenter; }),
      Row("primary_datacenter", kRestart, MEMBER(primary_datacenter)),
      Custom("node_name", kText, kRestart, ReadNodeName),
      Row("node_id", kRestart, MEMBER(node_id)),
      Row("node_meta", kReload, MEMBER(node_meta)),
      Row("locality.region", kRestart, MEMBER(locality.region)),
      Row("locality.zone", kRestart, MEMBER(locality.zone)),
      Row("data_dir", kRestart, MEMBER(data_dir)),
      Row("pid_file", kRestart, MEMBER(pid_file)),
      Row("auto_reload_config", kRestart, MEMBER(auto_reload)),
      Row("server", kRestart, MEMBER(server)),
      Row("bootstrap", kRestart, MEMBER(bootstrap)),
      Row("bootstrap_expect", kRestart, MEMBER(bootstrap_expect), 0, kIntMax),
      Derive([](Config& config) {
        config.leave_on_terminate = !config.server;
        config.skip_leave_on_interrupt = config.server;
        if (config.server) config.ports.grpc_tls = 8503;
      }),
      Row("leave_on_terminate", kRestart, MEMBER(leave_on_terminate)),
      Row("skip_leave_on_interrupt", kRestart, MEMBER(skip_leave_on_interrupt)),
      Row("translate_wan_addrs", kRestart, MEMBER(translate_wan_addrs)),
      Port("ports.dns", kRestart, MEMBER(ports.dns)),
      Port("ports.dns_alt", kRestart, MEMBER(ports.dns_alt)),
      Port("ports.dns_tls", kRestart, MEMBER(ports.dns_tls)),
      Port("ports.dns_https", kRestart, MEMBER(ports.dns_https)),
      Port("ports.http", kRestart, MEMBER(ports.http))
          .Record(LISTENER("http", config.ports.http > 0, false, config.addresses.http)),
      Port("ports.https", kRestart, MEMBER(ports.https))
          .Record(LISTENER("https", config.ports.https > 0 && config.tls.has_certificate(),
                           config.http.verify_incoming, config.addresses.https)),
      Port("ports.grpc", kRestart, MEMBER(ports.grpc))
          .Record(LISTENER("grpc", config.ports.grpc > 0, false, config.addresses.grpc)),
      Port("ports.grpc_tls", kRestart, MEMBER(ports.grpc_tls))
          .Record(LISTENER("grpc_tls",
                           config.ports.grpc_tls > 0 && config.grpc.tls.has_certificate(),
                           config.grpc.verify_incoming, config.addresses.grpc_tls)),
      Port("ports.serf_lan", kRestart, MEMBER(ports.serf_lan)),
      Port("ports.serf_wan", kRestart, MEMBER(ports.serf_wan)),
      Port("ports.server", kRestart, MEMBER(ports.server))
          .Record(GUARD(ServerPort(config.cluster.tls.has_certificate(), "certificate"))),
      Port("ports.sidecar_min_port", kRestart, MEMBER(ports.sidecar_min)),
      Port("ports.sidecar_max_port", kRestart, MEMBER(ports.sidecar_max)),

      // Cluster.
      Row("performance.raft_multiplier", kRestart, MEMBER(cluster.raft_multiplier), 1, 10),
      Row("performance.rpc_hold_timeout", kRestart, MEMBER(cluster.hold_timeout)),
      Clamped("raft_snapshot_threshold", kRestart, MEMBER(cluster.snapshot_threshold), 1, kIntMax),
      Clamped("raft_trailing_logs", kRestart, MEMBER(cluster.trailing_logs), 1, kIntMax),
      Row("raft_snapshot_bytes", kRestart, MEMBER(cluster.snapshot_bytes), kMiB, 16 * kGiB),
      Row("raft_trailing_bytes", kRestart, MEMBER(cluster.trailing_bytes), kMiB, 16 * kGiB),
      Row("raft_inflight_bytes", kRestart, MEMBER(cluster.inflight_bytes), 64 << 10, 16 * kGiB),
      Row("raft_queue_bytes", kRestart, MEMBER(cluster.queue_bytes), kMiB, 16 * kGiB),
      Row("raft_incoming_snapshot_bytes", kRestart, MEMBER(cluster.incoming_snapshot_bytes), kMiB,
          16 * kGiB),
      Row("limits.state_max_bytes", kRestart, MEMBER(cluster.state_bytes_max), 0, INT64_MAX),
      Row("limits.rpc_max_conns_per_client", kRestart, MEMBER(cluster.connections_per_client_max),
          INT_MIN, kIntMax),
      Row("limits.rpc_handshake_timeout", kRestart, MEMBER(cluster.handshake_timeout)),
      Row("autopilot.cleanup_dead_servers", kRestart,
          MEMBER(cluster.autopilot.cleanup_dead_servers)),
      Row("autopilot.last_contact_threshold", kRestart,
          MEMBER(cluster.autopilot.last_contact_threshold)),
      Row("autopilot.max_trailing_logs", kRestart, MEMBER(cluster.autopilot.max_trailing_logs), 0,
          kIntMax),
      Row("autopilot.min_quorum", kRestart, MEMBER(cluster.autopilot.min_quorum), 0, kIntMax),
      Row("autopilot.server_stabilization_time", kRestart,
          MEMBER(cluster.autopilot.server_stabilization_time)),
      Choice("catalog_replica", kRestart, MEMBER(cluster.replica),
             {{"full", CatalogReplica::kFull}, {"on-demand", CatalogReplica::kOnDemand}}),
      Row("prefetch_services", kRestart, MEMBER(cluster.prefetch_services)),
      Row("on_demand.idle_timeout", kRestart, MEMBER(cluster.parts.idle_timeout)),
      Row("on_demand.max_topics", kRestart, MEMBER(cluster.parts.topics_max), 1, 65'536),
      Row("on_demand.max_bytes", kRestart, MEMBER(cluster.parts.octets_max), kMiB, 16 * kGiB),

      // Gossip.
      Custom("gossip_lan.profile", kText, kRestart, ReadGossipProfile),
      Custom("gossip_wan.profile", kText, kRestart, ReadGossipProfile),
      GOSSIP_ROWS("gossip_lan.", gossip.lan.profile),
      Row("start_join", kRestart, MEMBER(gossip.lan.start_join)),
      Row("retry_join", kRestart, MEMBER(gossip.lan.retry_join)),
      Row("retry_interval", kRestart, MEMBER(gossip.lan.retry_interval)),
      Clamped("retry_max", kRestart, MEMBER(gossip.lan.retry_max), 0, kIntMax),
      Row("advertise_reconnect_timeout", kRestart, MEMBER(gossip.advertise_reconnect_timeout)),
      Row("reconnect_timeout", kRestart, MEMBER(gossip.lan.reconnect_timeout)),
      // Allow-lists stay equal, because two joined lists would allow more than either.
      List("serf_lan_allowed_cidrs", kRestart, MEMBER(gossip.lan.allowed), ParseCidrBlock)
          .Protect(kStaysEqual)
          .Record(GUARD(ServerPort(!config.gossip.lan.allowed.empty(), "serf_lan_allowed_cidrs"))),
      GOSSIP_ROWS("gossip_wan.", gossip.wan.profile),
      Row("start_join_wan", kRestart, MEMBER(gossip.wan.start_join)),
      Row("retry_join_wan", kRestart, MEMBER(gossip.wan.retry_join)),
      Row("retry_interval_wan", kRestart, MEMBER(gossip.wan.retry_interval)),
      Clamped("retry_max_wan", kRestart, MEMBER(gossip.wan.retry_max), 0, kIntMax),
      Row("reconnect_timeout_wan", kRestart, MEMBER(gossip.wan.reconnect_timeout)),
      List("serf_wan_allowed_cidrs", kRestart, MEMBER(gossip.wan.allowed), ParseCidrBlock)
          .Protect(kStaysEqual)
          .Record(GUARD(ServerPort(!config.gossip.wan.allowed.empty(), "serf_wan_allowed_cidrs"))),
      Row("encrypt", kRestart, MEMBER(gossip.encrypt))
          .Protect(kStaysOnceSet)
          .Record(GUARD(ServerPort((!config.gossip.encrypt.empty() || guards.has_keyring) &&
                                       config.gossip.verify_incoming,
                                   "gossip key"))),
      Row("encrypt_verify_incoming", kRestart, MEMBER(gossip.verify_incoming)).Protect(kStaysOn),
      Row("encrypt_verify_outgoing", kRestart, MEMBER(gossip.verify_outgoing)).Protect(kStaysOn),
      Row("disable_keyring_file", kRestart, MEMBER(gossip.disable_keyring_file)),
      Row("rejoin_after_leave", kRestart, MEMBER(gossip.rejoin_after_leave)),

      // ACLs.
      Custom("acl_datacenter", kText, kRestart, ReadAclDatacenter),
      Row("acl.enabled", kRestart, MEMBER(acl.enabled)).Protect(kStaysOn, {"acl_datacenter"}),
      Custom("acl_default_policy", kText, kRestart, ReadDefaultPolicy),
      Custom("acl.default_policy", kText, kRestart, ReadDefaultPolicy)
          .Protect(kStaysOn, {"acl_default_policy"})
          .Record(GUARD(Api(config.acl.enabled && config.acl.deny, Guards::kAcls))),
      Custom("acl_down_policy", kText, kRestart, ReadDownPolicy),
      Custom("acl.down_policy", kText, kRestart, ReadDownPolicy)
          .Protect(kStaysOnceSet, {"acl_down_policy"}),
      Row("acl.enable_token_persistence", kRestart, MEMBER(acl.keep_tokens)),
      Row("enable_acl_replication", kRestart, MEMBER(acl.replicate_tokens)),
      Row("acl.enable_token_replication", kRestart, MEMBER(acl.replicate_tokens)),
      // An empty token stays too: a script may have put it in the place of a placeholder.
      Row("acl_token", kReload, MEMBER(acl.default_token)),
      Row("acl.tokens.default", kReload, MEMBER(acl.default_token))
          .Protect(kStaysEqual, {"acl_token"}),
      Row("acl_agent_token", kReload, MEMBER(acl.agent_token)),
      Row("acl.tokens.agent", kReload, MEMBER(acl.agent_token))
          .Protect(kStaysEqual, {"acl_agent_token"}),
      Row("acl_agent_master_token", kReload, MEMBER(acl.agent_recovery_token)),
      Row("acl.tokens.agent_master", kReload, MEMBER(acl.agent_recovery_token)),
      Row("acl.tokens.agent_recovery", kReload, MEMBER(acl.agent_recovery_token))
          .Protect(kStaysEqual, {"acl_agent_master_token", "acl.tokens.agent_master"}),
      Row("acl_replication_token", kReload, MEMBER(acl.replication_token)),
      Row("acl.tokens.replication", kReload, MEMBER(acl.replication_token))
          .Protect(kStaysEqual, {"acl_replication_token"}),
      Row("acl.tokens.dns", kReload, MEMBER(acl.dns_token)).Protect(kStaysEqual),
      Row("acl.tokens.config_file_service_registration", kReload,
          MEMBER(acl.file_registration_token))
          .Protect(kStaysEqual),
      Row("acl_master_token", kReload, MEMBER(acl.initial_management_token)),
      Row("acl.tokens.master", kReload, MEMBER(acl.initial_management_token)),
      Row("acl.tokens.initial_management", kReload, MEMBER(acl.initial_management_token))
          .Protect(kStaysEqual, {"acl_master_token", "acl.tokens.master"}),

      // DNS answers.
      Row("domain", kRestart, MEMBER(dns.domain)),
      Row("alt_domain", kRestart, MEMBER(dns.alt_domain)),
      Choice("dns_config.profile", kReload, MEMBER(dns.profile),
             {{"consul", DnsProfile::kConsul}, {"standard", DnsProfile::kStandard}}),
      Derive([](Config& config) {
        if (config.dns.profile == DnsProfile::kStandard) config.dns.soa.min_ttl_s = 1;
      }),
      Row("dns_config.soa.min_ttl", kReload, MEMBER(dns.soa.min_ttl_s), 0, kTtlMax),
      Row("dns_config.soa.refresh", kReload, MEMBER(dns.soa.refresh_s), 0, kTtlMax),
      Row("dns_config.soa.retry", kReload, MEMBER(dns.soa.retry_s), 0, kTtlMax),
      Clamped("dns_config.soa.expire", kReload, MEMBER(dns.soa.expire_s), 0, kTtlMax),
      Row("dns_config.node_ttl", kReload, MEMBER(dns.node_ttl)),
      Row("dns_config.service_ttl", kReload, MEMBER(dns.service_ttl)),
      Row("dns_config.only_passing", kReload, MEMBER(dns.only_passing)),
      Row("dns_config.any_datacenter", kReload, MEMBER(dns.any_datacenter)),
      Row("dns_config.enable_truncate", kReload, MEMBER(dns.enable_truncate)),
      Row("dns_config.disable_compression", kReload, MEMBER(dns.disable_compression)),
      Row("dns_config.enable_additional_node_meta_txt", kReload,
          MEMBER(dns.enable_additional_node_meta_txt)),
      Row("dns_config.max_stale", kRestart, MEMBER(dns.max_stale)),
      Row("dns_config.allow_stale", kRestart, MEMBER(dns.allow_stale)),
      Derive([](Config& config) {
        // An answer counts as stale after this time, which an election does not reach.
        if (!config.dns.allow_stale)
          config.dns.max_stale = std::min(config.dns.max_stale, absl::Seconds(5));
      }),
      Row("dns_config.cookies", kReload, MEMBER(dns.cookies)),
      Row("dns_config.require_cookie", kReload, MEMBER(dns.require_cookie)).Protect(kStaysOn),
      List("dns_config.cookie_secret", kReload, MEMBER(dns.cookie_secrets), ParseCookieSecret),
      Custom("dns_config.nsid", kAnything, kReload, ReadNsid),
      Row("dns_config.udp_answer_limit", kReload, MEMBER(dns.udp_answer_limit), 0, kIntMax),
      Row("dns_config.a_record_limit", kReload, MEMBER(dns.a_record_limit), 0, kIntMax),
      Row("dns_config.panic_threshold", kReload, MEMBER(dns.panic_threshold), 0, 100),
      Choice("dns_config.locality", kReload, MEMBER(dns.prefer_near),
             {{"off", false}, {"prefer", true}}),

      // DNS listeners and their limits.
      Row("dns_config.threads", kRestart, MEMBER(dns.threads), 0, 256),
      Row("dns_config.tcp_connections_max", kRestart, MEMBER(dns.tcp_connections_max), 1, kIntMax),
      Row("dns_config.tcp_connections_per_client_max", kRestart,
          MEMBER(dns.tcp_connections_per_client_max), 0, kIntMax),
      Row("dns_config.forwards_per_client_max", kReload, MEMBER(dns.forwards_per_client_max), 1,
          kIntMax),
      List("dns_config.xdp", kRestart, MEMBER(dns.xdp.interfaces), ParseInterfaceName),
      Choice("dns_config.xdp_mode", kRestart, MEMBER(dns.xdp.mode),
             {{"auto", dns::XdpMode::kAuto},
              {"copy", dns::XdpMode::kCopy},
              {"generic", dns::XdpMode::kGeneric}}),
      List("dns_config.kernel_cache", kRestart, MEMBER(dns.kernel_cache.interfaces),
           ParseInterfacePattern),
      Row("dns_config.kernel_cache_bytes", kRestart, MEMBER(dns.kernel_cache.bytes),
          dns::KernelCacheOptions::kBytesMin, dns::KernelCacheOptions::kBytesMax),
      Row("dns_config.rate_limit.responses_per_second", kReload,
          MEMBER(dns.rate_limit.responses_per_second), 0, kRateMax),
      Derive([](Config& config) {
        dns::RateLimitOptions& limit = config.dns.rate_limit;
        limit.nxdomains_per_second = limit.errors_per_second = limit.responses_per_second;
      }),
      Row("dns_config.rate_limit.nxdomains_per_second", kReload,
          MEMBER(dns.rate_limit.nxdomains_per_second), 0, kRateMax),
      Row("dns_config.rate_limit.errors_per_second", kReload,
          MEMBER(dns.rate_limit.errors_per_second), 0, kRateMax),
      Row("dns_config.rate_limit.window", kReload, MEMBER(dns.rate_limit.window_s), 1, 3600),
      Row("dns_config.rate_limit.slip", kReload, MEMBER(dns.rate_limit.slip), 0, 10),
      Row("dns_config.rate_limit.ipv4_prefix", kReload, MEMBER(dns.rate_limit.ipv4_prefix), 1, 32),
      Row("dns_config.rate_limit.ipv6_prefix", kReload, MEMBER(dns.rate_limit.ipv6_prefix), 1, 128),
      Row("dns_config.rate_limit.table_size", kReload, MEMBER(dns.rate_limit.table_size), 64,
          1 << 24),
      List("dns_config.rate_limit.exempt", kReload, MEMBER(dns.rate_limit.exempt), ParseNetwork),
      Derive([](Config& config) { config.dns.dnstap.identity = config.node_name; }),
      Row("dnstap.identity", kReload, MEMBER(dns.dnstap.identity)),
      Row("dnstap.version", kReload, MEMBER(dns.dnstap.version)),
      Row("dnstap.socket", kReload, MEMBER(dns.dnstap.socket)),
      Row("dnstap.queries", kReload, MEMBER(dns.dnstap.queries)),
      Row("dnstap.responses", kReload, MEMBER(dns.dnstap.responses)),
      Row("query_log.file", kReload, MEMBER(dns.query_log.file)),
      Row("query_log.sample", kReload, MEMBER(dns.query_log.sample)),
      Choice("query_log.format", kReload, MEMBER(dns.query_log.format),
             {{"json", dns::QueryLogFormat::kJson}, {"text", dns::QueryLogFormat::kText}}),

      // Recursion.
      Choice("dns_config.recursor_strategy", kReload, MEMBER(dns.recursor_strategy),
             {{"sequential", dns::RecursorStrategy::kSequential},
              {"random", dns::RecursorStrategy::kRandom}}),
      Row("dns_config.recursor_deadline", kReload, MEMBER(dns.recursor_deadline),
          absl::Milliseconds(200)),
      Row("dns_config.recursor_timeout", kReload, MEMBER(dns.recursor_timeout)),
      Row("dns_config.recursor_ca_file", kReload, MEMBER(dns.recursor_ca_file))
          .Protect(kStaysOnceSet),
      Row("dns_config.recursor_ca_path", kReload, MEMBER(dns.recursor_ca_path))
          .Protect(kStaysOnceSet),
      Row("dns_config.recursor_randomize_case", kReload, MEMBER(dns.recursor_randomize_case)),
      Row("dns_config.loop_detection", kReload, MEMBER(dns.loop_detection)),
      Row("dns_config.rebind_protection", kReload, MEMBER(dns.rebind_protection)).Protect(kStaysOn),
      List("dns_config.rebind_allow", kReload, MEMBER(dns.rebind_allow), ParseDomain)
          .Protect(kStaysEqual),
      List("dns_config.allow_recursion", kReload, MEMBER(dns.allow_recursion), ParseNetwork)
          .Protect(kStaysEqual),
      List("dns_config.trusted_proxies", kReload, MEMBER(dns.trusted_proxies), ParseNetwork)
          .Protect(kStaysEqual),
      Row("dns_config.cache_octets", kReload, MEMBER(dns.cache_octets), 0, INT64_MAX),
      Row("dns_config.cache_bytes", kReload, MEMBER(dns.cache_octets), 0, INT64_MAX),
      Row("dns_config.cache_negative_ttl_max", kReload, MEMBER(dns.cache_negative_ttl_max),
          absl::ZeroDuration(), absl::Hours(24)),
      Row("dns_config.dnssec.enabled", kReload, MEMBER(dns.dnssec.enabled)).Protect(kStaysOn),
      Row("dns_config.dnssec.key_validity", kReload, MEMBER(dns.dnssec.key_validity),
          absl::Hours(1), absl::Hours(8760)),

      // Zone transfers.
      List("dns_config.zone_transfer.allow", kReload, MEMBER(zone.transfer.allow), ParseNetwork)
          .Protect(kStaysEqual),
      List("dns_config.zone_transfer.keys", kReload, MEMBER(zone.transfer.keys), ParseTsigKey)
          .Protect(kStaysEqual),
      Ttl("dns_config.zone_transfer.name_server_ttl", kReload,
          MEMBER(zone.options.name_server_ttl_s)),
      Row("dns_config.zone_transfer.soa.refresh", kReload, MEMBER(zone.options.soa.refresh_s), 1,
          kTtlMax),
      Row("dns_config.zone_transfer.soa.retry", kReload, MEMBER(zone.options.soa.retry_s), 1,
          kTtlMax),
      Row("dns_config.zone_transfer.soa.expire", kReload, MEMBER(zone.options.soa.expire_s), 1,
          kTtlMax),
      Row("dns_config.zone_transfer.soa.min_ttl", kReload, MEMBER(zone.options.soa.minimum_s), 0,
          kTtlMax),
      List("dns_config.zone_publish.services", kReload, MEMBER(zone.options.services),
           ParseNamePattern),
      List("dns_config.zone_publish.tags", kReload, MEMBER(zone.options.tags), ParseNamePattern),
      Row("dns_config.zone_publish.nodes", kReload, MEMBER(zone.options.nodes)),
      Row("dns_config.zone_publish.node_meta", kReload, MEMBER(zone.options.node_meta)),
      Ttl("dns_config.zone_publish.min_ttl", kReload, MEMBER(zone.options.ttls.min_s)),
      Derive([](Config& config) {
        dns::TtlRange& ttls = config.zone.options.ttls;
        ttls.max_s = std::max(ttls.max_s, ttls.min_s);
      }),
      Ttl("dns_config.zone_publish.max_ttl", kReload, MEMBER(zone.options.ttls.max_s)),

      // HTTP, gRPC and the web interface.
      Row("http_config.block_endpoints", kRestart, MEMBER(http.block_endpoints))
          .Record(AddBlockedEndpointGuards),
      Row("http_config.response_headers", kRestart, MEMBER(http.response_headers)),
      List("http_config.allow_write_http_from", kRestart, MEMBER(http.allow_write_http_from),
           CheckCidrBlock)
          .Protect(kStaysEqual)
          .Record(AddWritersGuard),
      List("http_config.allowed_origins", kRestart, MEMBER(http.allowed_origins), http::ParseOrigin)
          .Protect(kStaysEqual),
      Custom("http_config.max_header_bytes", kInt, kRestart, ReadHeaderBytes),
      Row("http_config.use_cache", kRestart, MEMBER(http.use_cache)),
      Row("http_config.threads", kRestart, MEMBER(http.threads), 0, 256),
      Row("limits.http_max_body_bytes", kRestart, MEMBER(http.body_bytes_max), kMiB, kGiB),
      Clamped("limits.http_max_conns_per_client", kReload, MEMBER(http.connections_per_client_max),
              0, kIntMax),
      Row("limits.https_handshake_timeout", kRestart, MEMBER(http.https_handshake_timeout)),
      Row("disable_http_unprintable_char_filter", kRestart, MEMBER(http.allow_unprintable_paths)),
      Row("discovery_max_stale", kReload, MEMBER(http.discovery_max_stale)),
      Row("default_query_time", kRestart, MEMBER(http.query_time)),
      Row("max_query_time", kRestart, MEMBER(http.query_time_max)),
      Row("unix_sockets.user", kRestart, MEMBER(http.unix_user)).Protect(kStaysOnceSet),
      Row("unix_sockets.group", kRestart, MEMBER(http.unix_group)).Protect(kStaysOnceSet),
      Row("unix_sockets.mode", kRestart, MEMBER(http.unix_mode))
          .Protect(kStaysOnceSet)
          .Record(GUARD(
              Api(!config.http.unix_mode.empty(), "unix_sockets.mode " + config.http.unix_mode))),
      Row("grpc_config.keepalive_interval", kRestart, MEMBER(grpc.keepalive_interval),
          absl::Milliseconds(50)),
      Row("grpc_config.keepalive_timeout", kRestart, MEMBER(grpc.keepalive_timeout),
          absl::Milliseconds(50)),
      Custom("grpc_config.use_container_addresses", kBool, kRestart,
             [](auto& settings, auto key, Config& config) {
               settings.Read(key, config.grpc.use_container_addresses.emplace());
             }),
      Row("ui", kRestart, MEMBER(ui.enabled)),
      Row("ui_config.enabled", kRestart, MEMBER(ui.enabled)),
      Custom("ui_content_path", kText, kRestart, ReadContentPath),
      Custom("ui_config.content_path", kText, kRestart, ReadContentPath),
      Custom("ui_config.dashboard_url_templates", kTextMap, kRestart, ReadDashboard),
      Row("dns_config.count_names", kRestart, MEMBER(ui.count_names)),

      // Keys and checks.
      Custom("limits.kv_max_value_size", kInt, kRestart, ReadKeyBytes),
      Custom("limits.txn_max_req_len", kInt, kRestart, ReadKeyBytes),
      Row("session_ttl_min", kRestart, MEMBER(keys.session_ttl_min)),
      Row("disable_kv_key_validation", kRestart, MEMBER(keys.skips_name_checks)),
      Row("acl_enable_key_list_policy", kRestart, MEMBER(keys.lists_need_permission)),
      Row("acl.enable_key_list_policy", kRestart, MEMBER(keys.lists_need_permission))
          .Protect(kStaysOn, {"acl_enable_key_list_policy"})
          .Record(GUARD(Api(config.keys.lists_need_permission, "enable_key_list_policy"))),
      Clamped("check_output_max_size", kRestart, MEMBER(checks_config.output_octets_max), 1,
              64 << 10),
      Row("check_update_interval", kReload, MEMBER(checks_config.update_interval)),
      Row("discard_check_output", kReload, MEMBER(checks_config.discard_output)),
      Row("enable_agent_tls_for_checks", kRestart, MEMBER(checks_config.agent_tls)),
      Row("enable_script_checks", kRestart, MEMBER(enable_script_checks))
          .Protect(kStaysOff, {"enable_local_script_checks"})
          .Record(GUARD(Api(!config.enable_script_checks, "enable_script_checks is off"))),
      Row("enable_local_script_checks", kRestart, MEMBER(enable_local_script_checks))
          .Protect(kStaysOff),

      // TLS: the old top-level keys, then the defaults, then those of each port.
      Row("tls_prefer_server_cipher_suites", kReload, MEMBER(tls.prefer_server_cipher_suites)),
      TLS_ROWS("", tls),
      Row("verify_incoming", kRestart, MEMBER(http.verify_incoming)),
      Row("verify_outgoing", kRestart, MEMBER(cluster.verify_outgoing)),
      Row("verify_server_hostname", kRestart, MEMBER(cluster.verify_server_hostname)),
      TLS_ROWS("tls.defaults.", tls),
      Row("tls.defaults.verify_incoming", kRestart, MEMBER(http.verify_incoming)),
      Row("tls.defaults.verify_outgoing", kRestart, MEMBER(cluster.verify_outgoing)),
      Row("tls.defaults.verify_server_hostname", kRestart, MEMBER(cluster.verify_server_hostname)),
      Derive([](Config& config) {
        config.cluster.tls = config.grpc.tls = config.dns.tls = config.tls;
        config.dns.verify_incoming = config.http.verify_incoming;
        config.cluster.verify_incoming = config.grpc.verify_incoming = config.http.verify_incoming;
      }),
      TLS_ROWS("tls.https.", tls),
      VerifyRow("tls.https.verify_incoming", MEMBER(http.verify_incoming)),
      TLS_ROWS("tls.dns.", dns.tls),
      VerifyRow("tls.dns.verify_incoming", MEMBER(dns.verify_incoming)),
      TLS_ROWS("tls.grpc.", grpc.tls),
      VerifyRow("tls.grpc.verify_incoming", MEMBER(grpc.verify_incoming)),
      TLS_ROWS("tls.internal_rpc.", cluster.tls),
      VerifyRow("tls.internal_rpc.verify_incoming", MEMBER(cluster.verify_incoming))
          .Record(GUARD(ServerPort(config.cluster.verify_incoming, "verify_incoming"))),
      VerifyRow("tls.internal_rpc.verify_outgoing", MEMBER(cluster.verify_outgoing)),
      VerifyRow("tls.internal_rpc.verify_server_hostname", MEMBER(cluster.verify_server_hostname))
          .Record(
              GUARD(ServerPort(config.cluster.verify_server_hostname, "verify_server_hostname"))),

      // Log and metrics.
      Custom("log_level", kText, kReload, ReadLogLevel),
      Row("log_json", kRestart, MEMBER(log.json)),
      Row("log_file", kRestart, MEMBER(log.file.path)),
      Row("log_rotate_duration", kRestart, MEMBER(log.file.age_max)),
      Clamped("log_rotate_bytes", kRestart, MEMBER(log.file.octets_max), 0, INT64_MAX),
      Clamped("log_rotate_max_files", kRestart, MEMBER(log.file.kept_max), -1, kIntMax),
      Row("telemetry.metrics_prefix", kRestart, MEMBER(telemetry.metrics_prefix)),
      Row("telemetry.disable_hostname", kRestart, MEMBER(telemetry.disable_hostname)),
      Row("telemetry.filter_default", kRestart, MEMBER(telemetry.filter_default)),
      Custom("telemetry.prefix_filter", kTextList, kReload, ReadPrefixFilter),
      Custom("telemetry.statsd_address", kText, kRestart, ReadStatsdAddress),
      Custom("telemetry.dogstatsd_addr", kText, kRestart, ReadStatsdAddress),

      // Keys that mean something only together with others. The rules in config/keys/rules.h read
      // them.
      Custom("addresses.dns", kText, kRestart),
      Custom("addresses.grpc", kText, kRestart),
      Custom("addresses.grpc_tls", kText, kRestart),
      Custom("addresses.http", kText, kRestart),
      Custom("addresses.https", kText, kRestart),
      Custom("advertise_addr", kText, kRestart),
      Custom("advertise_addr_ipv4", kText, kRestart),
      Custom("advertise_addr_ipv6", kText, kRestart),
      Custom("advertise_addr_wan", kText, kRestart),
      Custom("advertise_addr_wan_ipv4", kText, kRestart),
      Custom("advertise_addr_wan_ipv6", kText, kRestart),
      Custom("auto_encrypt", kAnything, kRestart)
          .ProtectField(kStaysOn, "tls")
          .ProtectField(kStaysOff, "allow_tls"),
      Custom("bind_addr", kText, kRestart)
          .Record(GUARD(ServerPort(config.bind_addr.IsLoopback(), "local")))
          .Record(GUARD(ServerPort(!config.bind_addr.IsUnspecified(), "no wildcard address"))),
      Custom("check", kDefinition, kReload),
      Custom("checks", kDefinitions, kReload),
      Custom("client_addr", kText, kRestart),
      Custom("dns_config.zone_transfer.name_servers", kTextList, kReload),
      Custom("dns_config.zone_transfer.notify", kTextList, kReload),
      Custom("dns_config.zone_transfer.soa.mname", kText, kReload),
      Custom("dns_config.zone_transfer.soa.rname", kText, kReload),
      Custom("dns_config.zone_transfer.zones", kTextList, kReload),
      Custom("dns_config.zone_update.domain", kText, kReload),
      Custom("dns_config.zone_update.key", kText, kReload),
      Custom("dns_config.zone_update.server", kText, kReload),
      Custom("dns_config.zone_update.zone", kText, kReload),
      Custom("enable_syslog", kBool, kRestart),
      Custom("dns_config.records", kTextList, kReload),
      Custom("forward_zones", kTextListMap, kReload),
      Custom("recursors", kTextList, kReload),
      Custom("serf_lan", kText, kRestart),
      Custom("serf_wan", kText, kRestart),
      Custom("service", kDefinition, kReload),
      Custom("services", kDefinitions, kReload),
      Custom("syslog_facility", kText, kRestart),
      Custom("tagged_addresses", kTextMap, kRestart),
      Custom("telemetry.dogstatsd_tags", kTextList, kRestart),
      Custom("tls.grpc.use_auto_cert", kBool, kRestart),
      Custom("verify_incoming_https", kBool, kRestart).Protect(kStaysOn),
      Custom("verify_incoming_rpc", kBool, kRestart).Protect(kStaysOn),
      Custom("watches", kDefinitions, kReload),

      // Keys of Consul that are accepted and have no effect.
      Unused("acl.disabled_ttl", kDuration),
      Unused("acl.msp_disable_bootstrap", kBool),
      Unused("acl.policy_ttl", kDuration),
      Unused("acl.role_ttl", kDuration),
      Unused("acl.token_ttl", kDuration),
      Unused("acl.tokens.managed_service_provider", kAnything, kReload),
      Unused("acl_disabled_ttl", kDuration),
      Unused("acl_enforce_version_8", kBool),
      Unused("acl_ttl", kDuration),
      Unused("ae_interval", kDuration),
      Unused("audit", kAnything, kRestart, "no audit log is written"),
      Unused("auto_config", kAnything, kRestart,
             "the servers do not send this agent a gossip key, token or certificate; set encrypt, "
             "acl.tokens.agent and auto_encrypt.tls in its configuration"),
      Unused("autopilot.disable_upgrade_migration", kBool),
      Unused("autopilot.redundancy_zone_tag", kText),
      Unused("autopilot.upgrade_version_tag", kText),
      Unused("cache.entry_fetch_max_burst", kInt, kReload),
      Unused("cache.entry_fetch_rate", kFloat, kReload),
      Unused("cache.entry_fetch_rate_limit", kFloat, kReload),
      Unused("check_deregister_interval_min", kDuration),
      Unused("check_reap_interval", kDuration),
      Unused("cloud", kAnything),
      Unused("config_entries", kAnything),
      Unused("connect", kAnything)
          .ProtectField(kStaysOnceSet, "ca_config.private_key")
          .ProtectField(kStaysOnceSet, "ca_config.root_cert"),
      Unused("consul", kAnything),
      Unused("default_intention_policy", kText),
      Unused("disable_anonymous_signature", kBool),
      Unused("disable_coordinates", kBool),
      Unused("disable_host_node_id", kBool),
      Unused("disable_remote_exec", kBool),
      Unused("disable_update_check", kBool),
      Unused("dns_config.cache_max_age", kDuration, kReload),
      Unused("dns_config.prefer_namespace", kBool, kReload),
      Unused("dns_config.use_cache", kBool, kReload),
      Unused("enable_central_service_config", kBool),
      Unused("enable_debug", kBool),
      Unused("experiments", kTextList),
      Unused("http_config.idle_timeout", kDuration),
      Unused("http_config.read_header_timeout", kDuration),
      Unused("http_config.read_timeout", kDuration),
      Unused("http_config.write_timeout", kDuration),
      Unused("license", kText),
      Unused("license_path", kText),
      Unused("limits.request_limits.mode", kText),
      Unused("limits.request_limits.read_rate", kFloat, kRestart, kNoRateLimit),
      Unused("limits.request_limits.write_rate", kFloat, kRestart, kNoRateLimit),
      Unused("limits.rpc_client_timeout", kDuration),
      Unused("limits.rpc_max_burst", kInt, kReload),
      Unused("limits.rpc_rate", kFloat, kReload, kNoRateLimit),
      Unused("non_voting_server", kBool, kRestart, kVotes),
      Unused("partition", kText),
      Unused("peering", kAnything),
      Unused("performance.enable_xds_load_balancing", kBool),
      Unused("performance.grpc_keepalive_interval", kDuration),
      Unused("performance.grpc_keepalive_timeout", kDuration),
      Unused("performance.leave_drain_time", kDuration),
      Unused("ports.expose_max_port", kPort),
      Unused("ports.expose_min_port", kPort),
      Unused("ports.proxy_max_port", kPort),
      Unused("ports.proxy_min_port", kPort),
      Unused("primary_gateways", kTextList),
      Unused("primary_gateways_interval", kDuration),
      Unused("protocol", kInt),
      Unused("raft_boltdb", kAnything),
      Unused("raft_logstore", kAnything),
      Unused("raft_prevote_disabled", kBool),
      Unused("raft_protocol", kInt),
      Unused("raft_snapshot_interval", kDuration),
      Unused("read_replica", kBool, kRestart, kVotes),
      Unused("reporting", kAnything),
      Unused("rpc", kAnything),
      Unused("segment", kText, kRestart,
             "network segments are not supported; this agent joins the single LAN pool"),
      Unused("segment_limit", kInt),
      Unused("segment_name_limit", kInt),
      Unused("segments", kAnything, kRestart,
             "network segments are not supported; all agents share one pool"),
      Unused("server_name", kText),
      Unused("server_rejoin_age_max", kDuration),
      Unused("snapshot_agent", kAnything),
      Unused("sync_coordinate_interval_min", kDuration),
      Unused("sync_coordinate_rate_target", kFloat),
      Unused("telemetry.circonus_api_app", kText),
      Unused("telemetry.circonus_api_token", kText, kRestart, kNotSent),
      Unused("telemetry.circonus_api_url", kText),
      Unused("telemetry.circonus_broker_id", kText),
      Unused("telemetry.circonus_broker_select_tag", kText),
      Unused("telemetry.circonus_check_display_name", kText),
      Unused("telemetry.circonus_check_force_metric_activation", kText),
      Unused("telemetry.circonus_check_id", kText),
      Unused("telemetry.circonus_check_instance_id", kText),
      Unused("telemetry.circonus_check_search_tag", kText),
      Unused("telemetry.circonus_check_tags", kText),
      Unused("telemetry.circonus_submission_interval", kText),
      Unused("telemetry.circonus_submission_url", kText, kRestart, kNotSent),
      Unused("telemetry.disable_compat_1.9", kBool),
      Unused("telemetry.disable_per_tenancy_usage_metrics", kBool),
      Unused("telemetry.enable_host_metrics", kBool),
      Unused("telemetry.prometheus_retention_time", kDuration),
      Unused("telemetry.retry_failed_connection", kBool),
      Unused("telemetry.statsite_address", kText, kRestart, kNotSent),
      Unused("tls.grpc.verify_outgoing", kBool),
      Unused("tls.grpc.verify_server_hostname", kBool),
      Unused("tls.https.verify_outgoing", kBool),
      Unused("tls.https.verify_server_hostname", kBool),
      Unused("ui_config.dir", kText),
      Unused("ui_config.hcp_enabled", kBool),
      Unused("ui_config.metrics_provider", kText),
      Unused("ui_config.metrics_provider_files", kTextList),
      Unused("ui_config.metrics_provider_options_json", kText),
      Unused("ui_config.metrics_proxy", kAnything),
      Unused("ui_dir", kText),
      Unused("use_streaming_backend", kBool),
      Unused("xds", kAnything),
  };
  return keys;
}

std::vector<SecuritySetting> SecuritySettings() {
  std::vector<SecuritySetting> all;
  for (const Key& key : KeysInOrderOfReading())
    all.insert(all.end(), key.security_settings.begin(), key.security_settings.end());
  return all;
}

std::set<std::string> GuardsOf(const Config& config, bool has_keyring) {
  Guards guards{config.server, has_keyring};
  for (const Key& key : KeysInOrderOfReading()) {
    for (const Key::AddGuards add : key.guards) add(config, guards);
  }
  return std::move(guards.lines);
}

}  // namespace pharos::agent

#undef GOSSIP_ROWS
#undef GUARD
#undef LISTENER
#undef MEMBER
#undef TLS_ROWS
