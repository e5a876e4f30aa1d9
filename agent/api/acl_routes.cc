// /v1/acl: tokens, policies and roles, as servers have them.

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "acl/bootstrap_token.h"
#include "acl/names.h"
#include "acl/replication.h"
#include "agent/api/acl_body.h"
#include "agent/api/acl_router.h"
#include "agent/api/acl_templates.h"
#include "agent/api/agent_api.h"
#include "agent/tokens/acl_source.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/storage/store_later.h"
#include "base/times.h"
#include "cluster/compat/old_agents.h"
#include "cluster/follow/catalog_service.h"
#include "http/api/forward.h"
#include "http/server/errors.h"
#include "http/server/unsupported.h"

namespace pharos::agent {
namespace {

using http::Exchange;
using http::JsonResponse;
using http::Method;
using http::Response;
using http::Right;
using Routes = AclRouter;
using Shared = std::shared_ptr<Exchange>;

constexpr size_t kResetOctetsMax = 64;
constexpr std::string_view kClone = "/clone";

absl::Status NotFound() { return absl::PermissionDeniedError("ACL not found"); }

Secret SecretFor(const http::Access& access) {
  return access.May(acl::Resource::kAcl, acl::Level::kWrite) ? Secret::kShown : Secret::kHidden;
}

// Policies -------------------------------------------------------------------------------------

absl::Status WriteOnePolicy(const acl::State& state, const acl::PolicyRecord* policy,
                            JsonWriter& json) {
  if (policy == nullptr) return NotFound();
  WritePolicy(state, *policy, Detail::kAll, json);
  return absl::OkStatus();
}

absl::Status WritePolicyById(const acl::State& state, const Exchange&, const std::string& id,
                             JsonWriter& json) {
  RETURN_IF_ERROR(CheckId(id));
  return WriteOnePolicy(state, state.FindPolicy(absl::AsciiStrToLower(id)), json);
}

void SetPolicy(http::Api& api, Routes& routes, const Shared& exchange,
               const std::optional<std::string>& path_id) {
  using Catalog = Published<registry::Snapshot>;
  const Catalog::Pin snapshot{Catalog::ReadGuard(api.context().catalog.published())};
  const acl::PolicyRecord* const stored =
      path_id ? snapshot->acl().FindPolicy(absl::AsciiStrToLower(*path_id)) : nullptr;
  absl::StatusOr<acl::v1::Policy> policy =
      ParsePolicyBody(exchange->request().body, stored == nullptr ? nullptr : &stored->definition);
  absl::Status taken = policy.status();
  if (taken.ok() && path_id) taken = TakePathId("Policy", *path_id, *policy->mutable_id());
  if (taken.ok() && !path_id && !policy->id().empty()) {
    taken =
        absl::InvalidArgumentError("Bad request: Cannot specify the ID when creating a new policy");
  }
  if (!taken.ok()) return exchange->Respond(http::ErrorResponse(taken));
  if (!path_id) policy->set_id(NewUuid());
  const std::string id = policy->id();
  acl::v1::Change change;
  change.mutable_set_policy()->set_create(!path_id);
  *change.mutable_set_policy()->mutable_policy() = *std::move(policy);
  routes.Propose(exchange, std::move(change), id, WritePolicyById);
}

void AddPolicyRoutes(http::Api& api, const std::shared_ptr<Routes>& routes) {
  routes->Read("/v1/acl/policies", http::kReadAcl,
               [](const acl::State& state, const Exchange&, const std::string&, JsonWriter& json) {
                 json.BeginArray();
                 for (const acl::PolicyRecord* policy : state.Policies()) {
                   WritePolicy(state, *policy, Detail::kListed, json);
                 }
                 json.EndArray();
                 return absl::OkStatus();
               });
  routes->Read("/v1/acl/policy/", http::kReadAcl, WritePolicyById);
  routes->Read(
      "/v1/acl/policy/name/", http::kReadAcl,
      [](const acl::State& state, const Exchange&, const std::string& name, JsonWriter& json) {
        // Consul's Go client escapes a slash in the name twice.
        const std::string plain = http::PercentDecode(name, false).value_or(name);
        return WriteOnePolicy(state, acl::FindPolicyInAnyCase(state, plain), json);
      });
  routes->Change(Method::kPut, "/v1/acl/policy", http::kWriteAcl,
                 [&api, routes](const Shared& exchange, const std::string&) {
                   SetPolicy(api, *routes, exchange, std::nullopt);
                 });
  routes->Change(Method::kPut, "/v1/acl/policy/", http::kWriteAcl,
                 [&api, routes](const Shared& exchange, const std::string& id) {
                   SetPolicy(api, *routes, exchange, id);
                 });
  routes->Change(Method::kDelete, "/v1/acl/policy/", http::kWriteAcl,
                 [routes](const Shared& exchange, const std::string& id) {
                   acl::v1::Change change;
                   change.mutable_delete_policy()->set_id(absl::AsciiStrToLower(id));
                   ProposeDeletion(*routes, exchange, id, std::move(change));
                 });
}

// Roles ----------------------------------------------------------------------------------------

absl::Status WriteOneRole(const acl::State& state, const acl::RoleRecord* role, JsonWriter& json) {
  if (role == nullptr) return absl::NotFoundError("");
  WriteRole(state, *role, json);
  return absl::OkStatus();
}

absl::Status WriteRoleById(const acl::State& state, const Exchange&, const std::string& id,
                           JsonWriter& json) {
  RETURN_IF_ERROR(CheckId(id));
  return WriteOneRole(state, state.FindRole(absl::AsciiStrToLower(id)), json);
}

void SetRole(Routes& routes, const Shared& exchange, const std::optional<std::string>& path_id) {
  absl::StatusOr<acl::v1::Role> role = ParseRoleBody(exchange->request().body);
  absl::Status taken = role.status();
  if (taken.ok() && path_id) taken = TakePathId("Role", *path_id, *role->mutable_id());
  if (taken.ok() && !path_id && !role->id().empty()) {
    taken =
        absl::InvalidArgumentError("Bad request: Cannot specify the ID when creating a new role");
  }
  if (!taken.ok()) return exchange->Respond(http::ErrorResponse(taken));
  if (!path_id) role->set_id(NewUuid());
  const std::string id = role->id();
  acl::v1::Change change;
  change.mutable_set_role()->set_create(!path_id);
  *change.mutable_set_role()->mutable_role() = *std::move(role);
  routes.Propose(exchange, std::move(change), id, WriteRoleById);
}

void AddRoleRoutes(const std::shared_ptr<Routes>& routes) {
  routes->Read(
      "/v1/acl/roles", http::kReadAcl,
      [](const acl::State& state, const Exchange& exchange, const std::string&, JsonWriter& json) {
        const std::string policy(exchange.request().Parameter("policy").value_or(""));
        json.BeginArray();
        for (const acl::RoleRecord* role : state.Roles()) {
          const auto& links = role->definition.grants().policies();
          const bool fits =
              policy.empty() || std::find(links.begin(), links.end(), policy) != links.end();
          if (fits) WriteRole(state, *role, json);
        }
        json.EndArray();
        return absl::OkStatus();
      });
  routes->Read("/v1/acl/role/", http::kReadAcl, WriteRoleById);
  routes->Read(
      "/v1/acl/role/name/", http::kReadAcl,
      [](const acl::State& state, const Exchange&, const std::string& name, JsonWriter& json) {
        return WriteOneRole(state, acl::FindRoleInAnyCase(state, name), json);
      });
  routes->Change(Method::kPut, "/v1/acl/role", http::kWriteAcl,
                 [routes](const Shared& exchange, const std::string&) {
                   SetRole(*routes, exchange, std::nullopt);
                 });
  routes->Change(
      Method::kPut, "/v1/acl/role/", http::kWriteAcl,
      [routes](const Shared& exchange, const std::string& id) { SetRole(*routes, exchange, id); });
  routes->Change(Method::kDelete, "/v1/acl/role/", http::kWriteAcl,
                 [routes](const Shared& exchange, const std::string& id) {
                   acl::v1::Change change;
                   change.mutable_delete_role()->set_id(absl::AsciiStrToLower(id));
                   ProposeDeletion(*routes, exchange, id, std::move(change));
                 });
}

// Tokens ---------------------------------------------------------------------------------------

bool IsExpired(const acl::TokenRecord& token, absl::Time now) {
  const int64_t expires = token.definition.expires_unix_ms();
  return expires != 0 && absl::FromUnixMillis(expires) <= now;
}

absl::Status WriteTokenById(const acl::State& state, const Exchange& exchange,
                            const std::string& id, JsonWriter& json) {
  RETURN_IF_ERROR(CheckId(id));
  const acl::TokenRecord* const token = state.FindToken(absl::AsciiStrToLower(id));
  if (token == nullptr || IsExpired(*token, WallTime::Now())) return NotFound();
  const auto write = exchange.request().HasParameter("expanded") ? WriteExpandedToken : WriteToken;
  write(state, *token, SecretFor(*exchange.access()), json);
  return absl::OkStatus();
}

// The token of the request. One that the agent lends to whoever has none is shown without its
// secret.
absl::Status WriteOwnToken(const acl::State& state, const Exchange& exchange, const std::string&,
                           JsonWriter& json) {
  const std::string& secret = exchange.access()->secret();
  const acl::TokenRecord* const token = state.FindTokenByDigest(
      acl::DigestOf(secret.empty() ? std::string(acl::kAnonymousSecret) : secret));
  if (token == nullptr) return NotFound();
  const bool brought =
      !http::TokenOf(exchange.request()).empty() && !exchange.request().Header(http::kLentHeader);
  WriteToken(state, *token, brought ? Secret::kShown : Secret::kHidden, json);
  return absl::OkStatus();
}

bool Has(const google::protobuf::RepeatedPtrField<std::string>& links, const std::string& wanted) {
  return wanted.empty() || std::find(links.begin(), links.end(), wanted) != links.end();
}

absl::Status WriteTokens(const acl::State& state, const Exchange& exchange, const std::string&,
                         JsonWriter& json) {
  const http::Request& request = exchange.request();
  const std::string policy(request.Parameter("policy").value_or(""));
  const std::string role(request.Parameter("role").value_or(""));
  const std::string service(request.Parameter("servicename").value_or(""));
  const Secret secret = SecretFor(*exchange.access());
  const std::string method =
      acl::StoredMethodName(state, std::string(request.Parameter("authmethod").value_or("")));
  json.BeginArray();
  for (const acl::TokenRecord* token : state.Tokens()) {
    const acl::v1::Grants& grants = token->definition.grants();
    const auto& services = grants.service_identities();
    const bool fits = (method.empty() || token->definition.auth_method() == method) &&
                      Has(grants.policies(), policy) && Has(grants.roles(), role) &&
                      (service.empty() ||
                       std::any_of(services.begin(), services.end(), [&service](const auto& each) {
                         return each.service() == service;
                       }));
    if (fits && !IsExpired(*token, WallTime::Now())) WriteToken(state, *token, secret, json);
  }
  json.EndArray();
  return absl::OkStatus();
}

void CreateToken(Routes& routes, const Shared& exchange, acl::v1::Token token) {
  if (token.accessor_id().empty()) token.set_accessor_id(NewUuid());
  if (token.secret().empty()) token.set_secret(NewUuid());
  token.set_created_unix_ms(absl::ToUnixMillis(WallTime::Now()));
  const std::string id = token.accessor_id();
  acl::v1::Change change;
  change.mutable_set_token()->set_create(true);
  *change.mutable_set_token()->mutable_token() = std::move(token);
  routes.Propose(exchange, std::move(change), id, WriteTokenById);
}

void CloneToken(http::Api& api, Routes& routes, const Shared& exchange, const std::string& id) {
  absl::StatusOr<acl::v1::Token> given = ParseTokenBody(exchange->request().body, WallTime::Now());
  if (!given.ok()) return exchange->Respond(http::ErrorResponse(given.status()));
  acl::v1::Token token;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(api.context().catalog.published());
    const acl::TokenRecord* const from = snapshot->acl().FindToken(absl::AsciiStrToLower(id));
    if (from == nullptr || IsExpired(*from, WallTime::Now()))
      return exchange->Respond(http::ErrorResponse(NotFound()));
    if (!from->definition.auth_method().empty()) {
      return exchange->Respond(
          http::TextResponse(400, "Cannot clone a token created from an auth method"));
    }
    *token.mutable_grants() = from->definition.grants();
    token.set_expires_utc_offset_s(from->definition.expires_utc_offset_s());
    token.set_expires_unix_ms(from->definition.expires_unix_ms());
    token.set_local(from->definition.local());
    token.set_description(from->definition.description());
  }
  if (!given->description().empty()) token.set_description(given->description());
  CreateToken(routes, exchange, std::move(token));
}

void UpdateToken(Routes& routes, const Shared& exchange, const std::string& path_id) {
  absl::StatusOr<acl::v1::Token> token = ParseTokenBody(exchange->request().body, WallTime::Now());
  absl::Status taken = token.status();
  if (taken.ok()) taken = TakePathId("Token Accessor", path_id, *token->mutable_accessor_id());
  if (!taken.ok()) return exchange->Respond(http::ErrorResponse(taken));
  const std::string id = token->accessor_id();
  acl::v1::Change change;
  *change.mutable_set_token()->mutable_token() = *std::move(token);
  routes.Propose(exchange, std::move(change), id, WriteTokenById);
}

void DeleteToken(http::Api& api, Routes& routes, const Shared& exchange, const std::string& id) {
  const std::string accessor_id = absl::AsciiStrToLower(id);
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(api.context().catalog.published());
    const acl::TokenRecord* const own =
        snapshot->acl().FindTokenByDigest(acl::DigestOf(exchange->access()->secret()));
    if (own != nullptr && own->definition.accessor_id() == accessor_id) {
      return exchange->Respond(http::TextResponse(
          400, "Deletion of the request's authorization token is not permitted"));
    }
  }
  acl::v1::Change change;
  change.mutable_delete_token()->set_id(accessor_id);
  ProposeDeletion(routes, exchange, id, std::move(change));
}

