#include "cli/chart/kubernetes_api.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/kubernetes_error.h"
#include "net/discover/kubeconfig.h"
#include "net/discover/request.h"

namespace pharos::agent::chart {
namespace {

using nlohmann::json;

constexpr absl::Duration kKubernetesTimeout = absl::Seconds(5);

absl::StatusOr<json> AskKubernetes(const std::string& method, const ObjectName& name,
                                   const json& body) {
  const auto always = [] { return true; };
  ASSIGN_OR_RETURN(net::HttpRequest request, net::FindKubernetesServer("", always));
  absl::StrAppend(&request.url, "/", name.group, "/namespaces/",
                  EncodePathPart(name.kubernetes_namespace), "/", name.resource);
  if (method != "POST") absl::StrAppend(&request.url, "/", EncodePathPart(name.name));
  request.method = method;
  request.timeout = kKubernetesTimeout;
  if (!body.is_null()) {
    request.headers.emplace_back("Content-Type: application/json");
    request.body = body.dump();
  }
  ASSIGN_OR_RETURN(const net::HttpReply reply, net::SendWithRetries(request, always));
  json object = json::parse(reply.body, nullptr, false);
  // Only the API server's own 404 says that an object is missing.
  const bool is_missing = reply.code == 404 && object.is_object() && object["reason"] == "NotFound";
  if (is_missing && method == "GET") return json();
  if (reply.code < 300 && object.is_object()) return object;
  return absl::Status(reply.code == 401 || reply.code == 403 ? absl::StatusCode::kPermissionDenied
                                                             : absl::StatusCode::kUnavailable,
                      absl::StrFormat("%s %s/%s: %s", method, name.resource, name.name,
                                      KubernetesError(reply).message()));
}

}  // namespace

absl::StatusOr<json> ReadObject(const ObjectName& name) {
  return AskKubernetes("GET", name, nullptr);
}

absl::Status WriteObject(const ObjectName& name, const json& found, json wanted) {
  if (wanted == found) return absl::OkStatus();
  wanted["metadata"]["name"] = name.name;
  RETURN_IF_ERROR(AskKubernetes(found.is_null() ? "POST" : "PUT", name, wanted).status());
  PHAROS_LOG(kInfo, "chart", "%s %s/%s", found.is_null() ? "Created" : "Updated", name.resource,
             name.name);
  return absl::OkStatus();
}

void MarkAsKept(json& object) {
  json& annotations = object["metadata"]["annotations"];
  annotations["helm.sh/resource-policy"] = "keep";
  annotations["argocd.argoproj.io/sync-options"] = "Prune=false,Delete=false";
  annotations["argocd.argoproj.io/compare-options"] = "IgnoreExtraneous";
  annotations["kustomize.toolkit.fluxcd.io/prune"] = "disabled";
  // `kubectl apply --prune` deletes only objects that have this. It also holds a copy of the data.
  annotations.erase("kubectl.kubernetes.io/last-applied-configuration");
}

}  // namespace pharos::agent::chart
