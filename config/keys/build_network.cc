#include <algorithm>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "config/keys/default_address.h"
#include "config/keys/rules.h"
#include "config/syntax/template_hint.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kUnixPrefix = "unix://";

// The words of an address key, templates expanded; nullopt if the key is not set or its templates
// give nothing at all (which is then a problem). `missing` describes one that gives nothing.
std::optional<std::vector<std::string>> ReadWords(const Settings& settings, std::string_view path,
                                                  AddressUse use, std::string* missing = nullptr) {
  const std::string text = settings.Text(path);
  if (text.empty()) return std::nullopt;
  const absl::StatusOr<PartialExpansion> expanded =
      ExpandAvailableTemplates(text, settings.machine().interfaces, use);
  if (!expanded.ok()) {
    settings.Problem(path,
                     absl::StrFormat("%s: %s", path, std::string(expanded.status().message())));
    return std::nullopt;
  }
  std::vector<std::string> words =
      absl::StrSplit(expanded->text, absl::ByAnyChar(" \t\n"), absl::SkipEmpty());
  if (!expanded->missing.empty() && words.empty()) {
    const std::string message = absl::StrFormat("%s: %s", path, expanded->missing);
    // The agent works without an address for the WAN, or for the other address family.
    if (path.starts_with("advertise_addr_")) {
      settings.Warn(path, message + "; ignoring this key");
    } else {
      settings.Problem(path, message);
    }
    return std::nullopt;
  }
  if (missing != nullptr) *missing = expanded->missing;
  return words;
}

std::optional<IpAddress> ParseIp(const Settings& settings, std::string_view path,
                                 std::string_view text) {
  std::string_view bare = text;
  if (bare.starts_with('[') && bare.ends_with(']')) bare = bare.substr(1, bare.size() - 2);
  const std::optional<IpAddress> ip = IpAddress::Parse(bare);
  if (!ip) {
    std::string message = absl::StrFormat("%s: invalid ip address: %s", path, text);
    if (ParseSocketAddress(std::string(text), 0).ok()) {
      message += " (set the port in the ports block)";
    }
    for (const InterfaceAddress& interface : settings.machine().interfaces) {
      if (interface.name != text) continue;
      message += absl::StrFormat(
          " (to use an interface's address, write {{ GetInterfaceIP `%s` }})", text);
      break;
    }
    settings.Problem(path, WithTemplateHint(message, text));
  }
  return ip;
}

// A key that holds addresses with blanks between them, or paths of sockets.
void ReadListeners(const Settings& settings, std::string_view path,
                   std::vector<ListenAddress>& target, PendingAddresses& pending) {
  std::string missing;
  const std::optional<std::vector<std::string>> words =
      ReadWords(settings, path, AddressUse::kLocal, &missing);
  if (!words) return;
  target.clear();
  pending = {};
  if (!missing.empty()) {
    pending.key = path;
    settings.Read(path, pending.text);
  }
  for (const std::string& word : *words) {
    ListenAddress listen;
    if (word.starts_with(kUnixPrefix)) {
      listen.unix_path = word.substr(kUnixPrefix.size());
    } else if (const std::optional<IpAddress> ip = ParseIp(settings, path, word)) {
      listen.ip = *ip;
    } else {
      continue;
    }
    target.push_back(std::move(listen));
  }
}

void AddPending(const PendingAddresses& pending, bool for_dns, std::vector<PendingAddresses>& all) {
  if (pending.key.empty()) return;
  auto known = std::ranges::find(all, pending.key, &PendingAddresses::key);
  if (known == all.end()) known = all.insert(known, pending);
  (for_dns ? known->for_dns : known->for_apis) = true;
}

bool Overlap(const ListenAddress& a, const ListenAddress& b) {
  return a.unix_path == b.unix_path && a.ip.is_v4() == b.ip.is_v4() &&
         (a.ip == b.ip || a.ip.IsUnspecified() || b.ip.IsUnspecified());
}

// The addresses that both lists cover.
std::vector<ListenAddress> CommonAddresses(const std::vector<ListenAddress>& first,
                                           const std::vector<ListenAddress>& second) {
  std::vector<ListenAddress> common;
  for (const ListenAddress& a : first) {
    for (const ListenAddress& b : second) {
      if (!Overlap(a, b)) continue;
      const ListenAddress& narrower = a.ip.IsUnspecified() ? b : a;
      const auto is_same = [&narrower](const ListenAddress& each) {
        return each.ip == narrower.ip && each.unix_path == narrower.unix_path;
      };
      if (std::ranges::none_of(common, is_same)) common.push_back(narrower);
    }
  }
  return common;
}

