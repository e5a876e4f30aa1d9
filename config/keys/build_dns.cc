// Our domains, the recursors, and limits that involve several DNS keys.

#include <sys/un.h>
#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "config/addresses/recursor_address.h"
#include "config/keys/record_text.h"
#include "config/keys/rules.h"
#include "config/syntax/template_hint.h"

namespace pharos::agent {
namespace {

// Loopback, RFC 1918, RFC 6598, link-local (RFC 3927, RFC 4291) and RFC 4193: who is on none of
// these is a stranger, whom an open resolver would serve to attack others (RFC 5358).
constexpr std::array kNearNetworks = {"127.0.0.0/8",    "::1/128",        "10.0.0.0/8",
                                      "172.16.0.0/12",  "192.168.0.0/16", "100.64.0.0/10",
                                      "169.254.0.0/16", "fc00::/7",       "fe80::/10"};

// A zone's name: lower case with the final dot.
std::string BuildDomain(const Settings& settings, std::string_view path, std::string text) {
  const std::optional<dns::Name> name = dns::Name::FromText(text);
  if (!name || name->is_root()) {
    const std::string message =
        absl::StrFormat("%s is \"%s\"; expected a domain name such as \"consul\"", path, text);
    settings.Problem(path, WithTemplateHint(message, text));
    return text;
  }
  return name->Lower().ToText();
}

void BuildDomains(const Settings& settings, Config& config) {
  const std::string alt_domain = config.dns.alt_domain;
  config.dns.domain = BuildDomain(
      settings, "domain", config.dns.domain.empty() ? DnsConfig().domain : config.dns.domain);
  if (alt_domain.empty()) return;
  config.dns.alt_domain = BuildDomain(settings, "alt_domain", alt_domain);
  // Such a name would be read as one under the main domain (service.consul is below consul).
  const std::string first = config.dns.alt_domain.substr(0, config.dns.alt_domain.find('.'));
  for (const std::string_view keyword : {"service", "connect", "node", "query", "addr"}) {
    if (first != keyword && first != config.datacenter) continue;
    settings.Problem("alt_domain",
                     absl::StrFormat("alt_domain cannot start with "
                                     "{service,connect,node,query,addr,%s}; it is \"%s\"",
                                     config.datacenter, alt_domain));
    return;
  }
}

// Reads the servers of one list; problems are told of `key`, where `path` is the key to point at.
std::vector<dns::Upstream> ReadUpstreams(const Settings& settings, std::string_view path,
                                         const std::string& key, const Value& list) {
  std::vector<dns::Upstream> upstreams;
  const auto add = [&upstreams](const dns::Upstream& upstream) {
    if (std::ranges::find(upstreams, upstream) == upstreams.end()) upstreams.push_back(upstream);
  };
  for (const Value& element : list.list) {
    const auto expanded = ExpandAvailableTemplates(element.text, settings.machine().interfaces);
    if (!expanded.ok()) {
      settings.Problem(path, absl::StrCat(key, ": ", std::string(expanded.status().message())));
      continue;
    }
    if (!expanded->missing.empty()) {
      add({.address = {}, .tls = element.text.starts_with("tls://"), .deferred = element.text});
      continue;
    }
    for (const auto word :
         absl::StrSplit(expanded->text, absl::ByAnyChar(" \t\r\n"), absl::SkipEmpty())) {
      const std::string text(word);
      const absl::StatusOr<RecursorAddress> recursor = ParseRecursor(text);
      if (recursor.ok()) {
        add(recursor->upstream);
        continue;
      }
      const std::string message = absl::StrCat(key, ": ", std::string(recursor.status().message()));
      settings.Problem(path, WithTemplateHint(message, text));
    }
  }
  return upstreams;
}

// A domain below one that we answer for would never be asked for.
bool IsOurs(const dns::Name& domain, const DnsConfig& config) {
  return std::ranges::any_of(std::array{config.domain, config.alt_domain},
                             [&domain](const std::string& text) {
                               const auto ours = dns::Name::FromText(text);
                               return ours && !ours->is_root() && domain.IsAtOrBelow(*ours);
                             });
}

void BuildForwardZones(const Settings& settings, DnsConfig& config) {
  constexpr std::string_view kPath = "forward_zones";
  const Value* zones = settings.Find(kPath);
  if (zones == nullptr || !zones->is(Value::Kind::kMap)) return;
  for (const Entry& entry : zones->map) {
    const std::string key = absl::StrFormat("%s[%s]", kPath, entry.key);
    const std::optional<dns::Name> domain = dns::Name::FromText(entry.key);
    if (!domain || domain->is_root()) {
      settings.Problem(kPath, absl::StrFormat("%s: \"%s\" is not a domain name; expected one such "
                                              "as \"corp.example\" or \"10.in-addr.arpa\"",
                                              kPath, entry.key));
      continue;
    }
    if (IsOurs(*domain, config)) {
      settings.Problem(kPath, absl::StrFormat("%s: \"%s\" is in a domain that this server is "
                                              "authoritative for; expected an external domain",
                                              kPath, entry.key));
      continue;
    }
    std::vector<dns::Upstream> upstreams = ReadUpstreams(settings, kPath, key, entry.value);
    config.forward_zones.push_back({domain->Lower(), std::move(upstreams)});
  }
}

// After the domains and the forward zones.
void BuildRecords(const Settings& settings, DnsConfig& config) {
  const Value* const list = settings.Find("dns_config.records");
  if (list == nullptr) return;
  const auto refuse = [&settings](const Value& element, std::string_view why) {
    settings.ProblemAt(
        element, absl::StrFormat("dns_config.records contains \"%s\": %s", element.text, why));
  };
  std::vector<dns::Record> records;
  std::vector<const Value*> elements;  // Of `records`.
  for (const Value& element : list->list) {
    absl::StatusOr<dns::Record> record = ParseRecordText(element.text);
    if (!record.ok()) {
      refuse(element, std::string(record.status().message()));
    } else if (IsOurs(record->owner, config)) {
      refuse(element,
             "the name is inside domain or alt_domain; for an alias of a service, use a "
             "service-resolver with a Redirect");
    } else {
      records.push_back(*std::move(record));
      elements.push_back(&element);
    }
  }
  if (records.empty()) return;
  std::vector<dns::Name> zones;
  for (const std::string& domain : {config.domain, config.alt_domain}) {
    const std::optional<dns::Name> name = dns::Name::FromText(domain);
    if (name && !name->is_root()) zones.push_back(*name);
  }
  for (const dns::ForwardZone& zone : config.forward_zones) zones.push_back(zone.domain);
  const auto refuse_at = [&](size_t index, std::string_view why) { refuse(*elements[index], why); };
  config.records = std::make_shared<const dns::OwnRecords>(records, zones, refuse_at);
}

void CheckCount(const Settings& settings, std::string_view key, size_t count, size_t max,
                std::string_view what) {
  if (count > max)
    settings.Complain(key, absl::StrFormat("has %d %s; expected at most %d", count, what, max));
}

// Also removes duplicates.
void CheckInterfaces(const Settings& settings, std::string_view key, const Ports& ports,
                     std::vector<std::string>& names) {
  std::set<std::string> seen;
  std::erase_if(names, [&seen](const std::string& name) { return !seen.insert(name).second; });
  if (!names.empty() && ports.AllDns().empty())
    settings.Complain(key, "is set, but ports.dns is off");
}

}  // namespace

void BuildDns(const Settings& settings, Config& config) {
  DnsConfig& dns = config.dns;
  BuildDomains(settings, config);
  if (const Value* recursors = settings.Find("recursors")) {
    dns.recursors = ReadUpstreams(settings, "recursors", "recursors", *recursors);
  }
  BuildForwardZones(settings, dns);
  BuildRecords(settings, dns);
  dns.allow_own_addresses = !settings.Has("dns_config.allow_recursion");
  if (dns.allow_own_addresses) {
    for (const char* network : kNearNetworks) dns.allow_recursion.push_back(*Cidr::Parse(network));
  }
  CheckInterfaces(settings, "dns_config.xdp", config.ports, dns.xdp.interfaces);
  CheckInterfaces(settings, "dns_config.kernel_cache", config.ports, dns.kernel_cache.interfaces);
  CheckCount(settings, "dns_config.cookie_secret", dns.cookie_secrets.size(), 8, "secrets");
  if (dns.require_cookie && !dns.cookies) {
    settings.Complain(
        "dns_config.require_cookie",
        "is true but dns_config.cookies is false; enable cookies or disable require_cookie");
  }
  // Each response is compared with all of them.
  std::vector<Cidr>& exempt = dns.rate_limit.exempt;
  CheckCount(settings, "dns_config.rate_limit.exempt", exempt.size(), 64, "CIDR blocks");
  // Programs on this machine ask on behalf of many. Only an empty list exempts nobody.
  if (!exempt.empty() || !settings.Has("dns_config.rate_limit.exempt")) {
    exempt.insert(exempt.begin(), {*Cidr::Parse("127.0.0.0/8"), *Cidr::Parse("::1/128")});
  }
  CheckCount(settings, "dnstap.socket", dns.dnstap.socket.size(), sizeof(sockaddr_un::sun_path) - 1,
             "characters");
  if (const double sample = dns.query_log.sample; !(sample > 0 && sample <= 1)) {
    settings.Complain("query_log.sample",
                      absl::StrFormat("is %g; expected a fraction above 0 and at most 1", sample));
  }
}

}  // namespace pharos::agent
