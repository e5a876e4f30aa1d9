#include "config/build_zone.h"

#include <algorithm>
#include <limits>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "base/siphash.h"
#include "base/version.h"
#include "config/problems.h"
#include "config/syntax/value_json.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kAllow = "dns_config.zone_transfer.allow";
constexpr std::string_view kTransferKeys = "dns_config.zone_transfer.keys";
constexpr std::string_view kNotify = "dns_config.zone_transfer.notify";
constexpr std::string_view kZones = "dns_config.zone_transfer.zones";
constexpr std::string_view kNameServers = "dns_config.zone_transfer.name_servers";
constexpr std::string_view kMname = "dns_config.zone_transfer.soa.mname";
constexpr std::string_view kRname = "dns_config.zone_transfer.soa.rname";
constexpr std::string_view kMaxTtl = "dns_config.zone_publish.max_ttl";
constexpr std::string_view kUpdateServer = "dns_config.zone_update.server";
constexpr std::string_view kUpdateZone = "dns_config.zone_update.zone";
constexpr std::string_view kUpdateDomain = "dns_config.zone_update.domain";
constexpr std::string_view kUpdateKey = "dns_config.zone_update.key";

void Problem(const Settings& settings, std::string_view key, std::string_view what) {
  settings.Problem(key, absl::StrCat(std::string(key), " ", std::string(what)));
}

void BuildTransfer(const Settings& settings, ZoneTransferConfig& transfer) {
  std::vector<std::string> networks, keys, notify;
  settings.Read(kAllow, networks);
  for (const std::string& text : networks) {
    const std::optional<IpAddress> address = IpAddress::Parse(text);
    const std::optional<Cidr> network =
        Cidr::Parse(address ? absl::StrCat(text, address->is_v4() ? "/32" : "/128") : text);
    if (network) {
      transfer.allow.push_back(*network);
    } else {
      Problem(settings, kAllow,
              absl::StrFormat("contains \"%s\"; expected a network or an address, such as "
                              "10.0.0.0/8, fd00::/8 or 192.0.2.1",
                              text));
    }
  }
  settings.Read(kTransferKeys, keys);
  for (const std::string& text : keys) {
    const absl::StatusOr<dns::TsigKey> key = dns::TsigKey::Parse(text);
    if (key.ok()) {
      transfer.keys.push_back(*key);
    } else {
      Problem(settings, kTransferKeys, std::string(key.status().message()));
    }
  }
  settings.Read(kNotify, notify);
  for (const std::string& text : notify) {
    const absl::StatusOr<dns::NotifyTarget> target = dns::NotifyTarget::Parse(text, transfer.keys);
    if (target.ok()) {
      transfer.notify.push_back(*target);
    } else {
      Problem(settings, kNotify, std::string(target.status().message()));
    }
  }
  if (!notify.empty() && networks.empty() && keys.empty()) {
    Problem(settings, kNotify,
            "is set, but no client is allowed to transfer the zone; also set zone_transfer.allow "
            "or zone_transfer.keys");
  }
}

std::optional<dns::Name> ReadName(const Settings& settings, std::string_view key,
                                  const std::string& fallback) {
  std::string text = fallback;
  settings.Read(key, text);
  const std::optional<dns::Name> name = dns::Name::FromText(text);
  if (name && !name->is_root()) return name->Lower();
  Problem(settings, key, absl::StrFormat("is \"%s\"; expected a domain name", text));
  return std::nullopt;
}

void BuildUpdate(const Settings& settings, const std::string& own_domain,
                 ZoneUpdateConfig& update) {
  std::string server, key;
  settings.Read(kUpdateServer, server);
  if (server.empty()) {
    for (const std::string_view other : {kUpdateZone, kUpdateDomain, kUpdateKey}) {
      if (settings.Has(other)) {
        Problem(settings, other, "is set without zone_update.server; expected both or neither");
      }
    }
    return;
  }
  const absl::StatusOr<SocketAddress> address = ParseSocketAddress(server, 53);
  if (!address.ok()) {
    Problem(settings, kUpdateServer, std::string(address.status().message()));
    return;
  }
  const std::optional<dns::Name> zone = ReadName(settings, kUpdateZone, own_domain);
  if (!zone) return;
  const std::optional<dns::Name> domain = ReadName(settings, kUpdateDomain, zone->ToText());
  if (!domain) return;
  if (!domain->IsAtOrBelow(*zone)) {
    Problem(settings, kUpdateDomain,
            absl::StrFormat("is \"%s\"; expected a name in the zone \"%s\"", domain->ToText(),
                            zone->ToText()));
    return;
  }
  settings.Read(kUpdateKey, key);
  if (!key.empty()) {
    absl::StatusOr<dns::TsigKey> parsed = dns::TsigKey::Parse(key);
    if (!parsed.ok()) {
      Problem(settings, kUpdateKey, std::string(parsed.status().message()));
      return;
    }
    update.key = *std::move(parsed);
  }
  update.server = *address;
  update.zone = *zone;
  update.domain = *domain;
}

