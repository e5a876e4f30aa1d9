// The parsers and readers that rows of config/keys/schema_table.cc name.

#include <net/if.h>
#include <sys/un.h>
#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/hex.h"
#include "base/text/text.h"
#include "config/keys/rules.h"
#include "config/syntax/template_hint.h"
#include "dns/wire/reply_frame.h"

namespace pharos::agent {
namespace {

absl::Status BadElement(const std::string& text, std::string_view expected) {
  return absl::InvalidArgumentError(
      absl::StrFormat("contains \"%s\"; expected %s", text, expected));
}

// The kernel's rule. Addresses, lists and patterns are also refused, as they are likely mistakes.
bool IsInterfaceName(const std::string& name) {
  const auto allowed = [](char c) {
    return absl::ascii_isgraph(c) && !absl::StrContains("/:,*", c);
  };
  return !name.empty() && name.size() < IFNAMSIZ && name != "." && name != ".." &&
         std::ranges::all_of(name, allowed) && !IpAddress::Parse(name);
}

absl::Status BadInterface(const std::string& name, std::string_view examples) {
  return absl::InvalidArgumentError(
      absl::StrFormat("has \"%s\"; expected the name of a network interface, such as %s",
                      absl::CHexEscape(name), examples));
}

}  // namespace

absl::StatusOr<Cidr> ParseCidrBlock(const std::string& text) {
  if (const std::optional<Cidr> block = Cidr::Parse(text)) return *block;
  return BadElement(text, "a CIDR block, such as 10.0.0.0/8");
}

absl::StatusOr<std::string> CheckCidrBlock(const std::string& text) {
  RETURN_IF_ERROR(ParseCidrBlock(text).status());
  return text;
}

absl::StatusOr<Cidr> ParseNetwork(const std::string& text) {
  const std::optional<IpAddress> address = IpAddress::Parse(text);
  if (const auto block = Cidr::Parse(text + (!address ? "" : address->is_v4() ? "/32" : "/128")))
    return *block;
  return BadElement(text, "a network or an address, such as 10.0.0.0/8, fd00::/8 or 192.0.2.1");
}

absl::StatusOr<dns::Name> ParseDomain(const std::string& text) {
  const std::optional<dns::Name> domain = dns::Name::FromText(text);
  if (domain && !domain->is_root()) return *domain;
  return BadElement(text, "a domain name, such as \"corp.example\"");
}

absl::StatusOr<std::string> ParseNamePattern(const std::string& text) {
  if (!text.empty() && text.find('*') >= text.size() - 1) return absl::AsciiStrToLower(text);
  return BadElement(text, "a name, or a prefix followed by *");
}

absl::StatusOr<dns::CookieSecret> ParseCookieSecret(const std::string& text) {
  dns::CookieSecret secret;
  if (text.size() != 2 * secret.size() || !std::ranges::all_of(text, absl::ascii_isxdigit)) {
    // The text is not repeated, as the message ends up in logs.
    return absl::InvalidArgumentError(absl::StrFormat(
        "has an element of %d characters; expected 32 hexadecimal digits each", text.size()));
  }
  std::ranges::copy(BytesOfHex(text), secret.begin());
  return secret;
}

absl::StatusOr<dns::TsigKey> ParseTsigKey(const std::string& text) {
  return dns::TsigKey::Parse(text);
}

absl::StatusOr<std::string> ParseInterfaceName(const std::string& text) {
  if (IsInterfaceName(text)) return text;
  return BadInterface(text, R"("eth0")");
}

absl::StatusOr<std::string> ParseInterfacePattern(const std::string& text) {
  if (IsInterfaceName(text.substr(0, text.size() - (text.ends_with('*') ? 1 : 0)))) return text;
  return BadInterface(text, R"("lo", "docker0" or "cali*")");
}

void ReadNodeName(const Settings& settings, std::string_view key, Config& config) {
  if (!settings.Text(key).empty()) config.node_name = settings.Text(key);
}

void ReadGossipProfile(const Settings& settings, std::string_view key, Config& config) {
  using gossip::Profile;
  if (settings.Text(key).empty()) return;
  settings.Choose(key, settings.Text(key),
                  {{"lan", Profile::Lan()},
                   {"wan", Profile::Wan()},
                   {"local", Profile::Local()},
                   {"fast", Profile::Fast()}},
                  (key.starts_with("gossip_lan") ? config.gossip.lan : config.gossip.wan).profile);
}

void ReadAclDatacenter(const Settings& settings, std::string_view key, Config& config) {
  if (settings.Text(key).empty()) return;
  config.acl.enabled = config.acl.states_enabled = config.acl.states_primary = true;
  if (absl::EqualsIgnoreCase(config.primary_datacenter, config.datacenter))
    config.primary_datacenter = settings.Text(key);
}

void ReadDefaultPolicy(const Settings& settings, std::string_view key, Config& config) {
  if (key == "acl_default_policy" && settings.Has("acl.default_policy")) return;
  if (!config.acl.enabled && settings.Text(key).empty()) return;
  config.acl.states_policy = true;
  settings.Choose(key, absl::AsciiStrToLower(settings.Text(key)),
                  {{"allow", false}, {"deny", true}}, config.acl.deny);
}

void ReadDownPolicy(const Settings& settings, std::string_view key, Config& config) {
  using enum DownPolicy;
  if (key == "acl_down_policy" && settings.Has("acl.down_policy")) return;
  if (!config.acl.enabled && settings.Text(key).empty()) return;
  settings.Choose(
      key, absl::AsciiStrToLower(settings.Text(key)),
      {{"allow", kAllow}, {"deny", kDeny}, {"extend-cache", kAsKnown}, {"async-cache", kAsKnown}},
      config.acl.down);
}

void ReadNsid(const Settings& settings, std::string_view key, Config& config) {
  const Value& given = *settings.Find(key);
  config.dns.nsid = given.boolean ? config.node_name : given.text;
  if (!given.is(Value::Kind::kBool) && !given.is(Value::Kind::kText)) {
    settings.Complain(
        key, "is not a boolean or a string; expected true (use the node name), false or a string");
  } else if (config.dns.nsid.size() > dns::kNsidOctetsMax) {
    settings.Complain(key, absl::StrFormat("has %d bytes; expected at most %d",
                                           config.dns.nsid.size(), dns::kNsidOctetsMax));
  }
}

// 0 stands for the default.
void ReadHeaderBytes(const Settings& settings, std::string_view key, Config& config) {
  const int64_t bytes = settings.ReadInt(key, 0, INT32_MAX).value_or(0);
  if (bytes > 0) config.http.head_octets_max = std::max(static_cast<int>(bytes), 1024);
}

// 0 or less stands for the default. A 413 response names the limit in effect.
void ReadKeyBytes(const Settings& settings, std::string_view key, Config& config) {
  const int64_t given = settings.ReadInt(key, INT64_MIN, INT64_MAX).value_or(0);
  if (given <= 0) return;
  int& bytes = key == "limits.kv_max_value_size" ? config.keys.value_bytes_max
                                                 : config.keys.transaction_bytes_max;
  bytes = static_cast<int>(std::min<int64_t>(given, 8 << 20));
  config.http.body_bytes_max = std::max(config.http.body_bytes_max, bytes);
}

void ReadContentPath(const Settings& settings, std::string_view key, Config& config) {
  if (settings.Text(key).empty()) return;
  std::string& path = config.ui.content_path = settings.Text(key);
  if (!IsAlphanumericOr("/-_", path) || path.find_first_not_of('/') == std::string::npos) {
    settings.Complain(
        key,
        absl::StrFormat(
            "is \"%s\"; expected a path such as /ui/ containing only letters, digits, -, _ and /",
            path));
  }
  if (!path.starts_with('/')) path.insert(0, "/");
  if (!path.ends_with('/')) path += '/';
}

void ReadDashboard(const Settings& settings, std::string_view key, Config& config) {
  const Value* const given = settings.Find(key)->Find("service");
  if (given == nullptr) return;
  const std::string& url = config.ui.dashboard_url = given->text;
  if (url.starts_with("http://") || url.starts_with("https://") || url.starts_with('/')) return;
  settings.Problem(
      key, absl::StrFormat(
               "%s.service is \"%s\"; expected a URL that starts with http://, https:// or /", key,
               url));
}

void ReadLogLevel(const Settings& settings, std::string_view key, Config& config) {
  const std::string level = settings.Text(key);
  const std::optional<LogLevel> parsed = ParseLogLevel(level);
  config.log.level = parsed.value_or(config.log.level);
  if (parsed) return;
  settings.Problem(
      key,
      WithTemplateHint(
          absl::StrFormat(
              "Invalid log level: %s. Valid log levels are: [TRACE DEBUG INFO WARN ERR]", level),
          level));
}

void ReadPrefixFilter(const Settings& settings, std::string_view key, Config& config) {
  for (const Value& rule : settings.Find(key)->list) {
    if (rule.text.starts_with('+') || rule.text.starts_with('-')) {
      config.telemetry.prefix_filter.push_back(rule.text);
    } else {
      settings.Warn(
          key, absl::StrFormat("Filter rule must begin with either '+' or '-': \"%s\"", rule.text));
    }
  }
}

// An address that cannot be used is only a warning: such files have always loaded.
void ReadStatsdAddress(const Settings& settings, std::string_view key, Config& config) {
  StatsdTarget target{.has_tags = key == "telemetry.dogstatsd_addr"};
  if (target.has_tags) settings.Read("telemetry.dogstatsd_tags", target.tags);
  const std::string address = settings.Text(key);
  if (address.empty()) return;
  if (address.starts_with("unix://") || address.starts_with("unixgram://")) {
    target.unix_socket = address.substr(address.find("://") + 3);
    if (target.unix_socket.empty() || target.unix_socket.size() >= sizeof(sockaddr_un::sun_path)) {
      return settings.Warn(
          key, absl::StrFormat(
                   "%s is \"%s\"; expected a path of 1 to %d bytes. No metrics are sent there", key,
                   address, sizeof(sockaddr_un::sun_path) - 1));
    }
    return config.telemetry.statsd.push_back(std::move(target));
  }
  const std::string_view rest =
      std::string_view(address).substr(address.starts_with("udp://") ? 6 : 0);
  const size_t colon = rest.rfind(':');
  target.host = rest.substr(0, colon);
  if (target.host.starts_with('[') && target.host.ends_with(']')) {
    target.host = target.host.substr(1, target.host.size() - 2);
  }
  if (target.host.empty()) target.host = "127.0.0.1";
  int port = target.port;
  if ((colon != std::string_view::npos &&
       !absl::SimpleAtoi(std::string(rest.substr(colon + 1)), &port)) ||
      port < 1 || port > UINT16_MAX || target.host.find('/') != std::string::npos) {
    return settings.Warn(
        key, absl::StrFormat(
                 "%s is \"%s\"; expected HOST:PORT or unix://PATH. No metrics are sent there", key,
                 address));
  }
  target.port = static_cast<uint16_t>(port);
  config.telemetry.statsd.push_back(std::move(target));
}

}  // namespace pharos::agent