void RestrictPlainGrpc(const Settings& settings, Config& config) {
  if (config.ports.grpc <= 0 || !settings.Text("addresses.grpc").empty()) return;
  std::vector<ListenAddress> common;
  if (config.ports.http > 0) common = CommonAddresses(config.addresses.grpc, config.addresses.http);
  if (!common.empty()) {
    const auto is_same = [](const ListenAddress& a, const ListenAddress& b) {
      return a.ip == b.ip && a.unix_path == b.unix_path;
    };
    if (!std::ranges::equal(common, config.addresses.grpc, is_same)) {
      settings.Warn("ports.grpc",
                    "gRPC without TLS listens only where plain HTTP does, because verify_incoming "
                    "applies to HTTPS. For other addresses, set addresses.grpc");
    }
    config.addresses.grpc = std::move(common);
    return;
  }
  config.ports.grpc = -1;
  settings.Warn("ports.grpc",
                "gRPC without TLS is disabled: HTTPS requires client certificates, and plain HTTP "
                "does not listen on client_addr. To enable it, set addresses.grpc");
}

void DemandGrpcCertificates(const Settings& settings, Config& config) {
  GrpcConfig& grpc = config.grpc;
  if (grpc.verify_incoming || settings.Has("tls.grpc.verify_incoming")) return;
  grpc.verify_incoming = true;
  if (!settings.Has("tls.grpc.ca_file") && !settings.Has("tls.grpc.ca_path")) {
    grpc.tls.ca_file = config.tls.ca_file;
    grpc.tls.ca_path = config.tls.ca_path;
  }
  if (grpc.tls.has_authorities() || config.ports.grpc_tls <= 0) return;
  config.ports.grpc_tls = -1;
  if (!grpc.tls.has_certificate()) return;
  settings.Warn("",
                "gRPC with TLS is disabled: HTTPS requires client certificates, but there is no "
                "ca_file to verify them. Set ca_file, or tls.grpc.verify_incoming = false");
}

// gRPC offers what HTTP does, so it must not be a way around the certificates that HTTPS demands.
// That holds even while HTTPS is off, or the loss of its port or certificate would open gRPC.
void ApplyHttpsGuardToGrpc(const Settings& settings, Config& config) {
  config.http.verify_incoming |= settings.IsTrue("verify_incoming_https");
  if (!config.http.verify_incoming) return;
  RestrictPlainGrpc(settings, config);
  DemandGrpcCertificates(settings, config);
}

void BuildAddresses(const Settings& settings, Config& config) {
  std::vector<ListenAddress> client = {{IpAddress::V4({127, 0, 0, 1}), ""}};
  PendingAddresses client_pending;
  ReadListeners(settings, "client_addr", client, client_pending);
  std::vector<ListenAddress> dns;
  const auto read = [&](std::string_view path, int port, std::vector<ListenAddress>& target) {
    target = client;
    PendingAddresses pending = client_pending;
    ReadListeners(settings, path, target, pending);
    if (port > 0) AddPending(pending, &target == &dns, config.addresses.pending);
  };
  read("addresses.dns", std::max({config.ports.dns, config.ports.dns_tls, config.ports.dns_https}),
       dns);
  read("addresses.http", config.ports.http, config.addresses.http);
  read("addresses.https", config.ports.https, config.addresses.https);
  read("addresses.grpc", config.ports.grpc, config.addresses.grpc);
  // A server has this port by default, and opens it only with a certificate.
  const bool grpc_tls = settings.Has("ports.grpc_tls") || settings.Has("addresses.grpc_tls");
  read("addresses.grpc_tls", grpc_tls ? config.ports.grpc_tls : -1, config.addresses.grpc_tls);
  // The default gives way to a listener that is configured on that port at an overlapping address.
  const auto clashes = [&](int port, const std::vector<ListenAddress>& at) {
    return port == config.ports.grpc_tls &&
           std::ranges::find_first_of(at, client, Overlap) != at.end();
  };
  if (!grpc_tls && (clashes(config.ports.grpc, config.addresses.grpc) ||
                    clashes(config.ports.http, config.addresses.http) ||
                    clashes(config.ports.https, config.addresses.https)))
    config.ports.grpc_tls = -1;
  for (const ListenAddress& listen : dns) {
    if (listen.unix_path.empty()) {
      config.addresses.dns.push_back(listen.ip);
    } else {
      settings.Problem(settings.Has("addresses.dns") ? "addresses.dns" : "client_addr",
                       "DNS address cannot be a unix socket");
    }
  }
}

