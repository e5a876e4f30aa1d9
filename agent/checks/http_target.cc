#include "agent/checks/http_target.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "agent/checks/endpoint.h"

namespace pharos::agent {
namespace {

void EraseHeader(HttpRequest& request, const std::string& name) {
  std::erase_if(request.headers, [&name](const std::string& header) {
    return absl::EqualsIgnoreCase(header.substr(0, header.find_first_of(":;")), name);
  });
}

}  // namespace

std::string CompleteUrl(std::string url) {
  const size_t scheme_end = url.find("://");
  if (scheme_end != std::string::npos && scheme_end < url.find_first_of("/?#")) {
    size_t host = scheme_end + 3;
    const std::string authority = url.substr(host, url.find_first_of("/?#", host) - host);
    if (const size_t at = authority.rfind('@'); at != std::string::npos) host += at + 1;
    if (host < url.size() && url[host] == ':') url.insert(host, kThisMachine);
  }
  return absl::StrReplaceAll(url, {{" ", "%20"}});
}

bool IsRedirect(const HttpReply& reply) {
  const int code = reply.code;
  return !reply.location.empty() && ((code >= 301 && code <= 303) || code == 307 || code == 308);
}

absl::StatusOr<HttpRequest> Redirect(HttpRequest request, const HttpReply& reply) {
  const std::unique_ptr<CURLU, decltype(&curl_url_cleanup)> url(curl_url(), &curl_url_cleanup);
  curl_url_set(url.get(), CURLUPART_URL, request.url.c_str(), CURLU_GUESS_SCHEME);
  const std::string host = absl::AsciiStrToLower(UrlPart(url.get(), CURLUPART_HOST, 0));
  const std::string port = UrlPart(url.get(), CURLUPART_PORT, CURLU_DEFAULT_PORT);
  if (curl_url_set(url.get(), CURLUPART_URL, CompleteUrl(reply.location).c_str(), 0) != CURLUE_OK) {
    return absl::InvalidArgumentError(
        absl::StrFormat("failed to parse Location header \"%s\"", reply.location));
  }
  request.url = UrlPart(url.get(), CURLUPART_URL, 0);
  const std::string next = absl::AsciiStrToLower(UrlPart(url.get(), CURLUPART_HOST, 0));
  if (next != host) request.tls_server_name.clear();
  if (next != host || port != UrlPart(url.get(), CURLUPART_PORT, CURLU_DEFAULT_PORT)) {
    EraseHeader(request, "Host");
  }
  if (next != host && !next.ends_with("." + host)) {
    for (const char* const name : {"Authorization", "WWW-Authenticate", "Cookie", "Cookie2"}) {
      EraseHeader(request, name);
    }
  }
  if (reply.code <= 303) {
    if (request.method != "HEAD") request.method = "GET";
    request.body.clear();
    EraseHeader(request, "Content-Length");
  }
  return request;
}

}  // namespace pharos::agent