void BuildOfferedZones(const Settings& settings, const Config& agent,
                       std::vector<dns::Name>& zones) {
  std::vector<std::string> given, possible;
  for (const std::string& domain : {agent.dns.domain, agent.dns.alt_domain}) {
    if (domain.empty()) continue;
    given.push_back(domain);
    possible.insert(possible.end(), {domain, agent.datacenter + "." + domain});
  }
  const bool is_default = !settings.Has(kZones);
  if (!is_default) given.clear();
  settings.Read(kZones, given);
  if (given.empty() && !is_default)
    Problem(settings, kZones, "is empty; expected at least one zone");
  for (const std::string& text : given) {
    const std::optional<dns::Name> name = dns::Name::FromText(text);
    const auto is_it = [&name](const std::string& each) {
      return dns::Name::FromText(each) == name;
    };
    if (name && std::ranges::any_of(possible, is_it)) {
      if (std::ranges::count(zones, *name) == 0) zones.push_back(name->Lower());
    } else if (!is_default) {
      Problem(settings, kZones,
              absl::StrFormat("contains \"%s\"; expected one of %s (to use another domain, set "
                              "alt_domain)",
                              text, absl::StrJoin(possible, ", ")));
    }
  }
}

// RFC 2181 section 8.
constexpr int64_t kTtlMaxS = std::numeric_limits<int32_t>::max();

void ReadTtl(const Settings& settings, std::string_view key, uint32_t& ttl_s) {
  absl::Duration ttl = absl::Seconds(ttl_s);
  settings.Read(key, ttl);
  ttl_s = static_cast<uint32_t>(std::clamp<int64_t>(absl::ToInt64Seconds(ttl), 0, kTtlMaxS));
}

std::vector<std::string> ReadPatterns(const Settings& settings, std::string_view key) {
  std::vector<std::string> patterns;
  settings.Read(key, patterns);
  for (std::string& pattern : patterns) {
    if (pattern.empty() || pattern.find('*') < pattern.size() - 1) {
      Problem(
          settings, key,
          absl::StrFormat("contains \"%s\"; expected a name, or a prefix followed by *", pattern));
    }
    absl::AsciiStrToLower(&pattern);
  }
  return patterns;
}

void BuildPublished(const Settings& settings, dns::ZoneOptions& options) {
  constexpr std::string_view kServices = "dns_config.zone_publish.services";
  constexpr std::string_view kTags = "dns_config.zone_publish.tags";
  options.services = ReadPatterns(settings, kServices);
  options.tags = ReadPatterns(settings, kTags);
  // A template that yields an empty list must not publish everything.
  if (!options.has_filter() && (settings.Has(kServices) || settings.Has(kTags))) {
    Problem(settings, settings.Has(kServices) ? kServices : kTags,
            "is empty; expected at least one service or tag, or neither key to publish everything");
  }
  settings.Read("dns_config.zone_publish.nodes", options.nodes);
  settings.Read("dns_config.zone_publish.node_meta", options.node_meta);
  dns::TtlRange& ttls = options.ttls;
  ReadTtl(settings, "dns_config.zone_publish.min_ttl", ttls.min_s);
  ttls.max_s = std::max(ttls.max_s, ttls.min_s);
  ReadTtl(settings, kMaxTtl, ttls.max_s);
  if (ttls.max_s < ttls.min_s) {
    Problem(settings, kMaxTtl,
            absl::StrFormat("is %ds; expected at least min_ttl, %ds", ttls.max_s, ttls.min_s));
  }
}