void AddTokenObjects(http::Api& api, const std::shared_ptr<Routes>& routes) {
  routes->Read("/v1/acl/tokens", http::kReadAcl, WriteTokens);
  routes->Read("/v1/acl/token/self", Right::Known(), WriteOwnToken);
  routes->Read("/v1/acl/token/", http::kReadAcl, WriteTokenById);
  routes->Change(Method::kPut, "/v1/acl/token", http::kWriteAcl,
                 [routes](const Shared& exchange, const std::string&) {
                   absl::StatusOr<acl::v1::Token> token =
                       ParseTokenBody(exchange->request().body, WallTime::Now());
                   if (!token.ok()) return exchange->Respond(http::ErrorResponse(token.status()));
                   CreateToken(*routes, exchange, *std::move(token));
                 });
  routes->Change(Method::kPut, "/v1/acl/token/", http::kWriteAcl,
                 [&api, routes](const Shared& exchange, const std::string& argument) {
                   if (!argument.ends_with(kClone)) return UpdateToken(*routes, exchange, argument);
                   CloneToken(api, *routes, exchange,
                              argument.substr(0, argument.size() - kClone.size()));
                 });
  routes->Change(Method::kDelete, "/v1/acl/token/", http::kWriteAcl,
                 [&api, routes](const Shared& exchange, const std::string& id) {
                   DeleteToken(api, *routes, exchange, id);
                 });
}

