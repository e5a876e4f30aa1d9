#include "agent/listen/dns_setup.h"

#include <algorithm>
#include <limits>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/machine/cores.h"
#include "base/machine/descriptors.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "config/load/load.h"
#include "dns/forward/upstreams/own_address.h"
#include "http/doh/doh_framing.h"
#include "net/tls/tls_client.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

// Whole seconds, as DNS counts them; what is more than it can count is the most it can.
uint32_t WholeSeconds(absl::Duration duration) {
  const int64_t seconds = absl::ToInt64Seconds(duration);
  return static_cast<uint32_t>(
      std::clamp<int64_t>(seconds, 0, std::numeric_limits<int32_t>::max()));
}

// As the catalog reads a node's: the setting, else what the metadata says.
registry::Locality OwnLocality(const Config& config) {
  if (!config.locality.empty()) return config.locality;
  registry::Locality locality;
  for (const auto& [key, value] : config.node_meta) {
    if (key == registry::kRegionMeta) locality.region = value;
    if (key == registry::kZoneMeta) locality.zone = value;
  }
  return locality;
}

// What marks this process's questions (dns/forward/loop_detection.h), the same as long as it runs.
const std::string& LoopToken() {
  static const std::string kToken =
      absl::StrFormat("%016x%016x", SecureRandomU64(), SecureRandomU64());
  return kToken;
}

// The node's address, unless DNS listens only on others. Behind a loopback address, a proxy may
// answer on the node's.
IpAddress OwnDnsAddress(const Config& config) {
  const IpAddress& node = config.advertise_addr;
  const std::vector<IpAddress>& listening = config.addresses.dns;
  const bool listens_on_node = std::ranges::any_of(
      listening, [&node](const IpAddress& ip) { return ip == node || ip.IsUnspecified(); });
  const auto other = std::ranges::find_if(
      listening, [&node](const IpAddress& ip) { return !ip.IsLoopback() || node.IsLoopback(); });
  return listens_on_node || other == listening.end() ? node : *other;
}

void SetRecursion(const DnsConfig& given, dns::AnswerConfig& answers) {
  answers.recursion_available = !given.recursors.empty() || !given.forward_zones.empty();
  answers.only_forward_zones = given.recursors.empty();
  for (const dns::ForwardZone& zone : given.forward_zones) {
    answers.forward_zones.Set(zone.domain, {});
  }
  answers.records = given.records;
  answers.may_recurse = given.allow_recursion;
  answers.rebind_protection = given.rebind_protection;
  for (const dns::Name& domain : given.rebind_allow) answers.rebind_allow.Set(domain, {});
}

dns::EncryptionOptions MakeEncryptionOptions(const Config& config) {
  if (!config.ports.HasEncryptedDns()) return {};
  return {.tls_port = static_cast<uint16_t>(std::max(config.ports.dns_tls, 0)),
          .https_port = static_cast<uint16_t>(std::max(config.ports.dns_https, 0)),
          .certificates = std::make_shared<TlsSource>("DNS", config.dns.tls),
          .verify_clients = config.dns.verify_incoming,
          .trusted_proxies = config.dns.trusted_proxies,
          .make_https_framing = [](std::string_view protocol, const dns::HttpsPeer& peer) {
            static const RealClock kClock;
            return http::MakeDohFraming(protocol, peer, kClock);
          }};
}

}  // namespace

absl::StatusOr<dns::AnswerConfig> MakeAnswerConfig(const Config& config) {
  const DnsConfig& given = config.dns;
  dns::AnswerConfig answers;
  answers.datacenter = config.datacenter;
  ASSIGN_OR_RETURN(const dns::Zone zone, dns::Zone::Make(given.domain, config.datacenter));
  answers.zones.push_back(zone);
  if (!given.alt_domain.empty()) {
    ASSIGN_OR_RETURN(const dns::Zone alternative,
                     dns::Zone::Make(given.alt_domain, config.datacenter));
    answers.zones.push_back(alternative);
  }
  answers.node_name = registry::LowerCase(config.node_name);
  answers.own_address = OwnDnsAddress(config);
  const registry::Locality locality = OwnLocality(config);
  answers.region = locality.region;
  answers.zone_in_region = locality.zone;
  answers.locality =
      given.prefer_near ? dns::LocalityPreference::kPrefer : dns::LocalityPreference::kOff;
  answers.panic_percent = static_cast<uint32_t>(given.panic_threshold);
  answers.node_ttl_s = WholeSeconds(given.node_ttl);
  std::vector<std::pair<std::string, uint32_t>> ttls;
  ttls.reserve(given.service_ttl.size());
  for (const auto& [key, ttl] : given.service_ttl) ttls.emplace_back(key, WholeSeconds(ttl));
  answers.service_ttls = dns::ServiceTtls(ttls);
  answers.soa = {.refresh_s = given.soa.refresh_s,
                 .retry_s = given.soa.retry_s,
                 .expire_s = given.soa.expire_s,
                 .minimum_s = given.soa.min_ttl_s};
  answers.only_passing = given.only_passing;
  answers.any_datacenter = given.any_datacenter;
  answers.standard = given.profile == DnsProfile::kStandard;
  answers.enable_truncate = given.enable_truncate || given.profile == DnsProfile::kStandard;
  answers.compression = !given.disable_compression;
  answers.node_meta_txt = given.enable_additional_node_meta_txt;
  answers.udp_answer_limit = static_cast<uint32_t>(given.udp_answer_limit);
  answers.a_record_limit = static_cast<uint32_t>(given.a_record_limit);
  answers.nsid = given.nsid;
  answers.cookies.enabled = given.cookies;
  answers.cookies.required = given.require_cookie;
  answers.cookies.secrets = given.cookie_secrets;
  SetRecursion(given, answers);
  return answers;
}

