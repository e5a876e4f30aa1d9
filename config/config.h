// The agent's configuration as typed values: checked, complete with defaults, and ready for use.
// config/keys/schema_table.cc says which key sets which member.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "base/log/log.h"
#include "base/sockets/cidr.h"
#include "base/sockets/ip_address.h"
#include "cluster/gossip/profile.h"
#include "config/definition.h"
#include "config/watch.h"
#include "dns/answer/names/own_records.h"
#include "dns/forward/upstreams/forward_zone.h"
#include "dns/kernel_cache/options.h"
#include "dns/querylog/observer_options.h"
#include "dns/rate_limit.h"
#include "dns/transfer/notify.h"
#include "dns/transfer/zone_options.h"
#include "dns/wire/cookie.h"
#include "dns/wire/name.h"
#include "dns/wire/tsig.h"
#include "dns/xdp/options.h"
#include "net/tls/tls_settings.h"
#include "registry/records/types.h"

namespace pharos::agent {

// Where a listener listens: an IP address, or a path if `unix_path` is not empty.
struct ListenAddress {
  IpAddress ip;
  std::string unix_path;
};

// A key of listen addresses with a template that gave no address when it was read.
struct PendingAddresses {
  std::string key, text;
  bool for_dns = false;
  bool for_apis = false;  // HTTP or gRPC.
};

struct Addresses {
  std::vector<IpAddress> dns;
  std::vector<ListenAddress> http, https, grpc, grpc_tls;
  std::vector<PendingAddresses> pending;
};

// -1: the listener is off.
struct Ports {
  int dns = 8600;
  int dns_alt = -1;
  int dns_tls = -1;
  int dns_https = -1;
  int http = 8500;
  int https = -1;
  int grpc = -1;
  int grpc_tls = -1;
  int serf_lan = 8301;
  int serf_wan = 8302;
  int server = 8300;
  int sidecar_min = 21000, sidecar_max = 21255;  // For sidecars that name no port.

  // The ports on which DNS listens.
  std::vector<int> AllDns() const {
    if (dns < 0) return {};
    return dns_alt > 0 && dns_alt != dns ? std::vector{dns, dns_alt} : std::vector{dns};
  }
  bool HasEncryptedDns() const { return dns_tls > 0 || dns_https > 0; }
};

// Fields of the zones' SOA record (RFC 1035 section 3.3.13); min_ttl is the negative TTL (RFC
// 2308).
struct SoaConfig {
  uint32_t refresh_s = 3600;
  uint32_t retry_s = 600;
  uint32_t expire_s = 86400;
  uint32_t min_ttl_s = 0;
};

// Where Consul and the standards disagree and clients may depend on either
// (docs/reference/configuration.md).
enum class DnsProfile : uint8_t { kConsul, kStandard };

struct DnssecConfig {
  bool enabled = false;  // This agent signs its answers.
  // Of a server: how long its signatures of the DNSKEY set are valid.
  absl::Duration key_validity = absl::Hours(720);
};

struct DnsConfig {
  std::string domain = "consul.";  // Lower case with the final dot, as is alt_domain.
  std::string alt_domain;          // Empty: none.
  std::vector<dns::Upstream> recursors;
  std::vector<dns::ForwardZone> forward_zones;
  // Shared with the DNS threads. Null: there are none.
  std::shared_ptr<const dns::OwnRecords> records;
  dns::RecursorStrategy recursor_strategy = dns::RecursorStrategy::kSequential;
  bool loop_detection = true;
  bool recursor_randomize_case = true;
  bool rebind_protection = false;
  absl::Duration recursor_timeout = absl::Seconds(2);           // Of one upstream.
  absl::Duration recursor_deadline = absl::Milliseconds(4500);  // Of all of them.
  std::string recursor_ca_file, recursor_ca_path;  // Both empty: the system's authorities.
  std::vector<Cidr> allow_recursion;               // Loopback and private networks unless given.
  bool allow_own_addresses = true;  // Beside these, this machine's; not where they are given.
  std::vector<dns::Name> rebind_allow;
  absl::Duration node_ttl;
  // Service name, prefix with `*`, or `*`; in the order given. The longest match counts.
  std::vector<std::pair<std::string, absl::Duration>> service_ttl;
  SoaConfig soa;
  bool only_passing = false;
  bool any_datacenter = false;
  bool enable_truncate = false;
  bool disable_compression = false;
  bool enable_additional_node_meta_txt = true;
  int udp_answer_limit = 3;  // Records in a UDP answer to a query without EDNS.
  int a_record_limit = 0;    // Addresses in any answer; 0: no limit.
  bool prefer_near = false;  // `locality`: near instances are shown first.
  int panic_threshold = 0;   // Percent of healthy instances; 0: off.
  // How old a client agent's copy of the catalog may be while no server answers.
  absl::Duration max_stale = absl::Hours(87600);
  bool allow_stale = true;                   // If false, `max_stale` has been lowered.
  int threads = 0;                           // 0: as many as the machine has cores.
  int64_t cache_octets = int64_t{64} << 20;  // Of answers from upstreams, in the whole process.
  absl::Duration cache_negative_ttl_max = absl::Hours(3);
  int tcp_connections_max = 1024;
  DnsProfile profile = DnsProfile::kConsul;
  std::string nsid;  // What this node says to a question for NSID (RFC 5001); empty: nothing.
  // RFC 7873. Without a secret, one that is made at every start.
  bool cookies = true;
  bool require_cookie = false;
  std::vector<dns::CookieSecret> cookie_secrets;  // The first makes cookies, all are accepted.
  int tcp_connections_per_client_max = 256;       // 0: no limit but the one above.
  int forwards_per_client_max = 12288;            // Of each thread.
  TlsSettings tls;                                // Of ports.dns_tls and ports.dns_https.
  bool verify_incoming = false;                   // Their clients need a certificate of ours.
  std::vector<Cidr> trusted_proxies;              // Whose X-Forwarded-For header names the client.
  dns::RateLimitOptions rate_limit;
  dns::XdpOptions xdp;
  dns::KernelCacheOptions kernel_cache;
  dns::DnstapOptions dnstap;
  dns::QueryLogOptions query_log;
  DnssecConfig dnssec;
};

// Who may have the zone as a whole (dns/transfer/transfer.h), and who is told when it changes.
struct ZoneTransferConfig {
  std::vector<Cidr> allow;
  std::vector<dns::TsigKey> keys;
  std::vector<dns::NotifyTarget> notify;
  std::vector<dns::Name> zones;  // As AnswerConfig::transferred_zones.