// Bootstrap ------------------------------------------------------------------------------------

// What an operator writes into the data directory, who has lost all tokens: the index that the
// refusal named. As in Consul, a valid file is removed whether or not the bootstrap succeeds, so
// that it cannot allow another one after a snapshot is restored.
absl::StatusOr<uint64_t> TakeResetIndex(const std::string& path, uint64_t wanted) {
  const absl::StatusOr<std::string> text = ReadTextFile(path, kResetOctetsMax);
  if (absl::IsNotFound(text.status())) return 0;
  if (!text.ok()) return absl::InternalError(text.status().message());
  uint64_t index = 0;
  if (!absl::SimpleAtoi(absl::StripAsciiWhitespace(*text), &index) || index != wanted) {
    return absl::InternalError(absl::StrFormat(
        "Invalid bootstrap reset index (specified %d, reset index: %d)", index, wanted));
  }
  RemoveFile(path).IgnoreError();  // A read-only disk must not lock the operator out.
  return index;
}

void BootstrapWith(Routes& routes, const Shared& exchange, acl::v1::Token token, uint64_t reset) {
  token.set_accessor_id(NewUuid());
  if (token.secret().empty()) token.set_secret(NewUuid());
  token.set_description(acl::kBootstrapTokenDescription);
  token.set_created_unix_ms(absl::ToUnixMillis(WallTime::Now()));
  const std::string id = token.accessor_id();
  acl::v1::Change change;
  change.mutable_bootstrap()->set_reset_index(reset);
  *change.mutable_bootstrap()->mutable_token() = std::move(token);
  routes.Propose(exchange, std::move(change), id,
                 [](const acl::State& state, const Exchange&, const std::string& accessor_id,
                    JsonWriter& json) {
                   const acl::TokenRecord* const made = state.FindToken(accessor_id);
                   if (made == nullptr) return NotFound();
                   WriteFirstToken(state, *made, json);
                   return absl::OkStatus();
                 });
}

