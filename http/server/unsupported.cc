#include "http/server/unsupported.h"

#include <string_view>

#include "absl/strings/str_format.h"

namespace pharos::http {

Response AnswerWithoutRoute(const Request& request) {
  if (request.path.ends_with("/connect/ca/roots")) {
    return TextResponse(501,
                        "Pharos does not support the service mesh, and this server has no CA for "
                        "auto_encrypt (connect.ca_config)");
  }
  // Consul without a license answers 404 too, and clients such as Nomad probe for that.
  constexpr int kEnterprise = 404, kNotImplemented = 501;
  constexpr struct {
    std::string_view prefix;
    int status;
    std::string_view feature;
  } kFeatures[] = {
      {"/v1/connect/", kNotImplemented, "the service mesh"},
      {"/v1/agent/connect/", kNotImplemented, "the service mesh"},
      {"/v1/discovery-chain/", kNotImplemented, "the service mesh"},
      {"/v1/peering", kNotImplemented, "cluster peering"},
      {"/v1/exported-services", kNotImplemented, "cluster peering"},
      {"/v1/namespace", kEnterprise, "namespaces"},
      {"/v1/partition", kEnterprise, "admin partitions"},
      {"/v1/operator/area", kEnterprise, "network areas"},
      {"/v1/operator/segment", kEnterprise, "network segments"},
      {"/v1/operator/license", kEnterprise, "licenses"},
      {"/v1/acl/oidc/", kEnterprise, "OIDC logins"},
  };
  for (const auto& [prefix, status, feature] : kFeatures) {
    if (!request.path.starts_with(prefix)) continue;
    return TextResponse(status, absl::StrFormat("Pharos does not support %s", feature));
  }
  return EmptyResponse(404);
}

}  // namespace pharos::http