  bool enabled() const { return !allow.empty() || !keys.empty(); }
};

// The zone of somebody else's primary that is kept as the registry is
// (dns/transfer/zone_updater.h).
struct ZoneUpdateConfig {
  std::optional<SocketAddress> server;  // nullopt: none.
  dns::Name zone, domain;               // What is written is at or below `domain`.
  std::optional<dns::TsigKey> key;
};

struct ZoneConfig {
  ZoneTransferConfig transfer;
  ZoneUpdateConfig update;
  dns::ZoneOptions options;
  // Differs whenever the same catalog may make other records.
  std::string settings_digest;

  bool enabled() const { return transfer.enabled() || update.server; }
};

struct HttpConfig {
  std::vector<std::string> block_endpoints;        // Path prefixes that are answered 403.
  TextPairs response_headers;                      // Added to every response.
  std::vector<std::string> allow_write_http_from;  // CIDR blocks; empty: from everywhere.
  std::vector<std::string> allowed_origins;  // Of pages that may write (http/server/origin.h).
  int head_octets_max = 1 << 20;
  int body_bytes_max = 16 << 20;
  int connections_per_client_max = 200;  // 0: no limit.
  absl::Duration https_handshake_timeout = absl::Seconds(5);
  absl::Duration query_time = absl::Minutes(5);  // That a blocking query waits unless it says.
  absl::Duration query_time_max = absl::Minutes(10);
  bool verify_incoming = false;                  // HTTPS clients need a certificate of ours.
  std::string unix_user, unix_group, unix_mode;  // Of Unix sockets.
  bool use_cache = true;                         // Whether ?cached is listened to.
  bool allow_unprintable_paths = false;
  absl::Duration discovery_max_stale;  // Above 0: reads are stale ones unless they say otherwise.
  int threads = 0;                     // 0: by the role and the number of cores.
};

struct UiSettings {
  bool enabled = false;
  std::string content_path = "/ui/";  // Begins and ends with a slash.
  // Where the link "Dashboard" of a service leads, with {{Service.Name}} and {{Datacenter}}; empty:
  // there is none.
  std::string dashboard_url;
  bool count_names = true;  // Whether a sample of the names that are asked is kept.
};

struct KeysConfig {
  int value_bytes_max = 512 << 10;
  int transaction_bytes_max = 512 << 10;
  absl::Duration session_ttl_min = absl::Seconds(10);
  bool skips_name_checks = false;
  bool lists_need_permission = false;
};

struct GrpcConfig {
  TlsSettings tls;               // Of ports.grpc_tls.
  bool verify_incoming = false;  // Its clients need a certificate of ours.
  // A connection that is silent for so long is pinged, and given up when no answer comes in time.
  // Longer than a living program is silent. The death of one ends its connection anyway.
  absl::Duration keepalive_interval = absl::Seconds(10);
  absl::Duration keepalive_timeout = absl::Seconds(30);
  // Instead of their hosts', as the default of instances. Unset: where the port answers.
  std::optional<bool> use_container_addresses;
};

struct ChecksConfig {
  int output_octets_max = 4096;  // What is kept of a check's output.
  bool discard_output = false;
  bool agent_tls = false;  // Checks over TLS show the agent's certificate.
  // How long a change of output alone waits for further ones.
  absl::Duration update_interval = absl::Minutes(5);
  bool limits_output_rate = true;  // Unless that interval is configured.
};

struct StatsdTarget {
  std::string host = {};
  uint16_t port = 8125;
  std::string unix_socket = {};  // If set, the path of a datagram socket that replaces both.
  bool has_tags = false;         // DogStatsD.
  std::vector<std::string> tags = {};
};

struct TelemetryConfig {
  std::vector<StatsdTarget> statsd;
  std::string metrics_prefix = "consul";
  bool disable_hostname = true;  // Of the names of gauges.
  bool filter_default = true;
  std::vector<std::string> prefix_filter;  // Beginnings of names behind `+` or `-`.
};

// One pool: LAN for the agents of the datacenter, WAN for the servers of all datacenters.
struct PoolConfig {
  IpAddress bind;  // bind_addr unless given.
  gossip::Profile profile;
  std::vector<std::string> start_join, retry_join;
  absl::Duration retry_interval = absl::Seconds(30);
  int retry_max = 0;  // 0: for ever.
  absl::Duration reconnect_timeout = absl::Hours(72);
  std::vector<Cidr> allowed;  // Empty: everybody.
  // Not a setting: the agent has restarted in place, and the addresses to join are unchanged.
  bool is_restart_in_place = false;
};

struct GossipConfig {
  absl::Duration advertise_reconnect_timeout;  // Zero: none.
  PoolConfig lan, wan;
  std::string encrypt;  // Base64 of 16, 24 or 32 octets, or empty.
  bool verify_incoming = true, verify_outgoing = true;
  bool disable_keyring_file = false;
  bool keep_keys = true;  // In files below data_dir.
  bool rejoin_after_leave = false;
};

// Names and meanings are those of Consul's autopilot.
struct AutopilotConfig {
  bool cleanup_dead_servers = true;
  absl::Duration last_contact_threshold = absl::Milliseconds(200);
  int max_trailing_logs = 250;
  int min_quorum = 0;
  absl::Duration server_stabilization_time = absl::Seconds(10);
};

// How servers make up a cluster and keep its log.
// What a client agent has of its datacenter's catalog (`catalog_replica`).
enum class CatalogReplica { kFull, kOnDemand };

// Parts of catalogs that are kept as long as they are asked for (`on_demand`).
struct PartsConfig {
  absl::Duration idle_timeout = absl::Minutes(10);
  int topics_max = 4096;
  int64_t octets_max = int64_t{64} << 20;
};

struct AutoEncryptConfig {
  std::vector<std::string> dns_san, ip_san;  // Of a client; `tls.issued` says whether it asks.
  bool allow_tls = false;                    // Of a server, as is the rest.
  std::string root_cert, private_key;        // PEM; empty: it signs with its own key.
  absl::Duration lifetime = absl::Hours(72);
};

struct ClusterConfig {
  std::vector<std::string> retry_join;  // Addresses or host names, with or without a port.
  int raft_multiplier = 5;              // 1 to 10: of the times of elections.
  absl::Duration hold_timeout = absl::Seconds(7);  // That requests wait for a leader.
  uint32_t snapshot_threshold = 16384;             // Log entries.
  uint32_t trailing_logs = 10240;                  // Log entries kept behind a snapshot.
  int64_t snapshot_bytes = int64_t{64} << 20;      // The same two limits in bytes.
  int64_t trailing_bytes = int64_t{32} << 20;
  int64_t inflight_bytes = int64_t{1} << 20;  // Of entries on their way to one follower.
  int64_t queue_bytes = int64_t{64} << 20;    // Of each queue of changes.
  int64_t state_bytes_max = 0;                // 0: derived from the memory.
  int64_t incoming_snapshot_bytes = int64_t{16} << 30;
  AutopilotConfig autopilot;
  CatalogReplica replica = CatalogReplica::kFull;
  std::vector<std::string> prefetch_services;  // Of which an on-demand agent always has all.
  PartsConfig parts;
  TlsSettings tls;  // Between servers.
  bool verify_incoming = false, verify_outgoing = false, verify_server_hostname = false;
  AutoEncryptConfig auto_encrypt;
  int connections_per_client_max = 0;  // On the servers' port; 0: no limit.
  absl::Duration handshake_timeout;    // Zero: not given.
};

// What counts while no server can be reached (`acl.down_policy`).
enum class DownPolicy : uint8_t { kAsKnown, kDeny, kAllow };

// Access control. Tokens are secrets: none is in any log or answer.
struct AclConfig {
  bool enabled = false;
  bool deny = false;  // `default_policy`: what no rule allows is denied.
  // Whether the configuration states the two above, and the primary datacenter. A server remembers
  // what it does not state.
  bool states_enabled = false, states_policy = false, states_primary = false;
  DownPolicy down = DownPolicy::kAsKnown;
  bool keep_tokens = true;  // Those that are set by request outlast a restart.
  // Whether the configuration states that. Consul and 0.6.0 read their stored tokens only then.
  bool states_keep_tokens = false;
  bool replicate_tokens = false;  // Those of the primary datacenter go on while it is lost.
  std::string default_token, agent_token, agent_recovery_token, replication_token, dns_token;
  std::string file_registration_token;   // `config_file_service_registration`
  std::string initial_management_token;  // That the first leader makes.
  friend bool operator==(const AclConfig&, const AclConfig&) = default;
};

// Why listeners refuse their callers: the configuration asks for a protection that cannot be
// enforced. Each text names the line to add or change. Empty: they serve.
struct ClosedListeners {
  std::string api;  // HTTP, HTTPS and gRPC.
  std::string server_port;
  // The API is closed only because ACLs do not deny by default. It may open if they do after all.
  bool api_is_for_acls = false;
};

struct Config {
  bool dev_mode = false;