// The first label of RNAME is the mailbox, and may contain dots (RFC 1035 section 8).
std::optional<dns::Name> ReadMailbox(const Settings& settings) {
  std::string text;
  settings.Read(kRname, text);
  const size_t at = text.find('@');
  const std::optional<dns::Name> name = dns::Name::FromText(
      at == std::string::npos
          ? text
          : absl::StrCat(absl::StrReplaceAll(text.substr(0, at), {{".", "\\."}}), ".",
                         text.substr(at + 1)));
  if (name && name->CountLabels() > 1 && std::ranges::count(text, '@') <= 1) return name;
  Problem(settings, kRname,
          absl::StrFormat("is \"%s\"; expected an email address such as dns@example.com", text));
  return std::nullopt;
}

void BuildApex(const Settings& settings, const std::vector<dns::Name>& zones,
               dns::ZoneOptions& options) {
  std::vector<std::string> names;
  settings.Read(kNameServers, names);
  for (const std::string& text : names) {
    const std::optional<dns::Name> name = dns::Name::FromText(text);
    // The zone could not give an address for any other name in it.
    const auto lacks_address = [&name](const dns::Name& zone) {
      return name->IsAtOrBelow(zone) && !(dns::Name::FromText("ns." + zone.ToText()) == name) &&
             !absl::StrContains(name->Lower().ToText(), ".node.") &&
             !absl::StrContains(name->Lower().ToText(), ".service.");
    };
    if (!name || name->CountLabels() < 2 || IpAddress::Parse(text) ||
        std::ranges::any_of(zones, lacks_address)) {
      Problem(settings, kNameServers,
              absl::StrFormat("contains \"%s\"; expected a host name outside the zone, or the name "
                              "of a node or service in it",
                              text));
    } else {
      options.name_servers.push_back(name->Lower());
    }
  }
  ReadTtl(settings, "dns_config.zone_transfer.name_server_ttl", options.name_server_ttl_s);
  dns::SoaFields& soa = options.soa;
  if (!options.name_servers.empty()) soa.mname = options.name_servers.front();
  if (settings.Has(kMname)) soa.mname = ReadName(settings, kMname, "");
  if (settings.Has(kRname)) soa.rname = ReadMailbox(settings);
  for (const auto& [name, field] : {std::pair("refresh", &soa.refresh_s),
                                    {"retry", &soa.retry_s},
                                    {"expire", &soa.expire_s},
                                    {"min_ttl", &soa.minimum_s}}) {
    const std::string key = absl::StrCat("dns_config.zone_transfer.soa.", name);
    const int64_t least = field == &soa.minimum_s ? 0 : 1;
    if (settings.Has(key)) settings.ReadInt(key, least, kTtlMaxS, field->emplace());
  }
  if (soa.expire_s && soa.refresh_s && *soa.expire_s <= *soa.refresh_s) {
    Problem(settings, "dns_config.zone_transfer.soa.expire",
            absl::StrFormat("is %d; expected more than refresh, %d, or the zone expires between "
                            "refreshes",
                            *soa.expire_s, *soa.refresh_s));
  }
}

std::string DigestOfZoneSettings(const Value& settings) {
  const Value* const given = settings.Find("dns_config");
  nlohmann::json dns = given == nullptr ? nlohmann::json::object() : ToJson(*given);
  // These have secrets, and make no records.
  dns.erase("zone_update");
  dns.erase("cookie_secret");
  nlohmann::json& transfer = dns["zone_transfer"];
  if (!transfer.is_object()) transfer = nlohmann::json::object();
  for (const char* key : {"allow", "keys", "notify", "zones"}) transfer.erase(key);
  const std::string text = dns.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  return absl::StrFormat("%s %016x", kVersion, SipHash24({}, AsOctets(text)));
}

}  // namespace

ZoneConfig BuildZone(const Settings& settings, const Config& agent) {
  ZoneConfig config;
  BuildTransfer(settings, config.transfer);
  BuildOfferedZones(settings, agent, config.transfer.zones);
  BuildApex(settings, config.transfer.zones, config.options);
  BuildPublished(settings, config.options);
  BuildUpdate(settings, agent.dns.domain, config.update);
  return config;
}

ZoneConfig ZoneConfigOf(const LoadedConfig& loaded) {
  const SourceNames names;
  Problems problems(names);
  ZoneConfig config = BuildZone(Settings(loaded.settings, names, problems), loaded.config);
  config.settings_digest = DigestOfZoneSettings(loaded.settings);
  return config;
}

}  // namespace pharos::agent