void Bootstrap(http::Api& api, const AgentApi& agent, Routes& routes, const Shared& exchange) {
  const absl::StatusOr<acl::v1::Token> token = ParseBootstrapBody(exchange->request().body);
  if (!token.ok()) return exchange->Respond(http::ErrorResponse(token.status()));
  uint64_t wanted = 0;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(api.context().catalog.published());
    wanted = snapshot->acl().bootstrap_index();
  }
  if (wanted == 0 || agent.config.data_dir.empty())
    return BootstrapWith(routes, exchange, *token, 0);
  const std::string path = agent.config.data_dir + "/acl-bootstrap-reset";
  const auto reset = std::make_shared<absl::StatusOr<uint64_t>>();
  const auto done = [&routes, mailbox = api.mailbox(), exchange, token = *token,
                     reset](const absl::Status& read) {
    LoopMailbox::Post(mailbox, [&routes, exchange, token, reset, read] {
      const absl::Status status = read.ok() ? reset->status() : absl::InternalError(read.message());
      if (!status.ok()) return exchange->Respond(http::ErrorResponse(status));
      BootstrapWith(routes, exchange, token, **reset);
    });
  };
  ReadLater(
      path, [path, wanted, reset] { *reset = TakeResetIndex(path, wanted); }, done);
}