  std::string datacenter = "dc1";  // Lower case.
  std::string primary_datacenter;  // The datacenter unless given.
  std::string node_name;           // The host's name unless given.
  std::string node_id;             // Lower-case UUID; empty: kept in, or made for, data_dir.
  TextPairs node_meta;
  registry::Locality locality;
  std::string data_dir;  // Empty in -dev only.
  std::string pid_file;  // Empty: none.
  bool auto_reload = false;

  bool server = false;
  bool bootstrap = false;  // This server elects itself; also set by -dev and bootstrap_expect = 1.
  int bootstrap_expect = 0;  // 2 and up, or 0.
  ClusterConfig cluster;
  bool leave_on_terminate = true;
  bool skip_leave_on_interrupt = false;

  IpAddress bind_addr;  // 0.0.0.0 unless given.
  IpAddress advertise_addr;
  bool is_advertise_addr_provisional = false;  // See default_address.h.
  IpAddress advertise_addr_wan;
  TextPairs tagged_addresses;  // lan, lan_ipv4, wan, wan_ipv4 ..., and those given.
  bool translate_wan_addrs = false;
  Addresses addresses;
  Ports ports;

  DnsConfig dns;
  ZoneConfig zone;
  HttpConfig http;
  UiSettings ui;
  KeysConfig keys;
  GrpcConfig grpc;
  ChecksConfig checks_config;
  TlsSettings tls;
  GossipConfig gossip;
  AclConfig acl;
  // Errors that keep no agent with data from starting (agent/cold_boot.h). CheckCanStart fails if
  // there are any.
  std::vector<std::string> refusals;
  ClosedListeners closed;
  LogOptions log;
  TelemetryConfig telemetry;

  std::vector<ServiceDefinition> services;
  std::vector<CheckDefinition> checks;  // Those not given inside a service.
  std::vector<WatchDefinition> watches;
  bool enable_script_checks = false;
  bool enable_local_script_checks = false;  // Also true where enable_script_checks is.
};

// Whether the agent is not a server and follows the catalog of those that are.
inline bool IsClient(const Config& config) { return !config.server && !config.dev_mode; }
// Whether it is a client that keeps only the parts of the catalog that it is asked for.
inline bool IsOnDemand(const Config& config) {
  return IsClient(config) && config.cluster.replica == CatalogReplica::kOnDemand;
}

}  // namespace pharos::agent
