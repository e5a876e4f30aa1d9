#include "config/addresses/recursor_address.h"

#include <netdb.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/sockets/cidr.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "dns/wire/name.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kRecursorTlsScheme = "tls://";

struct HostAndPort {
  std::string host, port;  // Either may be empty.
};

std::optional<HostAndPort> SplitRecursor(std::string_view text) {
  std::string_view host = text, rest;
  if (text.starts_with('[')) {
    const size_t close = text.find(']');
    if (close == std::string_view::npos) return std::nullopt;
    host = text.substr(1, close - 1);
    rest = text.substr(close + 1);
  } else if (std::ranges::count(text, ':') == 1) {
    host = text.substr(0, text.find(':'));
    rest = text.substr(host.size());
  }
  if (!rest.empty() && !rest.starts_with(':')) return std::nullopt;
  if (host.empty() && rest.size() < 2) return std::nullopt;
  return HostAndPort{std::string(host), std::string(rest.substr(rest.empty() ? 0 : 1))};
}

// A number, or a name of /etc/services.
std::optional<uint16_t> ReadRecursorPort(const std::string& text) {
  if (int number = 0; absl::SimpleAtoi(text, &number)) {
    if (number < 1 || number > UINT16_MAX) return std::nullopt;
    return static_cast<uint16_t>(number);
  }
  if (text == "domain") return 53;  // Go knows this name without the file.
  servent entry{};
  servent* found = nullptr;
  std::array<char, 1024> buffer{};
  getservbyname_r(text.c_str(), "tcp", &entry, buffer.data(), buffer.size(), &found);
  if (found == nullptr) return std::nullopt;
  return ntohs(static_cast<uint16_t>(found->s_port));
}

bool IsDecimal(const std::string& text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string::npos;
}

// Leading zeros are decimal, as in Consul; the C library would read them as octal.
std::optional<IpAddress> ReadRecursorIp(const std::string& text) {
  if (text.empty()) return IpAddress::V4({127, 0, 0, 1});
  const std::vector<std::string> parts = absl::StrSplit(text, '.');
  std::array<uint8_t, 4> bytes{};
  if (parts.size() != bytes.size() || !std::ranges::all_of(parts, IsDecimal)) {
    return IpAddress::Parse(text);
  }
  for (size_t i = 0; i < bytes.size(); ++i) {
    int number = 0;
    if (!absl::SimpleAtoi(parts[i], &number) || number > UINT8_MAX) return std::nullopt;
    bytes[i] = static_cast<uint8_t>(number);
  }
  return IpAddress::V4(bytes);
}

// A name whose last label is a number is a mistyped IPv4 address (RFC 1123 section 2.1).
bool IsRecursorHostName(std::string text) {
  if (text.ends_with('.')) text.pop_back();
  return !text.empty() && absl::ascii_isalnum(static_cast<unsigned char>(text.front())) &&
         IsAlphanumericOr("-_.", text) && dns::Name::FromText(text).has_value() &&
         !IsDecimal(text.substr(text.rfind('.') + 1));
}

// Sets the IP address, `interface` or `host`. False: the text is none of these.
bool ReadRecursorHost(const std::string& text, RecursorAddress& recursor) {
  const size_t percent = text.find('%');
  const std::optional<IpAddress> ip = ReadRecursorIp(text.substr(0, percent));
  if (!ip) {
    recursor.host = text;
    return IsRecursorHostName(text);
  }
  recursor.upstream.address.ip = *ip;
  if (percent == std::string::npos) return true;
  // The kernel ignores the interface of any other address.
  if (Cidr::Parse("fe80::/10")->Contains(*ip)) recursor.interface = text.substr(percent + 1);
  return ip->is_v6() && percent + 1 < text.size();
}

std::string DeferredText(const RecursorAddress& recursor) {
  const dns::Upstream& upstream = recursor.upstream;
  const std::string host =
      recursor.host.empty()
          ? absl::StrFormat("[%s%%%s]", upstream.address.ip.ToString(), recursor.interface)
          : recursor.host;
  return absl::StrFormat("%s%s:%d%s%s", upstream.tls ? kRecursorTlsScheme : "", host,
                         upstream.address.port, upstream.tls_name.empty() ? "" : "#",
                         upstream.tls_name);
}

}  // namespace

absl::StatusOr<RecursorAddress> ParseRecursor(std::string_view text) {
  RecursorAddress recursor;
  if (text.starts_with("file:/")) {
    ASSIGN_OR_RETURN(recursor.upstream, dns::ParseUpstream(text));
    return recursor;
  }
  const bool tls = text.starts_with(kRecursorTlsScheme);
  const std::string_view scheme = tls ? kRecursorTlsScheme : "";
  const std::string_view certificate =
      text.substr(std::min(tls ? text.find('#') : text.size(), text.size()));
  const std::optional<HostAndPort> parts =
      SplitRecursor(text.substr(scheme.size(), text.size() - scheme.size() - certificate.size()));
  // For the default port and the certificate's name, which do not depend on the host.
  const absl::StatusOr<dns::Upstream> defaults =
      dns::ParseUpstream(absl::StrFormat("%s127.0.0.1%s", scheme, certificate));
  if (!defaults.ok()) return dns::ParseUpstream(text).status();
  recursor.upstream = *defaults;
  const std::optional<uint16_t> port =
      parts && !parts->port.empty() ? ReadRecursorPort(parts->port) : defaults->address.port;
  if (!parts || !port || !ReadRecursorHost(parts->host, recursor)) {
    if (text.starts_with("file:")) return dns::ParseUpstream(text).status();
    return absl::InvalidArgumentError(absl::StrFormat(
        "\"%s\" is not an address; expected IP, IP:PORT, IPv6, [IPv6]:PORT, HOST or HOST:PORT",
        text));
  }
  dns::Upstream& upstream = recursor.upstream;
  upstream.address.port = *port;
  if (recursor.host.empty() && recursor.interface.empty()) return recursor;
  if (!recursor.host.empty()) upstream.address.ip = {};
  if (tls && upstream.tls_name.empty()) {
    upstream.tls_name = recursor.host.substr(0, recursor.host.find_last_not_of('.') + 1);
  }
  upstream.deferred = DeferredText(recursor);
  return recursor;
}

}  // namespace pharos::agent
