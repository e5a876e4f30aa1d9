#include "agent/api/login_body.h"

#include <map>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "http/server/access.h"

namespace pharos::agent {
namespace {

constexpr size_t kLoginMetaBytesMax = size_t{8} << 10;  // Every agent has the description.

absl::Status FinishLoginObject(ObjectReader& reader) {
  for (const char* unused : {"CreateIndex", "ModifyIndex", kCheckAndSet, "Namespace", "Partition"})
    reader.Ignore(unused);
  return reader.Finish();
}

std::string WithoutKubernetesToken(const std::string& config) {
  nlohmann::json value = nlohmann::json::parse(config, nullptr, false);
  for (const auto& [key, member] : value.items()) {
    std::string name = absl::AsciiStrToLower(key);
    std::erase(name, '_');
    if (name == "serviceaccountjwt") member = http::kHidden;
  }
  return value.dump();
}

}  // namespace

absl::StatusOr<acl::v1::AuthMethod> ParseAuthMethodBody(const std::string& body) {
  constexpr absl::Duration kTtlMin = absl::Minutes(1);
  ASSIGN_OR_RETURN(nlohmann::json value, ParseJsonBody(body));
  if (value.is_object() && value.value("MaxTokenTTL", nlohmann::json()) == nlohmann::json(""))
    value.erase("MaxTokenTTL");
  acl::v1::AuthMethod method;
  method.set_config("{}");
  absl::Duration ttl;
  ObjectReader reader(value, "ACLAuthMethod");
  reader.String("Name", *method.mutable_name())
      .String("Type", *method.mutable_type())
      .String("DisplayName", *method.mutable_display_name())
      .String("Description", *method.mutable_description())
      .Duration("MaxTokenTTL", ttl)
      .String("TokenLocality", *method.mutable_token_locality())
      .With("Config",
            [&method](const nlohmann::json& config) {
              method.set_config(config.dump());
              return absl::OkStatus();
            })
      .Each("NamespaceRules", [](const std::string&, const nlohmann::json&) {
        return absl::InvalidArgumentError(
            "NamespaceRules must be empty: Pharos does not support namespaces");
      });
  RETURN_IF_ERROR(FinishLoginObject(reader));
  if (ttl != absl::ZeroDuration() && ttl < kTtlMin) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Invalid Auth Method: MaxTokenTTL is %s; expected at least %s",
                        FormatGoDuration(ttl), FormatGoDuration(kTtlMin)));
  }
  method.set_max_token_ttl_ms(absl::ToInt64Milliseconds(ttl));
  const std::string& locality = method.token_locality();
  if (!locality.empty() && locality != "local" && locality != "global") {
    return absl::InvalidArgumentError(absl::StrFormat(
        "Invalid Auth Method: TokenLocality is \"%s\"; expected local or global", locality));
  }
  return method;
}

absl::StatusOr<acl::v1::BindingRule> ParseBindingRuleBody(const std::string& body) {
  ASSIGN_OR_RETURN(const nlohmann::json value, ParseJsonBody(body));
  acl::v1::BindingRule rule;
  ObjectReader reader(value, "ACLBindingRule");
  reader.String("ID", *rule.mutable_id())
      .String("Description", *rule.mutable_description())
      .String("AuthMethod", *rule.mutable_auth_method())
      .String("Selector", *rule.mutable_selector())
      .String("BindType", *rule.mutable_bind_type())
      .String("BindName", *rule.mutable_bind_name())
      .With("BindVars", [&rule](const nlohmann::json& variables) {
        return ObjectReader(variables, "BindVars")
            .String("Name", *rule.mutable_bind_var_name())
            .Finish();
      });
  RETURN_IF_ERROR(FinishLoginObject(reader));
  return rule;
}

absl::StatusOr<LoginRequest> ParseLoginBody(const std::string& body) {
  ASSIGN_OR_RETURN(const nlohmann::json value, ParseJsonBody(body));
  LoginRequest login{
      .auth_method = {}, .bearer_token = {}, .description = "token created via login"};
  TextPairs meta;
  ObjectReader reader(value, "ACLLoginParams");
  reader.String("AuthMethod", login.auth_method)
      .String("BearerToken", login.bearer_token)
      .Pairs("Meta", meta);
  RETURN_IF_ERROR(FinishLoginObject(reader));
  absl::StripAsciiWhitespace(&login.bearer_token);
  if (meta.empty()) return login;
  const std::string text =
      nlohmann::json(std::map<std::string, std::string>(meta.begin(), meta.end())).dump();
  if (text.size() > kLoginMetaBytesMax) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Meta has %d bytes; expected at most %d", text.size(), kLoginMetaBytesMax));
  }
  login.description += ": " + text;
  return login;
}

void WriteAuthMethod(const acl::AuthMethodRecord& method, Detail detail, Secret secret,
                     JsonWriter& json) {
  const acl::v1::AuthMethod& definition = method.definition;
  json.BeginObject();
  json.Field("Name", definition.name());
  json.Field("Type", definition.type());
  if (!definition.display_name().empty()) json.Field("DisplayName", definition.display_name());
  if (!definition.description().empty()) json.Field("Description", definition.description());
  if (definition.max_token_ttl_ms() != 0) {
    json.Field("MaxTokenTTL", FormatGoDuration(absl::Milliseconds(definition.max_token_ttl_ms())));
  }
  if (!definition.token_locality().empty())
    json.Field("TokenLocality", definition.token_locality());
  if (detail == Detail::kAll) {
    json.RawField("Config", secret == Secret::kShown ? definition.config()
                                                     : WithoutKubernetesToken(definition.config()));
  }
  json.UintField("CreateIndex", method.create_index);
  json.UintField("ModifyIndex", method.modify_index);
  json.EndObject();
}

void WriteBindingRule(const acl::BindingRuleRecord& rule, JsonWriter& json) {
  const acl::v1::BindingRule& definition = rule.definition;
  json.BeginObject();
  json.Field("ID", definition.id());
  json.Field("Description", definition.description());
  json.Field("AuthMethod", definition.auth_method());
  json.Field("Selector", definition.selector());
  json.Field("BindType", definition.bind_type());
  json.Field("BindName", definition.bind_name());
  if (!definition.bind_var_name().empty()) {
    json.BeginObject("BindVars");
    json.Field("name", definition.bind_var_name());
    json.EndObject();
  }
  json.UintField("CreateIndex", rule.create_index);
  json.UintField("ModifyIndex", rule.modify_index);
  json.EndObject();
}

}  // namespace pharos::agent
