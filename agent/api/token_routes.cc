// /v1/agent/token: the tokens that the agent has for what it does itself.

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/str_format.h"
#include "agent/api/agent_api.h"
#include "agent/tokens/own_tokens.h"
#include "base/json_body.h"
#include "http/server/errors.h"

namespace pharos::agent {
namespace {

using Shared = std::shared_ptr<http::Exchange>;

void SetToken(http::Api& api, const AgentApi& agent, const Shared& exchange,
              const std::string& kind) {
  if (!agent.access.enabled()) {
    return exchange->Respond(http::TextResponse(401, "ACL support disabled"));
  }
  const std::optional<acl::OwnToken> which = ParseOwnToken(kind);
  if (!which) {
    return exchange->Respond(
        http::TextResponse(404, absl::StrFormat("Token \"%s\" is unknown", kind)));
  }
  const absl::StatusOr<nlohmann::json> body = ParseJsonBody(exchange->request().body);
  if (!body.ok()) return exchange->Respond(http::ErrorResponse(body.status()));
  std::string secret;
  const absl::Status read = ObjectReader(*body, "").String("Token", secret).Finish();
  if (!read.ok()) return exchange->Respond(http::ErrorResponse(read));
  agent.access.SetOwnToken(*which, secret);
  const absl::Status kept = KeepOwnToken(agent.config, *which, secret);
  if (!kept.ok()) {
    return exchange->Respond(
        http::TextResponse(500, absl::StrFormat("The token is active but will be lost on restart "
                                                "because it cannot be saved in data_dir: %s",
                                                std::string(kept.message()))));
  }
  agent.take_tokens([mailbox = api.mailbox(), exchange] {
    LoopMailbox::Post(mailbox, [exchange] { exchange->Respond(http::EmptyResponse(200)); });
  });
}

}  // namespace

void AddTokenRoutes(http::Api& api, const AgentApi& agent) {
  api.router().Add(http::Method::kPut, "/v1/agent/token/", http::kWriteAgent,
                   [&api, &agent](const Shared& exchange, const std::string& kind) {
                     SetToken(api, agent, exchange, kind);
                   });
}

}  // namespace pharos::agent