std::string TimeOrNever(absl::Time time) {
  if (time == absl::InfinitePast()) return "0001-01-01T00:00:00Z";
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", time, absl::UTCTimeZone());
}

void WriteReplication(const AgentApi& agent, JsonWriter& json) {
  const AclReplication* const replication =
      agent.access.is_secondary() ? agent.acl_replication : nullptr;
  const AclReplication::Status status =
      replication == nullptr ? AclReplication::Status() : replication->status();
  json.BeginObject();
  json.BoolField("Enabled", replication != nullptr);
  json.BoolField("Running", status.running);
  json.Field("SourceDatacenter", replication == nullptr ? "" : agent.access.primary_datacenter());
  json.Field("ReplicationType", replication == nullptr ? "" : "tokens");
  // All is told at once, and has one index.
  json.UintField("ReplicatedIndex", status.index);
  json.UintField("ReplicatedRoleIndex", status.index);
  json.UintField("ReplicatedTokenIndex", status.index);
  json.Field("LastSuccess", TimeOrNever(status.last_success));
  json.Field("LastError", TimeOrNever(status.last_error));
  json.Field("LastErrorMessage", status.error);
  json.EndObject();
}

void SendCopy(http::Api& api, const Shared& exchange, const std::string& cluster_id) {
  // Read first, so that it is never sent with ACLs from before it.
  const int64_t confirmed_unix_ms = AclsConfirmedUnixMs(api.context().catalog);
  uint64_t index = 0;
  std::string copy;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(api.context().catalog.published());
    index = std::max<uint64_t>(snapshot->acl().replicated_index(), 1);
    if (exchange->request().Parameter("index") != absl::StrCat(index) ||
        exchange->request().Parameter(kAclCopyCluster).value_or(cluster_id) != cluster_id) {
      copy = acl::CopyOf(snapshot->acl()).SerializeAsString();
    }
  }
  Response response = http::EmptyResponse(200);
  response.content_type = "application/octet-stream";
  response.headers.emplace_back(kAclIndexHeader, absl::StrCat(index));
  response.headers.emplace_back(kAclClusterHeader, cluster_id);
  response.headers.emplace_back(kAclConfirmedHeader, absl::StrCat(confirmed_unix_ms));
  response.body = std::make_shared<const http::Body>(std::move(copy));
  exchange->Respond(std::move(response));
}

