#include "net/http/http_redirect.h"

#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "net/http/url.h"

namespace pharos::net {
namespace {

void EraseHeader(HttpRequest& request, const char* name) {
  std::erase_if(request.headers,
                [name](const std::string& header) { return HasName(header, name); });
}

}  // namespace

bool IsRedirect(const HttpReply& reply) {
  const int code = reply.code;
  const auto location = reply.headers.find("location");
  return location != reply.headers.end() && !location->second.empty() &&
         ((code >= 301 && code <= 303) || code == 307 || code == 308);
}

absl::StatusOr<HttpRequest> Redirect(HttpRequest request, const HttpReply& reply) {
  const std::string& location = reply.headers.at("location");
  const Url from(request.url);
  Url to(request.url);
  if (!to.Resolve(location)) {
    return absl::UnavailableError(
        absl::StrFormat("failed to parse Location header \"%s\"", RedactUrl(location)));
  }
  request.url = to.text();
  if (request.redirects == Redirects::kFollowUnlessTlsIsLost && from.scheme() == "https" &&
      to.scheme() != "https") {
    return absl::UnavailableError(
        absl::StrFormat("redirected to %s; expected an https URL", RedactUrl(request.url)));
  }
  const bool is_same_host = to.host() == from.host();
  if (!is_same_host) request.tls_server_name.clear();
  if (!is_same_host || to.port() != from.port()) EraseHeader(request, "Host");
  if (!is_same_host && !to.host().ends_with("." + from.host())) {
    request.credentials.clear();
    for (const char* const name : {"Authorization", "WWW-Authenticate", "Cookie", "Cookie2"}) {
      EraseHeader(request, name);
    }
  }
  if (reply.code <= 303) {
    if (request.method != "HEAD") request.method = "GET";
    request.body.clear();
    request.upload = nullptr;
    EraseHeader(request, "Content-Length");
  }
  return request;
}

}  // namespace pharos::net
