// /v1/acl: auth methods, binding rules, login and logout. Only servers run these.

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "acl/login/binding_rules.h"
#include "acl/login/verifiers.h"
#include "acl/names.h"
#include "agent/api/acl_router.h"
#include "agent/api/login_body.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "http/api/forward.h"
#include "http/server/errors.h"

namespace pharos::agent {
namespace {

using acl::StoredMethodName;

absl::Status WriteMethodByName(const acl::State& state, const http::Exchange& exchange,
                               const std::string& name, JsonWriter& json) {
  const acl::AuthMethodRecord* const method = state.FindAuthMethod(StoredMethodName(state, name));
  if (method == nullptr) return absl::NotFoundError("Requested auth method does not exist");
  const bool sees_secrets = exchange.access()->May(acl::Resource::kAcl, acl::Level::kWrite);
  WriteAuthMethod(*method, Detail::kAll, sees_secrets ? Secret::kShown : Secret::kHidden, json);
  return absl::OkStatus();
}

absl::Status WriteMethods(const acl::State& state, const http::Exchange&, const std::string&,
                          JsonWriter& json) {
  json.BeginArray();
  for (const acl::AuthMethodRecord* method : state.AuthMethods()) {
    WriteAuthMethod(*method, Detail::kListed, Secret::kHidden, json);
  }
  json.EndArray();
  return absl::OkStatus();
}

absl::Status WriteRuleById(const acl::State& state, const http::Exchange&, const std::string& id,
                           JsonWriter& json) {
  const acl::BindingRuleRecord* const rule = state.FindBindingRule(absl::AsciiStrToLower(id));
  if (rule == nullptr) return absl::NotFoundError("Requested binding rule does not exist");
  WriteBindingRule(*rule, json);
  return absl::OkStatus();
}

absl::Status WriteRules(const acl::State& state, const http::Exchange& exchange, const std::string&,
                        JsonWriter& json) {
  const std::string method =
      StoredMethodName(state, std::string(exchange.request().Parameter("authmethod").value_or("")));
  json.BeginArray();
  for (const acl::BindingRuleRecord* rule : state.BindingRules()) {
    if (method.empty() || rule->definition.auth_method() == method) WriteBindingRule(*rule, json);
  }
  json.EndArray();
  return absl::OkStatus();
}

// The handlers that change something. Each runs on its HTTP thread, on state as new as the
// leader's.
class LoginHandlers {
 public:
  using Shared = AclRouter::Shared;
  using Guard = Published<registry::Snapshot>::ReadGuard;

  // All three outlive the routes and what they post to the Api's mailbox.
  LoginHandlers(http::Api& api, const AgentApi& agent, AclRouter& routes)
      : api_(api), agent_(agent), routes_(routes) {}

  // `name` is empty for a new one.
  absl::Status SetMethod(const Shared& exchange, const std::string& name) const {
    ASSIGN_OR_RETURN(acl::v1::AuthMethod method, ParseAuthMethodBody(exchange->request().body));
    if (!name.empty()) {
      if (!method.name().empty() && !absl::EqualsIgnoreCase(method.name(), name)) {
        return absl::InvalidArgumentError(
            "Bad request: Auth method Name in URL and payload do not match");
      }
      const Guard snapshot(api_.context().catalog.published());
      const acl::AuthMethodRecord* const before =
          snapshot->acl().FindAuthMethod(StoredMethodName(snapshot->acl(), name));
      if (before == nullptr) return absl::NotFoundError("Requested auth method does not exist");
      method.set_name(before->definition.name());
      if (method.type().empty()) method.set_type(before->definition.type());
    }
    if (method.token_locality() == "global" && agent_.access.is_secondary()) {
      return absl::InvalidArgumentError(
          "Invalid Auth Method: TokenLocality 'global' can only be used in the primary datacenter");
    }
    agent_.verifiers.Check(
        method, [*this, mailbox = api_.mailbox(), exchange, method](const absl::Status& valid) {
          LoopMailbox::Post(mailbox, [*this, exchange, method, valid] {
            if (!valid.ok()) {
              return exchange->Respond(
                  http::TextResponse(400, "Invalid Auth Method: " + std::string(valid.message())));
            }
            acl::v1::Change change;
            *change.mutable_set_auth_method() = method;
            routes_.Propose(exchange, std::move(change), method.name(), WriteMethodByName);
          });
        });
    return absl::OkStatus();
  }

  absl::Status DeleteMethod(const Shared& exchange, const std::string& name) const {
    if (name.empty()) return absl::InvalidArgumentError("Missing auth method name");
    acl::v1::Change change;
    {
      const Guard snapshot(api_.context().catalog.published());
      change.mutable_delete_auth_method()->set_id(StoredMethodName(snapshot->acl(), name));
    }
    routes_.Propose(exchange, std::move(change), "", WriteTrue);
    return absl::OkStatus();
  }

