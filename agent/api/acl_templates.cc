#include "agent/api/acl_templates.h"

#include <nlohmann/json.hpp>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "acl/login/binding_rules.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {
namespace {

constexpr char kTemplateVariable[] = "{{.Name}}";
constexpr char kNameSchema[] =
    R"({"type":"object","properties":{"name":{"type":"string","minLength":1}},"required":["name"]})";

// As a policy, from the rules that a token with this template gets.
std::string TemplateRules(const std::string& name, const std::string& variable) {
  acl::v1::Grants grants;
  acl::v1::TemplatedPolicy& policy = *grants.add_templated_policies();
  policy.set_template_(name);
  policy.set_name(variable);
  std::string text;
  for (const acl::Rule& rule : acl::RulesOf(acl::State(), grants, "")) {
    const std::string_view resource = acl::ResourceWord(rule.resource);
    const std::string_view level = acl::LevelWord(rule.level);
    text += acl::HasNames(rule.resource)
                ? absl::StrFormat("%s%s \"%s\" {\n\tpolicy = \"%s\"\n}\n", resource,
                                  rule.prefix ? "_prefix" : "", rule.name, level)
                : absl::StrFormat("%s = \"%s\"\n", resource, level);
  }
  return text;
}

}  // namespace

void WriteTemplates(JsonWriter& json) {
  json.BeginObject();
  for (const char* name : acl::kPolicyTemplates) {
    json.Key(name);
    WriteTemplate(name, json).IgnoreError();
  }
  json.EndObject();
}

absl::Status WriteTemplate(const std::string& name, JsonWriter& json) {
  const std::string rules = TemplateRules(name, kTemplateVariable);
  if (rules.empty()) return absl::InvalidArgumentError("Invalid templated policy Name: " + name);
  json.BeginObject();
  json.Field("TemplateName", name);
  json.Field("Schema", rules.find(kTemplateVariable) == std::string::npos ? "" : kNameSchema);
  json.Field("Template", rules);
  json.EndObject();
  return absl::OkStatus();
}

absl::Status WriteTemplatePreview(const std::string& name, const std::string& body,
                                  JsonWriter& json) {
  constexpr size_t kIdBytes = 16;
  acl::v1::TemplatedPolicy policy;
  policy.set_template_(name);
  ASSIGN_OR_RETURN(const nlohmann::json given, ParseJsonBody(body.empty() ? "{}" : body));
  RETURN_IF_ERROR(ObjectReader(given, "ACLTemplatedPolicyVariables")
                      .String("Name", *policy.mutable_name())
                      .Finish());
  if (const absl::Status valid = acl::CheckTemplatedPolicy(policy); !valid.ok()) {
    return absl::InvalidArgumentError(valid.message());
  }
  const std::string rules = TemplateRules(name, policy.name());
  const std::string id = absl::BytesToHexString(acl::DigestOf(rules).substr(0, kIdBytes));
  json.BeginObject();
  json.Field("ID", id);
  json.Field("Name", "synthetic-policy-" + id);
  json.Field("Description", "synthetic policy generated from templated policy: " + name);
  json.Field("Rules", rules);
  json.EndObject();
  return absl::OkStatus();
}

}  // namespace pharos::agent
