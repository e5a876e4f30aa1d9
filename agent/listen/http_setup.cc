#include "agent/listen/http_setup.h"

#include <unistd.h>
#include <climits>

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/machine/descriptors.h"
#include "http/api/api.h"

namespace pharos::agent {
namespace {

void AddListeners(const std::vector<ListenAddress>& addresses, int port, bool tls,
                  std::vector<http::Listen>& listen) {
  for (const ListenAddress& address : addresses) {
    http::Listen at;
    at.unix_path = address.unix_path;
    at.address = {.ip = address.ip, .port = static_cast<uint16_t>(port)};
    at.tls = tls;
    listen.push_back(std::move(at));
  }
}

}  // namespace

http::ServerOptions MakeHttpOptions(const Config& config) {
  http::ServerOptions options;
  const bool has_certificate = !config.tls.cert_file.empty() && !config.tls.key_file.empty();
  if (config.ports.http > 0) {
    AddListeners(config.addresses.http, config.ports.http, false, options.listen);
  }
  if (config.ports.https > 0 && has_certificate) {
    AddListeners(config.addresses.https, config.ports.https, true, options.listen);
    options.tls = config.tls;
    options.verify_clients = config.http.verify_incoming;
  }
  options.unix_sockets = {.user = config.http.unix_user,
                          .group = config.http.unix_group,
                          .mode = config.http.unix_mode};
  if (config.http.threads > 0) options.threads = config.http.threads;
  options.handshake_timeout = config.http.https_handshake_timeout;
  options.head_octets_max = static_cast<size_t>(config.http.head_octets_max);
  options.body_octets_max = static_cast<size_t>(config.http.body_bytes_max);
  options.large_path = http::kSnapshotPath;
  options.spool_directory = config.data_dir;
  options.connections_max =
      std::min(options.connections_max, DescriptorsForClients(DescriptorLimit()));
  options.connections_per_client_max = config.http.connections_per_client_max;
  return options;
}

std::function<const TextPairs&()> MakeResponseHeaders(const Config& config,
                                                      const acl::AccessControl& access) {
  const auto with_policy = [&config](const char* policy) {
    TextPairs headers = config.http.response_headers;
    // Which clients look at before they trust a list.
    headers.emplace_back("X-Consul-Default-Acl-Policy", policy);
    return headers;
  };
  return [&access, allow = with_policy("allow"), deny = with_policy("deny")]() -> const TextPairs& {
    return access.policy() == acl::Policy::kDeny ? deny : allow;
  };
}

http::ReadDefaults MakeReadDefaults(const Config& config) {
  return {.datacenter = config.datacenter,
          .wait = config.http.query_time,
          .wait_max = config.http.query_time_max,
          .pretty = config.dev_mode,
          .use_cache = config.http.use_cache,
          .stale = config.http.discovery_max_stale > absl::ZeroDuration(),
          .translate = config.translate_wan_addrs};
}

http::KeyOptions MakeKeyOptions(const Config& config) {
  return {.value_bytes_max = static_cast<size_t>(config.keys.value_bytes_max),
          .transaction_bytes_max = static_cast<size_t>(config.keys.transaction_bytes_max),
          .session_ttl_min = config.keys.session_ttl_min,
          .checks_names = !config.keys.skips_name_checks,
          .lists_need_permission = config.keys.lists_need_permission,
          .hold = config.cluster.hold_timeout};
}

http::RouterOptions MakeRouterOptions(const Config& config) {
  http::RouterOptions options;
  options.block_endpoints = config.http.block_endpoints;
  options.allow_unprintable = config.http.allow_unprintable_paths;
  options.guard.closed = config.closed.api;
  for (const std::string& block : config.http.allow_write_http_from) {
    options.guard.allow_writes_from.push_back(*Cidr::Parse(block));
  }
  options.guard.origins.allowed = config.http.allowed_origins;
  options.guard.origins.names = {absl::AsciiStrToLower(config.node_name)};
  std::array<char, HOST_NAME_MAX + 1> host{};
  if (gethostname(host.data(), host.size() - 1) == 0) {
    options.guard.origins.names.push_back(absl::AsciiStrToLower(host.data()));
  }
  for (const std::string& domain : {config.dns.domain, config.dns.alt_domain}) {
    if (!domain.empty())
      options.guard.origins.domains.push_back(domain.substr(0, domain.size() - 1));
  }
  return options;
}

}  // namespace pharos::agent
