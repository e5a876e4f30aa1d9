// The CA that signs the certificates of auto_encrypt, for programs that verify a client agent's
// HTTPS or gRPC port.

#include <string>
#include <vector>

#include "agent/api/agent_api.h"
#include "http/server/errors.h"
#include "net/tls/certificate_info.h"

namespace pharos::agent {
namespace {

void WriteRoots(const CertificateInfo& root, JsonWriter& json) {
  const auto text = [](absl::Time time) {
    return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", time, absl::UTCTimeZone());
  };
  json.BeginObject();
  json.Field("ActiveRootID", root.fingerprint);
  json.Field("TrustDomain", "");
  json.Key("Roots");
  json.BeginArray();
  json.BeginObject();
  json.Field("ID", root.fingerprint);
  json.Field("Name", root.common_name);
  json.Field("NotBefore", text(root.validity.begin));
  json.Field("NotAfter", text(root.validity.end));
  json.Field("RootCert", root.pem);
  json.Key("IntermediateCerts");
  json.Null();
  json.BoolField("Active", true);
  json.UintField("CreateIndex", 1);
  json.UintField("ModifyIndex", 1);
  json.EndObject();
  json.EndArray();
  json.EndObject();
}

}  // namespace

void AddAuthorityRoutes(http::Api& api, const AgentApi& agent) {
  const std::vector<CertificateInfo> chain =
      ReadCertificates(agent.config.cluster.auto_encrypt.root_cert);
  if (chain.empty()) return;  // AnswerWithoutRoute says what is missing.
  // The last one is the root, if root_cert has an intermediate and the CAs above it.
  const http::Reading reading = {
      .topics = {registry::Topic::Entries()},
      .index = [](const registry::Snapshot&) { return uint64_t{1}; },
      .write =
          [root = chain.back()](const registry::Snapshot&, JsonWriter& json) {
            WriteRoots(root, json);
            return absl::OkStatus();
          }};
  for (const char* path : {"/v1/connect/ca/roots", "/v1/agent/connect/ca/roots"}) {
    api.router().Add(
        http::Method::kGet, path, http::Right::Any(),
        [&api, reading, pem = chain.back().pem](const auto& exchange, const std::string&) {
          const http::Request& request = exchange->request();
          if (request.Parameter("pem") == "true") {
            http::Response response = http::TextResponse(200, pem);
            response.content_type = "application/pem-certificate-chain";
            return exchange->Respond(std::move(response));
          }
          absl::StatusOr<http::ReadOptions> options =
              http::ParseReadOptions(request, api.context().defaults);
          if (!options.ok()) return exchange->Respond(http::ErrorResponse(options.status()));
          options->access = exchange->access();
          if (options->index != 1) options->index = 0;
          api.watchers().Answer(exchange, *options, reading);
        });
  }
}

}  // namespace pharos::agent
