#include "http/server/router.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "http/server/errors.h"
#include "http/server/narrowing.h"
#include "http/server/tenancy.h"
#include "http/server/unsupported.h"

namespace pharos::http {
namespace {

constexpr char kBlocked[] = "Endpoint is blocked by agent configuration";

constexpr std::string_view kKeysPath = "/v1/kv/";

// They remove what may have got such a name when that was possible.
constexpr std::string_view kTakeControls[] = {"/v1/agent/service/deregister/",
                                              "/v1/agent/check/deregister/"};

Response WithAllow(Response response, const auto& methods) {
  std::string allowed = "OPTIONS";
  for (const auto& [method, handler] : methods) {
    absl::StrAppendFormat(&allowed, ",%s", MethodName(method));
  }
  response.headers.emplace_back("Allow", std::move(allowed));
  return response;
}

// As Go's servers, and so Consul's, have it: without empty segments, `.` and `..`.
std::string CleanPath(const std::string& path) {
  std::vector<absl::string_view> kept;
  for (const absl::string_view part : absl::StrSplit(path, '/')) {
    if (part == "..") {
      if (!kept.empty()) kept.pop_back();
    } else if (!part.empty() && part != ".") {
      kept.push_back(part);
    }
  }
  std::string clean = "/" + absl::StrJoin(kept, "/");
  if (path.ends_with('/') && clean.size() > 1) clean += '/';
  return clean;
}

// To the same without what is doubled in its path. Who writes is to write there, too (RFC 9110
// section 15.4.9).
Response LeadOn(const Request& request, std::string location) {
  Response response = EmptyResponse(request.method == Method::kGet ? 301 : 308);
  const char* before = "?";
  for (const auto& [name, value] : request.query) {
    absl::StrAppend(&location, std::exchange(before, "&"), EncodePathPart(name));
    if (!value.empty()) absl::StrAppend(&location, "=", EncodePathPart(value));
  }
  response.headers.emplace_back("Location", std::move(location));
  return response;
}

}  // namespace

void Router::Add(Method method, std::string path, Right right, Handler handler) {
  routes_[std::move(path)].insert_or_assign(
      method, RouteOfMethod{.right = right, .handler = std::move(handler)});
}

const Router::Methods* Router::Find(std::string_view path, size_t& argument_at) const {
  argument_at = path.size();
  if (const auto exact = routes_.find(path); exact != routes_.end()) return &exact->second;
  for (size_t slash = path.rfind('/'); slash != std::string_view::npos && slash > 0;
       slash = path.rfind('/', slash - 1)) {
    const auto found = routes_.find(path.substr(0, slash + 1));
    if (found == routes_.end()) continue;
    argument_at = slash + 1;
    return &found->second;
  }
  return nullptr;
}

bool Router::IsBlocked(const Request& request) const {
  return std::any_of(
      options_.block_endpoints.begin(), options_.block_endpoints.end(),
      [&request](const std::string& blocked) { return request.path.starts_with(blocked); });
}

bool Router::Admits(const std::shared_ptr<Exchange>& exchange) const {
  const Request& request = exchange->request();
  if (IsBlocked(request)) {
    exchange->Respond(TextResponse(403, kBlocked));
    return false;
  }
  const absl::Status allowed = options_.guard.Check(request);
  if (!allowed.ok()) exchange->Respond(TextResponse(403, std::string(allowed.message())));
  return allowed.ok();
}

void Router::Route(const std::shared_ptr<Exchange>& exchange) const {
  const Request& request = exchange->request();
  if (IsBlocked(request)) return exchange->Respond(TextResponse(403, kBlocked));
  size_t argument_at = 0;
  const Methods* methods = Find(request.path, argument_at);
  if (methods == nullptr) {
    std::string clean = CleanPath(request.path);
    if (clean == request.path || Find(clean, argument_at) == nullptr) {
      return exchange->Respond(AnswerWithoutRoute(request));
    }
    // In the name of a key, every slash counts.
    if (clean.starts_with(kKeysPath) &&
        !request.path.ends_with("/kv/" + clean.substr(kKeysPath.size()))) {
      return exchange->Respond(TextResponse(400, "Invalid path: expected /v1/kv/KEY"));
    }
    return exchange->Respond(LeadOn(request, std::move(clean)));
  }
  if (request.method == Method::kOptions) {
    return exchange->Respond(WithAllow(EmptyResponse(200), *methods));
  }
  const auto found = methods->find(request.method);
  if (found == methods->end()) {
    return exchange->Respond(
        WithAllow(TextResponse(405, absl::StrFormat("method %s not allowed", request.method_name)),
                  *methods));
  }
  if (!Admits(exchange)) return;
  const std::optional<std::string> argument =
      PercentDecode(std::string_view(request.path).substr(argument_at), false);
  if (!argument) {
    return exchange->Respond(
        TextResponse(400, "Invalid path: expected two hexadecimal digits after each percent sign"));
  }
  if (const absl::Status tenancy = CheckTenancy(request); !tenancy.ok()) {
    return exchange->Respond(ErrorResponse(tenancy));
  }
  const std::string_view route = std::string_view(request.path).substr(0, argument_at);
  const bool takes_any = options_.allow_unprintable ||
                         (request.method == Method::kDelete && route == kKeysPath) ||
                         std::find(std::begin(kTakeControls), std::end(kTakeControls), route) !=
                             std::end(kTakeControls);
  if (!takes_any && HasControls(*argument)) {
    return exchange->Respond(TextResponse(400, "Invalid path: it contains control characters"));
  }
  const RouteOfMethod& route_of_method = found->second;
  if (gate_ == nullptr) {
    exchange->SetAccess(Access::Everything());
  } else if (!gate_(exchange, route_of_method.right)) {
    return;
  }
  if (const absl::Status narrows = CheckNarrowing(request); !narrows.ok()) {
    return exchange->Respond(ErrorResponse(narrows));
  }
  route_of_method.handler(exchange, *argument);
}

}  // namespace pharos::http
