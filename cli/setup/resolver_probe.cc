#include "cli/setup/resolver_probe.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "agent/listen/dns_setup.h"
#include "base/files/file.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cli/client/dns_client.h"
#include "cli/setup/resolver_setup.h"
#include "dns/forward/upstreams/resolv_conf.h"
#include "dns/wire/types.h"
#include "net/host_lookup.h"
#include "net/http/url.h"
#include "re2/re2.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kProbeTimeout = absl::Seconds(2);
// A round starts no query after this time, and waits no longer for one. A counted query need only
// arrive, and in a forwarding loop its answer is slow.
constexpr absl::Duration kRoundTimeout = absl::Milliseconds(250);
// The count must rise in every round, as others may ask too. A round has several queries, as the
// server may spread them over several agents.
constexpr int kCountedRounds = 3, kQueriesPerRound = 8;

absl::StatusOr<LookupReply> AskServer(const SocketAddress& server, const std::string& name,
                                      const char* type = "A") {
  bool over_tcp = false;
  return AskDns(
      {.server = server, .name = name, .type = type, .timeout = kProbeTimeout, .short_form = true},
      over_tcp);
}

bool HasRecords(const absl::StatusOr<LookupReply>& reply) {
  return reply.ok() && reply->no_error && !reply->text.empty();
}

absl::StatusOr<std::string> ReadCnameQueryCount(const ApiClient& client) {
  ASSIGN_OR_RETURN(const ApiReply metrics, client.Get("agent/metrics", {{"format", "prometheus"}}));
  std::string count;
  if (RE2::PartialMatch(metrics.body, R"(\npharos_dns_questions_total\{type="CNAME"\} (\S+))",
                        &count))
    return count;
  return absl::NotFoundError("the agent does not count its queries");
}

// The first server that resolves the domain, and the first that denies it.
struct Disagreement {
  size_t resolves = 0, denies = 0;
  std::string denial;
};

std::optional<Disagreement> FindDisagreement(const std::vector<SocketAddress>& servers,
                                             const std::string& domain) {
  if (servers.size() < 2) return std::nullopt;
  std::vector<DomainProbe> probes;
  probes.reserve(servers.size());
  for (const SocketAddress& server : servers) probes.push_back(ProbeDomain(server, domain));
  const auto resolves = std::ranges::find_if(probes, &DomainProbe::resolves);
  const auto denies = std::ranges::find_if(probes, &DomainProbe::denies);
  if (resolves == probes.end() || denies == probes.end()) return std::nullopt;
  return Disagreement{.resolves = static_cast<size_t>(resolves - probes.begin()),
                      .denies = static_cast<size_t>(denies - probes.begin()),
                      .denial = denies->what};
}

}  // namespace

ResolverFiles ReadResolverFiles() {
  std::vector<std::string> paths = {kResolvConf, kResolvedUplinks, kDockerConfig,
                                    "/etc/dnsmasq.conf", "/etc/unbound/unbound.conf"};
  std::vector<std::string> folders = {
      "/etc/bind",     "/etc/dnsmasq.d",           "/etc/unbound/unbound.conf.d",
      "/var/lib/dhcp", "/run/systemd/netif/links", "/run/systemd/resolve/netif"};
  std::ranges::move(SystemdPaths("systemd/resolved.conf"), std::back_inserter(paths));
  for (const char* name : {"systemd/resolved.conf.d", "dnssec-trust-anchors.d"}) {
    std::ranges::move(SystemdPaths(name), std::back_inserter(folders));
  }
  for (const std::string& folder : folders) {
    for (const std::string& name : ListDirectory(folder).value_or(std::vector<std::string>())) {
      if (!name.starts_with('.')) paths.push_back(absl::StrCat(folder, "/", name));
    }
  }
  ResolverFiles files;
  for (const std::string& path : paths) {
    absl::StatusOr<std::string> text = ReadFile(path, kResolverFileOctetsMax);
    if (text.ok()) files.emplace(path, *std::move(text));
  }
  return files;
}

DomainProbe ProbeDomain(const SocketAddress& server, const std::string& domain) {
  const std::string name = "consul.service." + domain;
  absl::StatusOr<LookupReply> reply = AskServer(server, name);
  if (reply.ok() && reply->no_error && !HasRecords(reply)) reply = AskServer(server, name, "AAAA");
  if (!reply.ok()) return {.what = "does not answer"};
  if (reply->no_name) return {.denies = true, .what = "answers NXDOMAIN for " + name};
  if (!reply->no_error) return {.what = "answers SERVFAIL or REFUSED for " + name};
  if (!HasRecords(reply)) return {.denies = true, .what = "has no address for " + name};
  if (HasRecords(AskServer(server, "pharos-setup-probe.node." + domain))) {
    return {.denies = true, .what = "has an address for every name under " + domain};
  }
  return {.resolves = true, .what = "resolves " + name};
}

bool IsOnThisMachine(const SocketAddress& server) {
  return server.ip.IsLoopback() || server.ip.IsUnspecified() ||
         std::ranges::count(LocalAddresses(), server.ip) > 0;
}