  // `path_id` is empty for a new one.
  absl::Status SetRule(const Shared& exchange, const std::string& path_id) const {
    ASSIGN_OR_RETURN(acl::v1::BindingRule rule, ParseBindingRuleBody(exchange->request().body));
    if (path_id.empty() && !rule.id().empty()) {
      return absl::InvalidArgumentError(
          "Bad request: Cannot specify the ID when creating a new binding rule");
    }
    RETURN_IF_ERROR(
        TakePathId("BindingRule", path_id.empty() ? NewUuid() : path_id, *rule.mutable_id()));
    {
      const Guard snapshot(api_.context().catalog.published());
      const acl::BindingRuleRecord* const before = snapshot->acl().FindBindingRule(rule.id());
      if (before != nullptr && rule.auth_method().empty())
        rule.set_auth_method(before->definition.auth_method());
      rule.set_auth_method(StoredMethodName(snapshot->acl(), rule.auth_method()));
      const acl::AuthMethodRecord* const method =
          snapshot->acl().FindAuthMethod(rule.auth_method());
      if (method == nullptr) {
        return absl::InvalidArgumentError(
            absl::StrFormat("cannot find auth method with name \"%s\"", rule.auth_method()));
      }
      ASSIGN_OR_RETURN(const acl::AuthConfig config, acl::ParseAuthConfig(method->definition));
      RETURN_IF_ERROR(acl::CheckBindingRule(rule, acl::ExampleIdentity(config)));
    }
    acl::v1::Change change;
    change.mutable_set_binding_rule()->set_create(path_id.empty());
    *change.mutable_set_binding_rule()->mutable_rule() = rule;
    routes_.Propose(exchange, std::move(change), rule.id(), WriteRuleById);
    return absl::OkStatus();
  }

  absl::Status DeleteRule(const Shared& exchange, const std::string& id) const {
    acl::v1::Change change;
    change.mutable_delete_binding_rule()->set_id(absl::AsciiStrToLower(id));
    ProposeDeletion(routes_, exchange, id, std::move(change));
    return absl::OkStatus();
  }

  absl::Status Login(const Shared& exchange, const std::string&) const {
    ASSIGN_OR_RETURN(LoginRequest login, ParseLoginBody(exchange->request().body));
    const Guard snapshot(api_.context().catalog.published());
    login.auth_method = StoredMethodName(snapshot->acl(), login.auth_method);
    absl::StripAsciiWhitespace(&login.bearer_token);  // Such as the line break that ends a file.
    const acl::AuthMethodRecord* const method = snapshot->acl().FindAuthMethod(login.auth_method);
    if (method == nullptr) {
      ++agent_.verifiers.counters().refused;
      return absl::PermissionDeniedError(
          "ACL not found: there is no such auth method in this datacenter");
    }
    agent_.verifiers.Verify(
        snapshot->acl(), method->definition, login.bearer_token,
        [*this, mailbox = api_.mailbox(), exchange, login,
         index = method->modify_index](const absl::StatusOr<acl::LoginIdentity>& identity) {
          LoopMailbox::Post(mailbox, [*this, exchange, login, index, identity] {
            const absl::Status made = MakeToken(exchange, login, index, identity);
            if (!made.ok()) Refuse(exchange, login, made);
          });
        });
    return absl::OkStatus();
  }

  absl::Status Logout(const Shared& exchange, const std::string&) const {
    const http::Request& request = exchange->request();
    // Not the default token, which an agent lends to requests that have none.
    const std::string secret = request.Header(http::kLentHeader) ? "" : http::TokenOf(request);
    acl::v1::Change change;
    {
      const Guard snapshot(api_.context().catalog.published());
      const acl::TokenRecord* const token =
          snapshot->acl().FindTokenByDigest(acl::DigestOf(secret));
      if (token == nullptr) return absl::PermissionDeniedError("ACL not found");
      if (token->definition.auth_method().empty()) {
        return absl::PermissionDeniedError(
            "Permission denied: the token does not come from a login");
      }
      change.mutable_delete_token()->set_id(token->definition.accessor_id());
    }
    routes_.ProposeUnchecked(exchange, std::move(change), "", WriteTrue);
    return absl::OkStatus();
  }

