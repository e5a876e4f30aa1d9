#include "http/server/origin.h"

#include <algorithm>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/sockets/ip_address.h"

namespace pharos::http {
namespace {

std::string Lower(std::string_view text) {
  return absl::AsciiStrToLower(absl::string_view(text.data(), text.size()));
}

struct Authority {
  std::string host;  // In lower case, without the brackets of IPv6 and without a final dot.
  std::string port;  // Empty: none.
};

// RFC 3986 section 3.2, without user information.
std::optional<Authority> ParseAuthority(std::string_view text) {
  Authority authority;
  std::string_view rest;
  if (text.starts_with('[')) {
    const size_t end = text.find(']');
    if (end == std::string_view::npos) return std::nullopt;
    authority.host = Lower(text.substr(1, end - 1));
    rest = text.substr(end + 1);
  } else {
    const size_t colon = std::min(text.find(':'), text.size());
    authority.host = Lower(text.substr(0, colon));
    rest = text.substr(colon);
    if (authority.host.ends_with('.')) authority.host.pop_back();
  }
  if (authority.host.empty() || authority.host.find_first_of("/@?# ") != std::string::npos) {
    return std::nullopt;
  }
  if (rest.empty()) return authority;
  uint32_t port = 0;
  const std::string_view digits = rest.substr(1);
  if (rest.front() != ':' ||
      !absl::SimpleAtoi(absl::string_view(digits.data(), digits.size()), &port) ||
      port > UINT16_MAX) {
    return std::nullopt;
  }
  authority.port = absl::StrCat(port);
  return authority;
}

struct Origin {
  std::string scheme;
  Authority authority;

  std::string ToString() const {
    const bool is_v6 = absl::StrContains(authority.host, ':');
    return absl::StrCat(scheme, "://",
                        is_v6 ? absl::StrCat("[", authority.host, "]") : authority.host,
                        authority.port.empty() ? "" : ":", authority.port);
  }
};

std::optional<Origin> Parse(std::string_view text) {
  constexpr std::string_view kBetween = "://";
  const size_t end = text.find(kBetween);
  if (end == std::string_view::npos || end == 0) return std::nullopt;
  auto authority = ParseAuthority(text.substr(end + kBetween.size()));
  if (!authority) return std::nullopt;
  Origin origin{.scheme = Lower(text.substr(0, end)), .authority = *std::move(authority)};
  // Browsers leave out the port that the scheme has anyway.
  const std::string& port = origin.authority.port;
  if ((origin.scheme == "http" && port == "80") || (origin.scheme == "https" && port == "443")) {
    origin.authority.port.clear();
  }
  return origin;
}

bool IsOurs(const std::string& host, const OriginRules& rules) {
  const auto is_above = [&host](const std::string& domain) {
    return !domain.empty() && absl::EndsWith(host, "." + domain);
  };
  return host == "localhost" || is_above("localhost") || IpAddress::Parse(host) ||
         std::find(rules.names.begin(), rules.names.end(), host) != rules.names.end() ||
         std::any_of(rules.domains.begin(), rules.domains.end(), is_above);
}

// A read from the page's own origin has no Origin header, and over plain HTTP no Sec-Fetch headers
// either (Fetch Metadata, "append the Fetch metadata headers"). In Firefox and Safari a page can
// replace User-Agent. It can change Accept-Language too, but not remove it (Fetch, "fetch").
bool IsFromBrowser(const Request& request) {
  if (request.Header("origin") || request.Header("sec-fetch-site")) return true;
  const std::string_view agent = request.Header("user-agent").value_or("");
  if (agent.starts_with("Mozilla/") && agent.find("PowerShell/") == std::string_view::npos)
    return true;
  const std::optional<std::string_view> language = request.Header("accept-language");
  if (language != "*") return language.has_value();
  // The fetch() of Node.js and Deno sends `*`. The first adds Sec-Fetch-Mode, and the second omits
  // Connection. A page can do neither (Fetch, "forbidden request-header").
  return !request.Header("sec-fetch-mode") && request.Header("connection");
}

}  // namespace

absl::StatusOr<std::string> ParseOrigin(const std::string& text) {
  if (const std::optional<Origin> origin = Parse(text)) return origin->ToString();
  return absl::InvalidArgumentError(
      absl::StrFormat("contains \"%s\"; expected SCHEME://HOST or SCHEME://HOST:PORT, "
                      "such as https://ui.example.com",
                      text));
}

bool IsFromTrustedOrigin(const Request& request, const OriginRules& rules) {
  const std::optional<std::string_view> given = request.Header("origin");
  if (!rules.checked || !given) return true;
  const std::optional<Origin> origin = Parse(*given);
  // `null`, say: of a page that hides where it is from.
  if (!origin) return false;
  if (std::find(rules.allowed.begin(), rules.allowed.end(), origin->ToString()) !=
      rules.allowed.end()) {
    return true;
  }
  const std::optional<Authority> host = ParseAuthority(request.Header("host").value_or(""));
  return host && host->host == origin->authority.host && IsOurs(host->host, rules);
}

bool IsReadByForeignPage(const Request& request, const OriginRules& rules) {
  if (!rules.checked || !IsFromBrowser(request)) return false;
  const std::string_view given = request.Header("host").value_or("");
  // A proxy may send the name of its upstream, and no site on the internet has a name without a
  // dot.
  if (!rules.allowed.empty() && !given.empty() && given.find('.') == std::string_view::npos)
    return false;
  const std::optional<Authority> host = ParseAuthority(given);
  if (!host) return true;
  const std::optional<Origin> page = Parse(request.Header("origin").value_or(""));
  // Only the owner of a name can rebind it, so the scheme and port do not matter.
  const auto admits = [&](const std::string& allowed) {
    const std::optional<Origin> origin = Parse(allowed);
    return (origin && origin->authority.host == host->host) ||
           (page && page->ToString() == allowed);
  };
  return !IsOurs(host->host, rules) && std::ranges::none_of(rules.allowed, admits);
}

}  // namespace pharos::http
