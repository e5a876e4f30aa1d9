// /v1/internal/acl/authorize: what the request's token may do, for programs that offer no more than
// that.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "agent/api/agent_api.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "http/server/errors.h"

namespace pharos::agent {
namespace {

constexpr size_t kRightsAskedMax = 64;

struct RightAsked {
  std::string resource, segment, access;
  bool allowed = false;
};

absl::StatusOr<RightAsked> ReadRightAsked(const nlohmann::json& value, const http::Access& access) {
  RightAsked question;
  RETURN_IF_ERROR(ObjectReader(value, "ACLAuthorizationRequest")
                      .String("Resource", question.resource)
                      .String("Segment", question.segment)
                      .String("Access", question.access)
                      .Finish());
  const auto resource = acl::ParseResource(question.resource);
  const auto level = acl::ParseLevel(question.access);
  if (!resource || !level || *level == acl::Level::kDeny) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Bad request: Resource is \"%s\" and Access is \"%s\"; expected an ACL "
                        "resource type and read, list or write",
                        question.resource.substr(0, 64), question.access.substr(0, 64)));
  }
  question.allowed = access.May(*resource, *level, question.segment);
  return question;
}

absl::StatusOr<std::vector<RightAsked>> ReadRightsAsked(const http::Exchange& exchange) {
  ASSIGN_OR_RETURN(const nlohmann::json body, ParseJsonBody(exchange.request().body));
  if (!body.is_array() || body.size() > kRightsAskedMax) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "Bad request: expected a list of at most %d authorization requests", kRightsAskedMax));
  }
  std::vector<RightAsked> questions;
  for (const nlohmann::json& each : body) {
    ASSIGN_OR_RETURN(RightAsked question, ReadRightAsked(each, *exchange.access()));
    questions.push_back(std::move(question));
  }
  return questions;
}

}  // namespace

void AddAuthorizeRoute(http::Api& api) {
  api.router().Add(http::Method::kPost, "/v1/internal/acl/authorize", http::Right::Known(),
                   [&api](const std::shared_ptr<http::Exchange>& exchange, const std::string&) {
                     const absl::StatusOr<std::vector<RightAsked>> questions =
                         ReadRightsAsked(*exchange);
                     if (!questions.ok())
                       return exchange->Respond(http::ErrorResponse(questions.status()));
                     JsonWriter json = api.MakeJson(exchange->request());
                     json.BeginArray();
                     for (const RightAsked& question : *questions) {
                       json.BeginObject();
                       json.Field("Resource", question.resource);
                       json.Field("Access", question.access);
                       if (!question.segment.empty()) json.Field("Segment", question.segment);
                       json.BoolField("Allow", question.allowed);
                       json.EndObject();
                     }
                     json.EndArray();
                     exchange->Respond(http::JsonResponse(json.Take()));
                   });
}

}  // namespace pharos::agent
