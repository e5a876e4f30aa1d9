#include "agent/config/build_zone.h"

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/config/problems.h"
#include "agent/syntax/value_json.h"
#include "agent/version.h"
#include "base/siphash.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kAllow = "dns_config.zone_transfer.allow";
constexpr std::string_view kKeys = "dns_config.zone_transfer.keys";
constexpr std::string_view kNotify = "dns_config.zone_transfer.notify";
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
  settings.Read(kKeys, keys);
  for (const std::string& text : keys) {
    const absl::StatusOr<dns::TsigKey> key = dns::TsigKey::Parse(text);
    if (key.ok()) {
      transfer.keys.push_back(*key);
    } else {
      Problem(settings, kKeys, std::string(key.status().message()));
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

std::string DigestOfZoneSettings(const Value& settings) {
  const Value* const given = settings.Find("dns_config");
  nlohmann::json dns = given == nullptr ? nlohmann::json::object() : ToJson(*given);
  for (const char* with_secrets : {"zone_transfer", "zone_update", "cookie_secret"})
    dns.erase(with_secrets);
  const std::string text = dns.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  return absl::StrFormat("%s %016x\n", kVersion, SipHash24({}, AsOctets(text)));
}

}  // namespace

ZoneConfig BuildZone(const Settings& settings, const std::string& own_domain) {
  ZoneConfig config;
  BuildTransfer(settings, config.transfer);
  BuildUpdate(settings, own_domain, config.update);
  return config;
}

ZoneConfig ZoneConfigOf(const LoadedConfig& loaded) {
  const SourceNames names;
  Problems problems(names);
  ZoneConfig config =
      BuildZone(Settings(loaded.settings, names, problems), loaded.config.dns.domain);
  config.settings_digest = DigestOfZoneSettings(loaded.settings);
  return config;
}

}  // namespace pharos::agent
