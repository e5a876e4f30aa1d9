#include "agent/api/debug_config.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/text/go_duration.h"
#include "base/version.h"
#include "net/discover/discover.h"

namespace pharos::agent {
namespace {

// Entries that have agents looked up may hold keys of a cloud.
std::vector<std::string> WithoutSecrets(std::vector<std::string> joins) {
  for (std::string& join : joins) join = net::HideSecrets(join);
  return joins;
}

void WritePairs(std::string_view key, const TextPairs& pairs, JsonWriter& json) {
  json.PairsField(key, std::map(pairs.begin(), pairs.end()));
}

void WriteDuration(std::string_view key, absl::Duration duration, JsonWriter& json) {
  json.Field(key, FormatGoDuration(duration));
}

// `tcp://IP:PORT`; empty for a port that is off.
std::string Url(std::string_view scheme, const IpAddress& ip, int port) {
  if (port < 0) return {};
  return absl::StrCat(std::string(scheme), "://",
                      SocketAddress{.ip = ip, .port = static_cast<uint16_t>(port)}.ToString());
}

std::vector<std::string> Urls(const std::vector<ListenAddress>& addresses, int port) {
  std::vector<std::string> urls;
  for (const ListenAddress& address : addresses) {
    if (!address.unix_path.empty()) {
      urls.push_back("unix://" + address.unix_path);
    } else if (port >= 0) {
      urls.push_back(Url("tcp", address.ip, port));
    }
  }
  return urls;
}

void WriteAddresses(const Config& config, JsonWriter& json) {
  const Ports& ports = config.ports;
  const Addresses& addresses = config.addresses;
  json.Field("AdvertiseAddrLAN", config.advertise_addr.ToString());
  json.Field("AdvertiseAddrWAN", config.advertise_addr_wan.ToString());
  json.Field("BindAddr", config.bind_addr.ToString());
  std::vector<std::string> clients, dns;
  for (const IpAddress& ip : addresses.dns) {
    clients.push_back(ip.ToString());
    for (const int port : ports.AllDns()) {
      dns.push_back(Url("tcp", ip, port));
      dns.push_back(Url("udp", ip, port));
    }
  }
  for (const ListenAddress& address : addresses.http) {
    const std::string ip = address.ip.ToString();
    const bool known = std::find(clients.begin(), clients.end(), ip) != clients.end();
    if (address.unix_path.empty() && !known) clients.push_back(ip);
  }
  json.StringsField("ClientAddrs", clients);
  json.StringsField("DNSAddrs", dns);
  json.StringsField("GRPCAddrs", Urls(addresses.grpc, ports.grpc));
  json.StringsField("GRPCTLSAddrs", Urls(addresses.grpc_tls, ports.grpc_tls));
  json.StringsField("HTTPAddrs", Urls(addresses.http, ports.http));
  json.StringsField("HTTPSAddrs", Urls(addresses.https, ports.https));
  json.Field("RPCAdvertiseAddr", Url("tcp", config.advertise_addr, ports.server));
  json.Field("RPCBindAddr", Url("tcp", config.bind_addr, ports.server));
  json.Field("SerfAdvertiseAddrLAN", Url("tcp", config.advertise_addr, ports.serf_lan));
  json.Field("SerfAdvertiseAddrWAN", Url("tcp", config.advertise_addr_wan, ports.serf_wan));
  json.Field("SerfBindAddrLAN", Url("tcp", config.gossip.lan.bind, ports.serf_lan));
  json.Field("SerfBindAddrWAN", Url("tcp", config.gossip.wan.bind, ports.serf_wan));
  WritePairs("TaggedAddresses", config.tagged_addresses, json);
}

void WritePorts(const Ports& ports, JsonWriter& json) {
  json.IntField("ConnectSidecarMaxPort", ports.sidecar_max);
  json.IntField("ConnectSidecarMinPort", ports.sidecar_min);
  json.IntField("DNSPort", ports.dns);
  json.IntField("GRPCPort", ports.grpc);
  json.IntField("GRPCTLSPort", ports.grpc_tls);
  json.IntField("HTTPPort", ports.http);
  json.IntField("HTTPSPort", ports.https);
  json.IntField("SerfPortLAN", ports.serf_lan);
  json.IntField("SerfPortWAN", ports.serf_wan);
  json.IntField("ServerPort", ports.server);
}

void WriteDns(const DnsConfig& dns, JsonWriter& json) {
  json.IntField("DNSARecordLimit", dns.a_record_limit);
  json.BoolField("DNSAllowStale", dns.allow_stale && dns.max_stale > absl::ZeroDuration());
  json.Field("DNSAltDomain", dns.alt_domain);
  json.BoolField("DNSDisableCompression", dns.disable_compression);
  json.Field("DNSDomain", dns.domain);
  json.BoolField("DNSEnableTruncate", dns.enable_truncate);
  WriteDuration("DNSMaxStale", dns.max_stale, json);
  json.BoolField("DNSNodeMetaTXT", dns.enable_additional_node_meta_txt);
  WriteDuration("DNSNodeTTL", dns.node_ttl, json);
  json.BoolField("DNSOnlyPassing", dns.only_passing);
  WriteDuration("DNSRecursorTimeout", dns.recursor_timeout, json);
  std::vector<std::string> recursors;
  recursors.reserve(dns.recursors.size());
  for (const dns::Upstream& recursor : dns.recursors) recursors.push_back(recursor.ToString());
  json.StringsField("DNSRecursors", recursors);
  json.BeginObject("DNSSOA");
  json.UintField("Expire", dns.soa.expire_s);
  json.UintField("Minttl", dns.soa.min_ttl_s);
  json.UintField("Refresh", dns.soa.refresh_s);
  json.UintField("Retry", dns.soa.retry_s);
  json.EndObject();
  json.BeginObject("DNSServiceTTL");
  for (const auto& [service, ttl] : dns.service_ttl) WriteDuration(service, ttl, json);
  json.EndObject();
  json.IntField("DNSUDPAnswerLimit", dns.udp_answer_limit);
}

void WriteHttp(const HttpConfig& http, JsonWriter& json) {
  json.StringsField("AllowWriteHTTPFrom", http.allow_write_http_from);
  WriteDuration("DefaultQueryTime", http.query_time, json);
  WriteDuration("DiscoveryMaxStale", http.discovery_max_stale, json);
  json.StringsField("HTTPBlockEndpoints", http.block_endpoints);
  json.IntField("HTTPMaxConnsPerClient", http.connections_per_client_max);
  WritePairs("HTTPResponseHeaders", http.response_headers, json);
  json.BoolField("HTTPUseCache", http.use_cache);
  WriteDuration("MaxQueryTime", http.query_time_max, json);
}

void WriteMembership(const Config& config, JsonWriter& json) {
  const GossipConfig& gossip = config.gossip;
  json.Field("EncryptKey", gossip.encrypt.empty() ? "" : "hidden");
  json.BoolField("EncryptVerifyIncoming", gossip.verify_incoming);
  json.BoolField("EncryptVerifyOutgoing", gossip.verify_outgoing);
  json.BoolField("LeaveOnTerm", config.leave_on_terminate);
  json.BoolField("RejoinAfterLeave", gossip.rejoin_after_leave);
  json.StringsField("RetryJoinLAN", WithoutSecrets(gossip.lan.retry_join));
  json.StringsField("RetryJoinWAN", WithoutSecrets(gossip.wan.retry_join));
  json.BoolField("SkipLeaveOnInt", config.skip_leave_on_interrupt);
  json.StringsField("StartJoinAddrsLAN", WithoutSecrets(gossip.lan.start_join));
  json.StringsField("StartJoinAddrsWAN", WithoutSecrets(gossip.wan.start_join));
}

void WriteTls(const Config& config, JsonWriter& json) {
  json.Field("CAFile", config.tls.ca_file);
  json.Field("CAPath", config.tls.ca_path);
  json.Field("CertFile", config.tls.cert_file);
  json.Field("KeyFile", config.tls.key_file.empty() ? "" : "hidden");
  json.BoolField("VerifyIncomingHTTPS", config.http.verify_incoming);
  json.BoolField("VerifyIncomingRPC", config.cluster.verify_incoming);
  json.BoolField("VerifyOutgoing", config.cluster.verify_outgoing);
  json.BoolField("VerifyServerHostname", config.cluster.verify_server_hostname);
  json.BoolField("AutoEncryptTLS", config.cluster.tls.issued);
  json.BoolField("AutoEncryptAllowTLS", config.cluster.auto_encrypt.allow_tls);
}

}  // namespace

void WriteDebugConfig(const Config& config, const std::string& node_id, JsonWriter& json) {
  json.BeginObject();
  json.Field("ACLDefaultPolicy", config.acl.deny ? "deny" : "allow");
  json.BoolField("ACLsEnabled", config.acl.enabled);
  json.Field("CatalogReplica",
             config.cluster.replica == CatalogReplica::kOnDemand ? "on-demand" : "full");
  json.BoolField("Bootstrap", config.bootstrap);
  json.IntField("BootstrapExpect", config.bootstrap_expect);
  json.BoolField("ConnectEnabled", false);
  json.Field("DataDir", config.data_dir);
  json.Field("Datacenter", config.datacenter);
  json.BoolField("DevMode", config.dev_mode);
  json.BoolField("EnableDebug", false);  // There is no profiling over HTTP.
  json.BoolField("EnableLocalScriptChecks", config.enable_local_script_checks);
  json.BoolField("EnableRemoteScriptChecks", config.enable_script_checks);
  json.Field("NodeID", node_id);
  WritePairs("NodeMeta", config.node_meta, json);
  json.Field("NodeName", config.node_name);
  json.Field("PidFile", config.pid_file);
  json.Field("PrimaryDatacenter", config.primary_datacenter);
  json.Field("Revision", "");
  json.BoolField("ServerMode", config.server);
  json.Field("SessionTTLMin", FormatGoDuration(config.keys.session_ttl_min));
  json.IntField("KVMaxValueSize", config.keys.value_bytes_max);
  json.IntField("TxnMaxReqLen", config.keys.transaction_bytes_max);
  json.BoolField("TranslateWANAddrs", config.translate_wan_addrs);
  json.Field("Version", kApiVersion);
  json.Field("VersionPrerelease", "");
  WriteAddresses(config, json);
  WritePorts(config.ports, json);
  WriteDns(config.dns, json);
  WriteHttp(config.http, json);
  WriteMembership(config, json);
  WriteTls(config, json);
  json.EndObject();
}

}  // namespace pharos::agent