// Whoever comes from Consul expects IPv4 there too. It is not added: an API would open where its
// operator has not asked for it.
void WarnOfIpv6Alone(const Settings& settings, const Config& config) {
  std::vector<IpAddress> http;
  for (const ListenAddress& at : config.addresses.http) {
    if (at.unix_path.empty()) http.push_back(at.ip);
  }
  const auto is_alone = [](const std::vector<IpAddress>& all) {
    return std::ranges::any_of(all, &IpAddress::IsUnspecified) &&
           std::ranges::none_of(all, &IpAddress::is_v4);
  };
  if (!is_alone(http) && !is_alone(config.addresses.dns)) return;
  settings.Warn(
      "",
      "\"::\" in client_addr or addresses is IPv6 only, so connections to 127.0.0.1 are refused; "
      "use \"0.0.0.0 ::\" or \"127.0.0.1 ::\"");
}

// The ports for other agents must be bound to the address that is advertised, so their templates
// choose alike. But behind NAT, which `advertise_addr` describes, any address will do.
AddressUse UseOfKey(const Settings& settings, std::string_view path) {
  if (path.starts_with("advertise_addr") || settings.Text("advertise_addr").empty())
    return AddressUse::kAdvertised;
  const absl::StatusOr<PartialExpansion> reachable = ExpandAvailableTemplates(
      settings.Text(path), settings.machine().interfaces, AddressUse::kAdvertised);
  return reachable.ok() && absl::StripAsciiWhitespace(reachable->text).empty()
             ? AddressUse::kLocal
             : AddressUse::kAdvertised;
}

void BuildAdvertised(const Settings& settings, Config& config) {
  ReadIp(settings, "bind_addr", config.bind_addr);
  if (!ReadIp(settings, "advertise_addr", config.advertise_addr)) {
    config.advertise_addr = config.bind_addr;
    if (config.bind_addr.IsUnspecified()) ChooseDefaultAddress(settings, config);
  }
  config.advertise_addr_wan = config.advertise_addr;
  ReadIp(settings, "advertise_addr_wan", config.advertise_addr_wan);
  // A socket has one family: "all addresses" are those of the one that the others are told.
  const bool v4 = config.advertise_addr.is_v4();
  if (config.bind_addr.IsUnspecified() && v4 == config.advertise_addr_wan.is_v4()) {
    config.bind_addr = *IpAddress::Parse(v4 ? "0.0.0.0" : "::");
  }
  for (const auto& [path, address] :
       {std::pair<std::string_view, IpAddress>{"advertise_addr", config.advertise_addr},
        std::pair<std::string_view, IpAddress>{"advertise_addr_wan", config.advertise_addr_wan}}) {
    if (address.IsUnspecified()) {
      settings.Problem(
          path, absl::StrFormat(
                    "%s cannot be 0.0.0.0 or ::; expected an address that other machines can reach",
                    path));
      return;
    }
  }
}