bool IsOnThisMachine(const ApiClient& client) {
  if (!client.options().unix_path.empty()) return true;
  const HostAddresses found = LookUpHostNow(net::Url(client.options().base_url).host_to_resolve());
  return !found.addresses.empty() &&
         std::ranges::all_of(found.addresses, [](const sockaddr_storage& address) {
           return IsOnThisMachine(SocketAddress::FromSockaddr(address));
         });
}

absl::StatusOr<bool> ForwardsToAgent(const SocketAddress& server, const std::string& zone,
                                     const ApiClient& client) {
  if (!IsOnThisMachine(client)) return absl::FailedPreconditionError("the agent may be remote");
  for (int round = 0; round < kCountedRounds; ++round) {
    ASSIGN_OR_RETURN(const std::string before, ReadCnameQueryCount(client));
    const MonotonicTime deadline = MonotonicTime::Now() + kRoundTimeout;
    for (int i = 0; i < kQueriesPerRound; ++i) {
      const DnsQuery query = {
          .server = server,
          .name = absl::StrFormat("pharos-setup-%x.%s", SecureRandomU64(), zone),
          .type = "CNAME",
          .timeout = kRoundTimeout};
      bool over_tcp = false;
      if (!AskDns(query, over_tcp).ok() || MonotonicTime::Now() >= deadline) break;
    }
    ASSIGN_OR_RETURN(const std::string after, ReadCnameQueryCount(client));
    if (after == before) return false;
  }
  return true;
}

std::vector<std::string> FindLoopingZones(const std::vector<std::string>& recursors,
                                          std::vector<std::string> forward_zones,
                                          const ApiClient& client) {
  std::vector<std::string> looping;
  for (const std::string& zone : ReverseZonesAround(LocalAddresses())) {
    const auto covers = [&zone](const std::string& other) {
      return ("." + zone).ends_with(absl::StrCat(".", absl::StripSuffix(other, ".")));
    };
    const auto returns = [&](const std::string& recursor) {
      const absl::StatusOr<SocketAddress> server = ParseSocketAddress(recursor, dns::kDnsPort);
      return server.ok() && ForwardsToAgent(*server, zone, client).value_or(false);
    };
    if (std::ranges::any_of(forward_zones, covers) || std::ranges::none_of(recursors, returns))
      continue;
    looping.push_back(zone);
    forward_zones.push_back(zone);
  }
  return looping;
}

std::string FindRemoteResolver(const ResolverFiles& files, const std::string& domain) {
  const SocketAddress first = NameserversInUse(TextOf(files, kResolvConf))[0];
  return !IsOnThisMachine(first) && ProbeDomain(first, domain).resolves ? first.ip.ToString() : "";
}

bool ExternalNamesResolve() {
  const std::string resolv_conf = ReadFile(kResolvConf, kResolverFileOctetsMax).value_or("");
  return std::ranges::any_of(NameserversInUse(resolv_conf), [](const SocketAddress& server) {
    const absl::StatusOr<LookupReply> reply = AskServer(server, "pharos-setup.example.com");
    return reply.ok() && (reply->no_error || reply->no_name);
  });
}

std::string FindResolvedConflict(const ResolverFiles& files, const std::string& domain) {
  if (std::ranges::count(dns::NameserversOf(TextOf(files, kResolvConf)), kResolvedStub) == 0)
    return "";
  const ResolvedConfig config = ReadResolvedConfig(files);
  if (config.tls.value == "yes") return "";  // These servers must get no plain query.
  std::vector<SocketAddress> servers;
  std::vector<ResolvedConfig::Setting> settings;
  for (const ResolvedConfig::Setting& setting : config.servers) {
    const std::optional<SocketAddress> server = ParseResolvedServer(setting.value);
    if (!server) continue;
    servers.push_back(*server);
    settings.push_back(setting);
  }
  const std::optional<Disagreement> found = FindDisagreement(servers, domain);
  if (!found) return "";
  return absl::StrFormat(
      "systemd-resolved switches between its global servers regardless of Domains=, and DNS=%s in "
      "%s %s",
      settings[found->denies].value, settings[found->denies].path, found->denial);
}

std::string FindResolverConflict(const ResolverFiles& files, const std::string& domain) {
  const std::string resolv_conf = TextOf(files, kResolvConf);
  const std::vector<SocketAddress> servers = NameserversInUse(resolv_conf);
  if (const std::optional<Disagreement> found = FindDisagreement(servers, domain)) {
    const std::string denier = servers[found->denies].ip.ToString();
    if (Rotates(resolv_conf)) {
      return absl::StrFormat("`options rotate` in %s sends a share of the queries to %s, which %s",
                             kResolvConf, denier, found->denial);
    }
    if (found->denies < found->resolves) {
      return absl::StrFormat("%s lists %s, which %s, before %s", kResolvConf, denier, found->denial,
                             servers[found->resolves].ip.ToString());
    }
  }
  return FindResolvedConflict(files, domain);
}

}  // namespace pharos::agent