 private:
  // `verified_index` is the version of the auth method that verified the bearer token.
  absl::Status MakeToken(const Shared& exchange, const LoginRequest& login, uint64_t verified_index,
                         const absl::StatusOr<acl::LoginIdentity>& identity) const {
    if (absl::IsInvalidArgument(identity.status())) {
      return absl::PermissionDeniedError("Permission denied: the bearer token is refused: " +
                                         std::string(identity.status().message()));
    }
    RETURN_IF_ERROR(identity.status());
    if (exchange->gone()) return absl::OkStatus();  // Nobody would ever log it out.
    acl::v1::Change change;
    change.mutable_set_token()->set_create(true);
    change.mutable_set_token()->set_login(true);
    acl::v1::Token& token = *change.mutable_set_token()->mutable_token();
    token.set_accessor_id(NewUuid());
    token.set_secret(NewUuid());
    token.set_description(login.description);
    token.set_auth_method(login.auth_method);
    token.set_created_unix_ms(absl::ToUnixMillis(api_.context().clock.Now()));
    {
      const Guard snapshot(api_.context().catalog.published());
      const acl::AuthMethodRecord* const method = snapshot->acl().FindAuthMethod(login.auth_method);
      if (method == nullptr || method->modify_index != verified_index) {
        return absl::UnavailableError("the auth method changed during the login; try again");
      }
      ASSIGN_OR_RETURN(*token.mutable_grants(),
                       acl::Bind(snapshot->acl(), login.auth_method, *identity,
                                 api_.context().defaults.datacenter));
      token.set_local(method->definition.token_locality() != "global");
      const int64_t ttl_ms = method->definition.max_token_ttl_ms();
      if (ttl_ms != 0) token.set_expires_unix_ms(token.created_unix_ms() + ttl_ms);
    }
    std::string id = token.accessor_id();
    routes_.ProposeUnchecked(exchange, std::move(change), std::move(id),
                             [&counters = agent_.verifiers.counters()](
                                 const acl::State& state, const http::Exchange&,
                                 const std::string& accessor_id, JsonWriter& json) {
                               const acl::TokenRecord* const made = state.FindToken(accessor_id);
                               if (made == nullptr)
                                 return absl::PermissionDeniedError("ACL not found");
                               ++counters.succeeded;
                               WriteToken(state, *made, Secret::kShown, json);
                               return absl::OkStatus();
                             });
    return absl::OkStatus();
  }

  void Refuse(const Shared& exchange, const LoginRequest& login, const absl::Status& why) const {
    acl::LoginCounters& counters = agent_.verifiers.counters();
    ++(absl::IsPermissionDenied(why) ? counters.refused : counters.failed);
    PHAROS_LOG(kInfo, "agent.server", "A login with auth method \"%s\" failed: %s",
               login.auth_method, std::string(why.message()));
    exchange->Respond(http::ErrorResponse(why));
  }

  http::Api& api_;
  const AgentApi& agent_;
  AclRouter& routes_;
};

}  // namespace

void AddLoginRoutes(http::Api& api, const AgentApi& agent,
                    const std::shared_ptr<AclRouter>& routes) {
  using http::Method;
  routes->Read("/v1/acl/auth-methods", http::kReadAcl, WriteMethods);
  routes->Read("/v1/acl/auth-method/", http::kReadAcl, WriteMethodByName);
  routes->Read("/v1/acl/binding-rules", http::kReadAcl, WriteRules);
  routes->Read("/v1/acl/binding-rule/", http::kReadAcl, WriteRuleById);
  const auto add = [&](Method method, const char* path, http::Right right, auto handle) {
    routes->Change(method, path, right,
                   [&api, &agent, routes, handle](const AclRouter::Shared& exchange,
                                                  const std::string& argument) {
                     api.WhenReadable(exchange, http::ReadOptions(), {},
                                      [&api, &agent, routes, handle, exchange, argument] {
                                        const absl::Status begun =
                                            (LoginHandlers(api, agent, *routes).*handle)(exchange,
                                                                                         argument);
                                        if (!begun.ok())
                                          exchange->Respond(http::ErrorResponse(begun));
                                      });
                   });
  };
  add(Method::kPut, "/v1/acl/auth-method", http::kWriteAcl, &LoginHandlers::SetMethod);
  add(Method::kPut, "/v1/acl/auth-method/", http::kWriteAcl, &LoginHandlers::SetMethod);
  add(Method::kDelete, "/v1/acl/auth-method/", http::kWriteAcl, &LoginHandlers::DeleteMethod);
  add(Method::kPut, "/v1/acl/binding-rule", http::kWriteAcl, &LoginHandlers::SetRule);
  add(Method::kPut, "/v1/acl/binding-rule/", http::kWriteAcl, &LoginHandlers::SetRule);
  add(Method::kDelete, "/v1/acl/binding-rule/", http::kWriteAcl, &LoginHandlers::DeleteRule);
  add(Method::kPost, "/v1/acl/login", http::Right::None(), &LoginHandlers::Login);
  add(Method::kPost, "/v1/acl/logout", http::Right::None(), &LoginHandlers::Logout);
}

}  // namespace pharos::agent