// lan, wan and their forms by address family; what the operator gives under tagged_addresses wins.
void BuildTaggedAddresses(const Settings& settings, Config& config) {
  TextPairs& tagged = config.tagged_addresses;
  const auto set = [&](std::string_view tag, const std::string& address) {
    for (auto& [known, value] : tagged) {
      if (known != tag) continue;
      value = address;
      return;
    }
    tagged.emplace_back(std::string(tag), address);
  };
  const auto set_family = [&](const std::string& tag, const IpAddress& address) {
    set(absl::StrCat(tag, address.is_v4() ? "_ipv4" : "_ipv6"), address.ToString());
  };
  set("lan", config.advertise_addr.ToString());
  set_family("lan", config.advertise_addr);
  set("wan", config.advertise_addr_wan.ToString());
  set_family("wan", config.advertise_addr_wan);
  const struct {
    std::string_view path, tag;
    bool v4;
  } kRows[] = {
      {"advertise_addr_ipv4", "lan_ipv4", true},
      {"advertise_addr_ipv6", "lan_ipv6", false},
      {"advertise_addr_wan_ipv4", "wan_ipv4", true},
      {"advertise_addr_wan_ipv6", "wan_ipv6", false},
  };
  for (const auto& row : kRows) {
    IpAddress address;
    if (!ReadIp(settings, row.path, address)) continue;
    if (address.is_v4() != row.v4) {
      settings.Problem(row.path, absl::StrFormat("%s is %s; expected an %s address", row.path,
                                                 address.ToString(), row.v4 ? "IPv4" : "IPv6"));
    }
    set(row.tag, address.ToString());
  }
  TextPairs given;
  settings.Read("tagged_addresses", given);
  for (const auto& [tag, address] : given) set(tag, address);
}

// Complains of two listeners on one address and port.
class AddressClashes {
 public:
  explicit AddressClashes(const Settings& settings) : settings_(settings) {}

  void Add(std::string_view what, std::string_view port_path, const ListenAddress& listen,
           int port) {
    if (port <= 0) return;
    const std::string address =
        listen.unix_path.empty() ? SocketAddress{listen.ip, static_cast<uint16_t>(port)}.ToString()
                                 : absl::StrCat(std::string(kUnixPrefix), listen.unix_path);
    const auto [found, added] = owner_.try_emplace(address, what);
    if (added || found->second == what) return;
    settings_.Problem(port_path, absl::StrFormat("%s address %s already configured for %s", what,
                                                 address, found->second));
  }

 private:
  const Settings& settings_;
  absl::flat_hash_map<std::string, std::string_view> owner_;
};

void CheckClashes(const Settings& settings, const Config& config) {
  const Ports& ports = config.ports;
  const ListenAddress advertised = {config.advertise_addr, ""};
  AddressClashes clashes(settings);
  for (const IpAddress& ip : config.addresses.dns) {
    for (const int port : ports.AllDns()) {
      clashes.Add("DNS", port == ports.dns ? "ports.dns" : "ports.dns_alt", {ip, ""}, port);
    }
    clashes.Add("DNS over TLS", "ports.dns_tls", {ip, ""}, ports.dns_tls);
    clashes.Add("DNS over HTTPS", "ports.dns_https", {ip, ""}, ports.dns_https);
  }
  for (const ListenAddress& at : config.addresses.http) {
    clashes.Add("HTTP", "ports.http", at, ports.http);
  }
  for (const ListenAddress& at : config.addresses.https) {
    clashes.Add("HTTPS", "ports.https", at, ports.https);
  }
  for (const ListenAddress& at : config.addresses.grpc) {
    clashes.Add("gRPC", "ports.grpc", at, ports.grpc);
  }
  for (const ListenAddress& at : config.addresses.grpc_tls) {
    clashes.Add("gRPC TLS", "ports.grpc_tls", at, ports.grpc_tls);
  }
  if (config.server) clashes.Add("RPC Advertise", "ports.server", advertised, ports.server);
  clashes.Add("Serf Advertise LAN", "ports.serf_lan", advertised, ports.serf_lan);
  if (config.server) {
    clashes.Add("Serf Advertise WAN", "ports.serf_wan", {config.advertise_addr_wan, ""},
                ports.serf_wan);
  }
}

}  // namespace

bool ReadIp(const Settings& settings, std::string_view path, IpAddress& target) {
  const std::optional<std::vector<std::string>> words =
      ReadWords(settings, path, UseOfKey(settings, path));
  if (!words) return false;
  if (words->size() != 1) {
    settings.Problem(
        path, absl::StrFormat("%s contains %d addresses; expected one", path, words->size()));
    return false;
  }
  const std::optional<IpAddress> ip = ParseIp(settings, path, words->front());
  if (ip) target = *ip;
  return ip.has_value();
}

void BuildNetwork(const Settings& settings, Config& config) {
  BuildAddresses(settings, config);
  ApplyHttpsGuardToGrpc(settings, config);
  WarnOfIpv6Alone(settings, config);
  BuildAdvertised(settings, config);
  BuildTaggedAddresses(settings, config);
  CheckClashes(settings, config);
}

}  // namespace pharos::agent
