#include "acl/login/kubernetes_review.h"

#include <nlohmann/json.hpp>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "base/text/utf8.h"
#include "net/discover/request.h"
#include "net/http/url.h"

namespace pharos::acl {
namespace {

const char* ReviewerHint(int status) {
  if (status == 401)
    return " (ServiceAccountJWT has expired or was revoked; update the auth method)";
  return status == 403
             ? " (ServiceAccountJWT must be allowed to create tokenreviews and get serviceaccounts)"
             : "";
}

// A GET, or with a body a POST. NotFound if a GET finds nothing, ResourceExhausted for status 429.
absl::StatusOr<nlohmann::json> AskKubernetes(const KubernetesConfig& config,
                                             const std::string& path, std::string body,
                                             const net::StillWanted& wanted) {
  net::HttpRequest request = net::ProviderRequest(config.host + path);
  request.method = body.empty() ? "GET" : "POST";
  request.headers = {"Authorization: Bearer " + config.bearer_token,
                     "Content-Type: application/json", "Accept: application/json"};
  request.body = std::move(body);
  request.ca_pem = config.authorities;
  request.timeout = absl::Seconds(5);
  ASSIGN_OR_RETURN(const net::HttpReply reply, net::SendWithRetries(request, wanted));
  absl::StatusOr<nlohmann::json> value = ParseJsonBody(reply.body);
  if (reply.code / 100 == 2 && value.ok()) return value;
  const bool has_message =
      value.ok() && value->contains("message") && value->at("message").is_string();
  const std::string error = absl::StrFormat(
      "%s %s returned status %d: %s%s", request.method, net::RedactUrl(request.url), reply.code,
      ToUtf8(has_message ? value->at("message").get<std::string>() : reply.body, 256),
      ReviewerHint(reply.code));
  if (reply.code == 404 && request.method == "GET") return absl::NotFoundError(error);
  return reply.code == 429 ? absl::ResourceExhaustedError(error) : absl::UnavailableError(error);
}

// Null if it is absent.
nlohmann::json NestedField(nlohmann::json value, std::initializer_list<const char*> path) {
  for (const char* name : path) value = value.contains(name) ? value.at(name) : nlohmann::json();
  return value;
}

std::string NestedText(const nlohmann::json& value, std::initializer_list<const char*> path) {
  const nlohmann::json found = NestedField(value, path);
  return found.is_string() ? found.get<std::string>() : "";
}

}  // namespace

absl::StatusOr<LoginIdentity> ReviewToken(const KubernetesConfig& config, const std::string& jwt,
                                          const net::StillWanted& wanted) {
  const nlohmann::json request = {{"apiVersion", "authentication.k8s.io/v1"},
                                  {"kind", "TokenReview"},
                                  {"spec", {{"token", jwt}}}};
  ASSIGN_OR_RETURN(
      const nlohmann::json review,
      AskKubernetes(config, "/apis/authentication.k8s.io/v1/tokenreviews", request.dump(), wanted));
  const std::string error = NestedText(review, {"status", "error"});
  if (!error.empty() || NestedField(review, {"status", "authenticated"}) != true) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "Kubernetes does not accept it%s%s", error.empty() ? "" : ": ", ToUtf8(error, 256)));
  }
  const std::string user = NestedText(review, {"status", "user", "username"});
  const std::vector<std::string> parts = absl::StrSplit(user, ':');
  if (parts.size() != 4 || !user.starts_with("system:serviceaccount:")) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "its user is \"%s\"; expected system:serviceaccount:NAMESPACE:NAME", ToUtf8(user, 256)));
  }
  const std::string path = absl::StrFormat("/api/v1/namespaces/%s/serviceaccounts/%s",
                                           EncodePathPart(parts[2]), EncodePathPart(parts[3]));
  const absl::StatusOr<nlohmann::json> account = AskKubernetes(config, path, "", wanted);
  // The API server caches reviews for ten seconds.
  if (absl::IsNotFound(account.status())) {
    return absl::InvalidArgumentError(
        absl::StrFormat("its service account %s/%s does not exist", parts[2], parts[3]));
  }
  RETURN_IF_ERROR(account.status());
  const std::string name =
      NestedText(*account, {"metadata", "annotations", "consul.hashicorp.com/service-name"});
  LoginIdentity identity;
  identity.serviceaccount = {{"namespace", parts[2]},
                             {"name", name.empty() ? parts[3] : name},
                             {"uid", NestedText(review, {"status", "user", "uid"})}};
  return identity;
}

}  // namespace pharos::acl
