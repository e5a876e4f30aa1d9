// /v1/dns/cache: what is kept of upstreams' answers.

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_format.h"
#include "agent/api/agent_api.h"
#include "agent/listen/dns_cache.h"
#include "http/server/errors.h"

namespace pharos::agent {
namespace {

using Shared = std::shared_ptr<http::Exchange>;

void AnswerFlush(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  std::optional<dns::Name> domain;
  if (const auto text = exchange->request().Parameter("name")) {
    domain = dns::Name::FromText(*text);
    // A flush covers all names below the given one, which is what a wildcard asks for.
    if (domain && (*text == "*" || text->starts_with("*."))) domain = domain->Parent();
    if (!domain) {
      return exchange->Respond(http::ErrorResponse(absl::InvalidArgumentError(absl::StrFormat(
          "name is \"%s\"; expected a domain name such as \"www.example.com\"", *text))));
    }
  }
  JsonWriter json = api.MakeJson(exchange->request());
  json.BeginObject();
  json.UintField("Flushed", agent.dns_cache.Flush(domain));
  json.EndObject();
  exchange->Respond(http::JsonResponse(json.Take()));
}

}  // namespace

void AddDnsRoutes(http::Api& api, const AgentApi& agent) {
  api.router().Add(http::Method::kGet, "/v1/dns/cache", http::kReadAgent,
                   [&api, &agent](const Shared& exchange, const std::string&) {
                     exchange->Respond(http::JsonResponse(
                         agent.dns_cache.Stats(api.MakeJson(exchange->request()))));
                   });
  api.router().Add(http::Method::kDelete, "/v1/dns/cache", http::kWriteAgent,
                   [&api, &agent](const Shared& exchange, const std::string&) {
                     AnswerFlush(api, agent, exchange);
                   });
}

}  // namespace pharos::agent
