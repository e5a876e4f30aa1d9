// /v1/agent/token: the tokens that the agent has for what it does itself.

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/str_format.h"
#include "agent/api/agent_api.h"
#include "agent/tokens/own_tokens.h"
#include "base/json/json_body.h"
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
  const auto respond = [&agent, mailbox = api.mailbox(), exchange](const absl::Status& kept) {
    const http::Response response =
        kept.ok() ? http::EmptyResponse(200)
                  : http::TextResponse(
                        500, absl::StrFormat(
                                 "The token is active but not stored, so a restart would lose it. "
                                 "The agent keeps trying to write to data_dir: %s",
                                 kept.message()));
    agent.take_tokens([mailbox, exchange, response] {
      LoopMailbox::Post(mailbox, [exchange, response] { exchange->Respond(response); });
    });
  };
  KeepOwnToken(agent.config, *which, secret,
               [mailbox = api.mailbox(), respond](const absl::Status& kept) {
                 LoopMailbox::Post(mailbox, [respond, kept] { respond(kept); });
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