// For servers of other datacenters.
void AnswerCopy(http::Api& api, const Shared& exchange) {
  const http::Request& request = exchange->request();
  if (uint32_t reads = 0;
      absl::SimpleAtoi(std::string(request.Parameter(kAclCopyVersion).value_or("")), &reads)) {
    const absl::Status admitted =
        cluster::AdmitReader(request.Header(cluster::kCallerHostHeader).value_or(""), reads);
    if (!admitted.ok()) return exchange->Respond(http::ErrorResponse(admitted));
  }
  const auto send = [&api, exchange] {
    api.WithStatus([&api, exchange](const cluster::ConsensusStatus& status) {
      SendCopy(api, exchange, status.cluster_id);
    });
  };
  uint64_t held = 0;
  const bool is_behind =
      absl::SimpleAtoi(std::string(exchange->request().Parameter(kAclCopyHeld).value_or("")),
                       &held) &&
      Published<registry::Snapshot>::ReadGuard(api.context().catalog.published())
              ->acl()
              .replicated_index() < held;
  // A server that lags must not be taken for a datacenter that was rolled back.
  is_behind ? api.WhenReadable(exchange, {}, {}, send) : send();
}

void ConfirmReplication(http::Api& api, const Shared& exchange) {
  api.WhenReadable(exchange, {}, {}, [&api, exchange] {
    ConfirmAcls(api.context().catalog, api.context().clock.Now(),
                [mailbox = api.mailbox(), exchange](const absl::Status& status) {
                  LoopMailbox::Post(mailbox, [exchange, status] {
                    exchange->Respond(status.ok() ? JsonResponse("true")
                                                  : http::ProposalErrorResponse(status));
                  });
                });
  });
}

void AddTemplateRoutes(http::Api& api, Routes& routes) {
  routes.Read("/v1/acl/templated-policies", http::kReadAcl,
              [](const acl::State&, const Exchange&, const std::string&, JsonWriter& json) {
                WriteTemplates(json);
                return absl::OkStatus();
              });
  routes.Read("/v1/acl/templated-policy/name/", http::kReadAcl,
              [](const acl::State&, const Exchange&, const std::string& name, JsonWriter& json) {
                return WriteTemplate(name, json);
              });
  routes.Add(
      Method::kPost, "/v1/acl/templated-policy/preview/", http::kReadAcl,
      [&api](const Shared& exchange, const std::string& name) {
        JsonWriter json = api.MakeJson(exchange->request());
        const absl::Status written = WriteTemplatePreview(name, exchange->request().body, json);
        exchange->Respond(written.ok() ? JsonResponse(json.Take()) : http::ErrorResponse(written));
      });
}

}  // namespace

void AddAclRoutes(http::Api& api, const AgentApi& agent) {
  const auto routes = std::make_shared<Routes>(api, agent);
  routes->Change(Method::kPut, "/v1/acl/bootstrap", Right::None(),
                 [&api, &agent, routes](const Shared& exchange, const std::string&) {
                   Bootstrap(api, agent, *routes, exchange);
                 });
  routes->Read("/v1/acl/replication", Right::None(),
               [&agent](const acl::State&, const Exchange&, const std::string&, JsonWriter& json) {
                 WriteReplication(agent, json);
                 return absl::OkStatus();
               });
  routes->Add(Method::kGet, cluster::kAclCopyPath, http::kReadAcl,
              [&api](const Shared& exchange, const std::string&) { AnswerCopy(api, exchange); });
  if (api.context().forwarded) {
    routes->Add(Method::kGet, cluster::kAclRevocationsPath, Right::None(),
                [&api](const Shared& exchange, const std::string&) { AnswerCopy(api, exchange); });
  }
  routes->Change(
      Method::kPut, "/v1/acl/replication/confirm", http::kWriteAcl,
      [&api](const Shared& exchange, const std::string&) { ConfirmReplication(api, exchange); });
  AddLoginRoutes(api, agent, routes);
  AddPolicyRoutes(api, routes);
  AddRoleRoutes(routes);
  AddTemplateRoutes(api, *routes);
  AddTokenObjects(api, routes);
  for (const Method method : {Method::kGet, Method::kPut, Method::kPost, Method::kDelete}) {
    routes->Add(method, "/v1/acl/", Right::None(), [](const Shared& exchange, const std::string&) {
      exchange->Respond(http::AnswerWithoutRoute(exchange->request()));
    });
  }
}

}  // namespace pharos::agent
