#include "cli/commands/banner.h"

#include <string_view>
#include <vector>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/version.h"

namespace pharos::agent {
namespace {

struct BannerListener {
  std::string_view label;
  int port = -1;
  std::string addresses;
};

BannerListener MakeBannerListener(std::string_view label, int port,
                                  const std::vector<ListenAddress>& addresses) {
  std::vector<std::string> texts;
  bool has_port = false;
  for (const ListenAddress& address : addresses) {
    has_port |= address.unix_path.empty();
    texts.push_back(address.unix_path.empty() ? address.ip.ToString()
                                              : "unix://" + address.unix_path);
  }
  if (port <= 0 || texts.empty()) return {label, -1, ""};
  return {label, has_port ? port : 0, absl::StrJoin(texts, " ")};
}

std::string FormatListeners(const Config& config) {
  const auto port_with = [](int port, const TlsSettings& tls) {
    return tls.cert_file.empty() || tls.key_file.empty() ? -1 : port;
  };
  std::vector<ListenAddress> dns_addresses;
  dns_addresses.reserve(config.addresses.dns.size());
  for (const IpAddress& ip : config.addresses.dns) dns_addresses.push_back({ip, ""});
  const Ports& ports = config.ports;
  const BannerListener http = MakeBannerListener("HTTP Addr", ports.http, config.addresses.http);
  const BannerListener https =
      MakeBannerListener("HTTPS Addr", port_with(ports.https, config.tls), config.addresses.https);
  const BannerListener grpc = MakeBannerListener("gRPC Addr", ports.grpc, config.addresses.grpc);
  const BannerListener dns = MakeBannerListener("DNS Addr", ports.dns, dns_addresses);
  std::string client, others;
  for (const BannerListener& listener : {http, https, grpc, dns}) {
    if (client.empty()) client = listener.addresses;
    if (listener.addresses.empty() || listener.addresses == client) continue;
    absl::StrAppendFormat(&others, "%18s: [%s]\n", listener.label, listener.addresses);
  }
  const BannerListener grpc_tls = MakeBannerListener(
      "gRPC-TLS Addr", port_with(ports.grpc_tls, config.grpc.tls), config.addresses.grpc_tls);
  for (const BannerListener& listener :
       {grpc_tls, MakeBannerListener("DNS-TLS Addr", ports.dns_tls, dns_addresses),
        MakeBannerListener("DNS-HTTPS Addr", ports.dns_https, dns_addresses)}) {
    if (listener.addresses.empty()) continue;
    absl::StrAppendFormat(&others, "%18s: [%s] (Port: %d)\n", listener.label, listener.addresses,
                          listener.port);
  }
  return absl::StrFormat("       Client Addr: [%s] (HTTP: %d, HTTPS: %d, gRPC: %d, DNS: %d)\n%s",
                         client, http.port, https.port, grpc.port, dns.port, others);
}

}  // namespace

std::string FormatBanner(const Config& config, const BannerFacts& facts) {
  const auto word = [](bool on) { return on ? "true" : "false"; };
  return absl::StrFormat(
      "           Version: '%s'\n"
      "           Node ID: '%s'\n"
      "         Node name: '%s'\n"
      "        Datacenter: '%s' (Segment: '%s')\n"
      "            Server: %s (Bootstrap: %s)\n"
      "%s"
      "      Cluster Addr: %s (LAN: %d, WAN: %d)\n"
      "           Encrypt: Gossip: %s, TLS-Outgoing: %s, TLS-Incoming: %s, "
      "Auto-Encrypt-TLS: %s\n",
      kVersion, facts.node_id, config.node_name, config.datacenter, config.server ? "<all>" : "",
      word(config.server), word(config.bootstrap), FormatListeners(config),
      config.advertise_addr.ToString(), facts.lan_port, facts.wan_port,
      word(facts.gossip_encrypted), word(config.cluster.verify_outgoing),
      word(config.cluster.verify_incoming),
      word(config.cluster.tls.issued || config.cluster.auto_encrypt.allow_tls));
}

}  // namespace pharos::agent
