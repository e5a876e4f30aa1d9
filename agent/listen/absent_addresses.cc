#include "agent/listen/absent_addresses.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string_view>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/sockets/socket.h"
#include "config/addresses/address_template.h"

namespace pharos::agent {
namespace {

struct ConfiguredListener {
  std::string name;
  int port = -1;
  std::vector<ListenAddress> addresses;
};

std::vector<ConfiguredListener> EnabledListeners(const Config& config) {
  const auto port_with = [](int port, const TlsSettings& tls) {
    return tls.cert_file.empty() || tls.key_file.empty() ? -1 : port;
  };
  std::vector<ConfiguredListener> listeners = {
      {"HTTP", config.ports.http, config.addresses.http},
      {"HTTPS", port_with(config.ports.https, config.tls), config.addresses.https},
      {"gRPC", config.ports.grpc, config.addresses.grpc},
      {"gRPC with TLS", port_with(config.ports.grpc_tls, config.grpc.tls),
       config.addresses.grpc_tls},
      {"DNS",
       config.ports.dns > 0 ? config.ports.dns
                            : std::max(config.ports.dns_tls, config.ports.dns_https),
       {}}};
  for (const IpAddress& ip : config.addresses.dns) listeners.back().addresses.push_back({ip, ""});
  std::erase_if(listeners, [](const ConfiguredListener& listener) {
    return listener.port <= 0 || listener.addresses.empty();
  });
  return listeners;
}

bool IsAbsentListenAddress(const ListenAddress& address) {
  return address.unix_path.empty() && IsAbsentAddress(address.ip);
}

bool AnApiListensOn(const std::vector<ConfiguredListener>& listeners, const IpAddress& ip) {
  return std::ranges::any_of(listeners, [&ip](const ConfiguredListener& listener) {
    return listener.name != "DNS" &&
           std::ranges::find(listener.addresses, ip, &ListenAddress::ip) !=
               listener.addresses.end();
  });
}

void DescribePending(const PendingAddresses& pending,
                     const std::vector<ConfiguredListener>& listeners,
                     std::span<const InterfaceAddress> interfaces,
                     std::vector<std::string>& lines) {
  const absl::StatusOr<PartialExpansion> expanded =
      ExpandAvailableTemplates(pending.text, interfaces);
  const std::string missing =
      expanded.ok() ? expanded->missing : std::string(expanded.status().message());
  if (!missing.empty()) {
    lines.push_back(absl::StrFormat(
        "%s: %s%s%s", pending.key, missing,
        pending.for_dns ? "; DNS will listen on the address once it appears" : "",
        pending.for_apis ? "; HTTP and gRPC will then need `pharos reload -restart`" : ""));
  }
  if (!pending.for_apis) return;
  for (const IpAddress& ip : ExpandPending(pending, interfaces)) {
    if (AnApiListensOn(listeners, ip)) continue;
    lines.push_back(
        absl::StrFormat("%s: %s appeared after startup; run `pharos reload -restart` for HTTP and "
                        "gRPC to listen on it",
                        pending.key, ip.ToString()));
  }
}

}  // namespace

absl::Status CheckListenersHaveAnAddress(const Config& config) {
  for (const ConfiguredListener& listener : EnabledListeners(config)) {
    if (!std::ranges::all_of(listener.addresses, IsAbsentListenAddress)) continue;
    const SocketAddress first{listener.addresses.front().ip, static_cast<uint16_t>(listener.port)};
    return absl::UnavailableError(absl::StrFormat(
        "cannot listen on %s %s%s: cannot assign requested address; expected at least one address "
        "of this machine",
        listener.name == "DNS" && config.ports.dns > 0 ? "udp" : "tcp", first.ToString(),
        listener.name.starts_with("gRPC") ? " for gRPC" : ""));
  }
  return absl::OkStatus();
}

std::vector<IpAddress> ExpandPending(const PendingAddresses& pending,
                                     std::span<const InterfaceAddress> interfaces) {
  std::vector<IpAddress> addresses;
  const absl::StatusOr<PartialExpansion> expanded =
      ExpandAvailableTemplates(pending.text, interfaces);
  if (!expanded.ok()) return addresses;
  for (const auto word :
       absl::StrSplit(expanded->text, absl::ByAnyChar(" \t\n[]"), absl::SkipEmpty())) {
    if (const std::optional<IpAddress> ip = IpAddress::Parse(std::string(word))) {
      addresses.push_back(*ip);
    }
  }
  return addresses;
}

std::string DescribeAbsentAddresses(const Config& config,
                                    std::span<const InterfaceAddress> interfaces) {
  const std::vector<ConfiguredListener> listeners = EnabledListeners(config);
  std::map<std::string, std::vector<std::string>> absent;
  for (const ConfiguredListener& listener : listeners) {
    for (const ListenAddress& address : listener.addresses) {
      if (IsAbsentListenAddress(address)) absent[address.ip.ToString()].push_back(listener.name);
    }
  }
  std::vector<std::string> lines;
  lines.reserve(absent.size());
  for (const auto& [ip, names] : absent) {
    lines.push_back(absl::StrFormat(
        "%s is not an address of this machine; the agent will listen on it (%s) once it appears",
        ip, absl::StrJoin(names, ", ")));
  }
  for (const PendingAddresses& pending : config.addresses.pending) {
    DescribePending(pending, listeners, interfaces, lines);
  }
  return absl::StrJoin(lines, ". ");
}

}  // namespace pharos::agent
