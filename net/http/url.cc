#include "net/http/url.h"

#include <arpa/inet.h>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"

namespace pharos::net {
namespace {

// Offsets in a URL. The user information, with its `@`, is in [begin, host).
struct Authority {
  size_t begin, host;
};

Authority FindAuthority(std::string_view url) {
  const size_t scheme_end = url.find("://");
  const size_t begin = scheme_end < url.find_first_of("/?#") ? scheme_end + 3 : 0;
  const size_t at = url.substr(0, url.find_first_of("/?#", begin)).rfind('@');
  return {begin, at == std::string_view::npos || at < begin ? begin : at + 1};
}

}  // namespace

Url::Url(const std::string& text) {
  curl_url_set(url_, CURLUPART_URL, text.c_str(), CURLU_PATH_AS_IS);
}

std::string Url::Get(CURLUPart part, unsigned flags) const {
  char* text = nullptr;
  if (curl_url_get(url_, part, &text, flags) != CURLUE_OK) return {};
  std::string copy(text);
  curl_free(text);
  return copy;
}

std::string Url::host() const { return absl::AsciiStrToLower(Get(CURLUPART_HOST)); }

std::string Url::host_to_resolve() const {
  std::string name = host();
  if (!name.starts_with('[')) return name;
  const std::string zone = Get(CURLUPART_ZONEID);
  return absl::StrCat(name.substr(1, name.size() - 2), zone.empty() ? "" : "%", zone);
}

std::string Url::host_and_explicit_port() const {
  const std::string port = Get(CURLUPART_PORT);
  return port.empty() ? host() : absl::StrCat(host(), ":", port);
}

bool Url::is_loopback() const {
  const std::string name = host();
  in_addr address{};
  return name == "localhost" || name == "[::1]" ||
         (inet_pton(AF_INET, name.c_str(), &address) == 1 && ntohl(address.s_addr) >> 24 == 127);
}

bool Url::SetHost(const std::string& host) {
  return curl_url_set(url_, CURLUPART_HOST, host.c_str(), 0) == CURLUE_OK;
}

bool Url::Resolve(const std::string& reference) {
  return curl_url_set(url_, CURLUPART_URL, CompleteUrl(reference, "").c_str(), 0) == CURLUE_OK;
}

std::string CompleteUrl(std::string url, std::string_view default_scheme) {
  if (FindAuthority(url).begin == 0 && !default_scheme.empty()) {
    url.insert(0, std::string(default_scheme) + "://");
  }
  if (const auto [begin, host] = FindAuthority(url); begin != 0) {
    if (url[host] == ':') url.insert(host, "127.0.0.1");
    if (host > begin) {
      const size_t size = host - 1 - begin;
      url.replace(begin, size, absl::StrReplaceAll(url.substr(begin, size), {{"@", "%40"}}));
    }
  }
  return absl::StrReplaceAll(url, {{" ", "%20"}});
}

std::string RedactUrl(std::string url) {
  const auto [begin, host] = FindAuthority(url);
  if (const size_t colon = url.find(':', begin); colon < host)
    url.replace(colon, host - colon, ":***@");
  return url;
}

std::string DescribeFailure(std::string_view method, const std::string& url,
                            std::string_view reason) {
  std::string verb = absl::AsciiStrToLower(std::string(method));
  verb[0] = absl::ascii_toupper(static_cast<unsigned char>(verb[0]));
  return absl::StrFormat("%s \"%s\": %s", verb, RedactUrl(url), reason);
}

}  // namespace pharos::net