std::vector<uint16_t> DnsPortsOf(const Config& config) {
  std::vector<uint16_t> ports;
  for (const int port : config.ports.AllDns()) ports.push_back(static_cast<uint16_t>(port));
  for (const int port : {config.ports.dns_tls, config.ports.dns_https}) {
    if (port > 0) ports.push_back(static_cast<uint16_t>(port));
  }
  return ports;
}

dns::ServerOptions MakeServerOptions(const Config& config) {
  dns::ServerOptions options;
  for (const uint16_t port : DnsPortsOf(config)) {
    for (const IpAddress& ip : config.addresses.dns) options.addresses.push_back({ip, port});
  }
  options.encryption = MakeEncryptionOptions(config);
  options.threads = config.dns.threads > 0 ? config.dns.threads : UsableCores();
  // Each transport has the limit for itself, and all share the descriptors.
  const int transports =
      1 + (config.ports.dns_tls > 0 ? 1 : 0) + (config.ports.dns_https > 0 ? 1 : 0);
  const int connections_max = std::min(config.dns.tcp_connections_max,
                                       DescriptorsForClients(DescriptorLimit()) / transports);
  options.tcp.connections_max = static_cast<size_t>(std::max(1, connections_max / options.threads));
  // Rounded up, as a client has no say in which threads its connections come to.
  const int64_t of_client = config.dns.tcp_connections_per_client_max;
  options.tcp.connections_per_client_max =
      static_cast<size_t>((of_client + options.threads - 1) / options.threads);
  return options;
}

dns::WorkerOptions MakeWorkerOptions(const Config& config) {
  return {.rate_limit = config.dns.rate_limit,
          .forwards_per_client_max = static_cast<size_t>(config.dns.forwards_per_client_max),
          .pads_replies = config.ports.HasEncryptedDns()};
}

dns::ResolverOptions MakeResolverOptions(const Config& config) {
  dns::ResolverOptions options;
  options.upstreams = config.dns.recursors;
  options.forward_zones = config.dns.forward_zones;
  options.upstream_timeout = config.dns.recursor_timeout;
  options.deadline = config.dns.recursor_deadline;
  options.strategy = config.dns.recursor_strategy;
  options.randomize_case = config.dns.recursor_randomize_case;
  options.cache_octets = static_cast<size_t>(config.dns.cache_octets);
  options.negative_ttl_max = config.dns.cache_negative_ttl_max;
  options.tls = {.ca_file = config.dns.recursor_ca_file,
                 .ca_path = config.dns.recursor_ca_path,
                 .cert_file = {},
                 .key_file = {}};
  if (config.dns.loop_detection) options.loop_token = LoopToken();
  return options;
}

std::vector<IpAddress> LocalAddresses() {
  const std::vector<InterfaceAddress> interfaces = ReadMachine().interfaces;
  std::vector<IpAddress> addresses;
  addresses.reserve(interfaces.size());
  for (const InterfaceAddress& interface : interfaces) addresses.push_back(interface.address);
  return addresses;
}

absl::Status CheckUpstreams(const dns::ResolverOptions& options,
                            std::span<const SocketAddress> listening,
                            std::span<const IpAddress> local_ips) {
  const auto check = [&](std::string_view key, std::span<const dns::Upstream> upstreams) {
    const auto is_own = [&](const dns::Upstream& upstream) {
      return upstream.deferred.empty() && dns::IsOwnAddress(upstream, listening, local_ips);
    };
    if (!std::ranges::all_of(upstreams, is_own)) return absl::OkStatus();
    return dns::RejectOwnAddresses(key, upstreams, listening, local_ips);
  };
  RETURN_IF_ERROR(check("recursors", options.upstreams));
  for (const dns::ForwardZone& zone : options.forward_zones) {
    RETURN_IF_ERROR(check("forward_zones", zone.upstreams));
  }
  const bool any_tls = std::ranges::any_of(options.upstreams, &dns::Upstream::tls) ||
                       std::ranges::any_of(options.forward_zones, [](const dns::ForwardZone& zone) {
                         return std::ranges::any_of(zone.upstreams, &dns::Upstream::tls);
                       });
  return any_tls ? TlsClient(options.tls).Prepare() : absl::OkStatus();
}

}  // namespace pharos::agent
