// The zone as others take it: by transfers from us, and by updates of a primary of theirs.

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "base/siphash.h"
#include "base/version.h"
#include "config/keys/rules.h"
#include "config/syntax/value_json.h"

namespace pharos::agent {
namespace {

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

void BuildTransfer(const Settings& settings, ZoneTransferConfig& transfer) {
  std::vector<std::string> notify;
  settings.Read(kNotify, notify);
  for (const std::string& text : notify) {
    const absl::StatusOr<dns::NotifyTarget> target = dns::NotifyTarget::Parse(text, transfer.keys);
    if (target.ok()) {
      transfer.notify.push_back(*target);
    } else {
      settings.Complain(kNotify, std::string(target.status().message()));
    }
  }
  if (!notify.empty() && !transfer.enabled()) {
    settings.Complain(
        kNotify,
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
  settings.Complain(key, absl::StrFormat("is \"%s\"; expected a domain name", text));
  return std::nullopt;
}

void BuildUpdate(const Settings& settings, const std::string& own_domain,
                 ZoneUpdateConfig& update) {
  const std::string server = settings.Text(kUpdateServer), key = settings.Text(kUpdateKey);
  if (server.empty()) {
    for (const std::string_view other : {kUpdateZone, kUpdateDomain, kUpdateKey}) {
      if (settings.Has(other)) {
        settings.Complain(other, "is set without zone_update.server; expected both or neither");
      }
    }
    return;
  }
  const absl::StatusOr<SocketAddress> address = ParseSocketAddress(server, 53);
  if (!address.ok()) {
    settings.Complain(kUpdateServer, std::string(address.status().message()));
    return;
  }
  const std::optional<dns::Name> zone = ReadName(settings, kUpdateZone, own_domain);
  if (!zone) return;
  const std::optional<dns::Name> domain = ReadName(settings, kUpdateDomain, zone->ToText());
  if (!domain) return;
  if (!domain->IsAtOrBelow(*zone)) {
    settings.Complain(kUpdateDomain,
                      absl::StrFormat("is \"%s\"; expected a name in the zone \"%s\"",
                                      domain->ToText(), zone->ToText()));
    return;
  }
  if (!key.empty()) {
    absl::StatusOr<dns::TsigKey> parsed = dns::TsigKey::Parse(key);
    if (!parsed.ok()) {
      settings.Complain(kUpdateKey, std::string(parsed.status().message()));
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
    settings.Complain(kZones, "is empty; expected at least one zone");
  for (const std::string& text : given) {
    const std::optional<dns::Name> name = dns::Name::FromText(text);
    const auto is_it = [&name](const std::string& each) {
      return dns::Name::FromText(each) == name;
    };
    if (name && std::ranges::any_of(possible, is_it)) {
      if (std::ranges::count(zones, *name) == 0) zones.push_back(name->Lower());
    } else if (!is_default) {
      settings.Complain(
          kZones, absl::StrFormat("contains \"%s\"; expected one of %s (to use another domain, set "
                                  "alt_domain)",
                                  text, absl::StrJoin(possible, ", ")));
    }
  }
}

void CheckPublished(const Settings& settings, const dns::ZoneOptions& options) {
  constexpr std::string_view kServices = "dns_config.zone_publish.services";
  constexpr std::string_view kTags = "dns_config.zone_publish.tags";
  // A template that yields an empty list must not publish everything.
  if (!options.has_filter() && (settings.Has(kServices) || settings.Has(kTags))) {
    settings.Complain(
        settings.Has(kServices) ? kServices : kTags,
        "is empty; expected at least one service or tag, or neither key to publish everything");
  }
  const dns::TtlRange& ttls = options.ttls;
  if (ttls.max_s < ttls.min_s) {
    settings.Complain(
        kMaxTtl, absl::StrFormat("is %ds; expected at least min_ttl, %ds", ttls.max_s, ttls.min_s));
  }
}

// The first label of RNAME is the mailbox, and may contain dots (RFC 1035 section 8).
std::optional<dns::Name> ReadMailbox(const Settings& settings) {
  const std::string text = settings.Text(kRname);
  const size_t at = text.find('@');
  const std::optional<dns::Name> name = dns::Name::FromText(
      at == std::string::npos
          ? text
          : absl::StrCat(absl::StrReplaceAll(text.substr(0, at), {{".", "\\."}}), ".",
                         text.substr(at + 1)));
  if (name && name->CountLabels() > 1 && std::ranges::count(text, '@') <= 1) return name;
  settings.Complain(
      kRname,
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
      settings.Complain(
          kNameServers,
          absl::StrFormat("contains \"%s\"; expected a host name outside the zone, or the name "
                          "of a node or service in it",
                          text));
    } else {
      options.name_servers.push_back(name->Lower());
    }
  }
  dns::SoaFields& soa = options.soa;
  if (!options.name_servers.empty()) soa.mname = options.name_servers.front();
  if (settings.Has(kMname)) soa.mname = ReadName(settings, kMname, "");
  if (settings.Has(kRname)) soa.rname = ReadMailbox(settings);
  if (soa.expire_s && soa.refresh_s && *soa.expire_s <= *soa.refresh_s) {
    settings.Complain(
        "dns_config.zone_transfer.soa.expire",
        absl::StrFormat("is %d; expected more than refresh, %d, or the zone expires between "
                        "refreshes",
                        *soa.expire_s, *soa.refresh_s));
  }
}

std::string DigestOfZoneSettings(const Settings& settings) {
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

void BuildZone(const Settings& settings, Config& config) {
  ZoneConfig& zone = config.zone;
  BuildTransfer(settings, zone.transfer);
  BuildOfferedZones(settings, config, zone.transfer.zones);
  BuildApex(settings, zone.transfer.zones, zone.options);
  CheckPublished(settings, zone.options);
  BuildUpdate(settings, config.dns.domain, zone.update);
  zone.settings_digest = DigestOfZoneSettings(settings);
}

}  // namespace pharos::agent
