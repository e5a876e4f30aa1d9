#include "acl/login/binding_rules.h"

#include <algorithm>
#include <set>
#include <span>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "acl/names.h"
#include "base/filter/parse.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"

namespace pharos::acl {
namespace {

absl::Status CheckSelectorKeys(const FilterNode& node, const LoginIdentity& example) {
  for (const FilterNode& child : node.children) RETURN_IF_ERROR(CheckSelectorKeys(child, example));
  if (node.match.path.empty()) return absl::OkStatus();
  const FilterStep& step = node.match.path.front();
  if (!step.key) return absl::OkStatus();
  const auto& pairs = step.field->name == "value" ? example.value : example.serviceaccount;
  const auto is_it = [&step](const auto& pair) { return pair.first == *step.key; };
  if (step.field->name == "list" ? std::ranges::any_of(example.list, is_it)
                                 : std::ranges::any_of(pairs, is_it)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrFormat("the auth method has no variable \"%s.%s\"; expected a name that it maps "
                      "(Consul does not check this)",
                      step.field->name, *step.key));
}

// With `checks_keys`, a variable that the identity lacks is an error.
absl::StatusOr<bool> Selects(const std::string& selector, const LoginIdentity& identity,
                             bool checks_keys) {
  const FilterFieldEntry fields[] = {
      FilterField<&LoginIdentity::value>("value").entry,
      FilterField<&LoginIdentity::serviceaccount>("serviceaccount").entry,
      {"list", ListMapAccess{[](const void* record) {
         return std::span(static_cast<const LoginIdentity*>(record)->list);
       }}}};
  ASSIGN_OR_RETURN(const FilterNode filter, ParseFilterNode(selector, {fields}));
  if (checks_keys) RETURN_IF_ERROR(CheckSelectorKeys(filter, identity));
  return MatchesRecord(filter, &identity);
}

absl::StatusOr<std::string> VariableOf(const std::string& name, const LoginIdentity& identity) {
  for (const auto& [key, value] : identity.value) {
    if (name == "value." + key) return absl::AsciiStrToLower(value);
  }
  for (const std::string& key : identity.absent) {
    if (name == "value." + key) return "";
  }
  for (const auto& [key, value] : identity.serviceaccount) {
    if (name == "serviceaccount." + key) return absl::AsciiStrToLower(value);
  }
  return absl::InvalidArgumentError(absl::StrFormat("the variable \"%s\" is not available", name));
}

// Replaces each ${VARIABLE}; what it stands for is not searched again.
absl::StatusOr<std::string> Interpolate(const std::string& pattern, const LoginIdentity& identity) {
  std::string text;
  for (size_t at = 0;;) {
    const size_t begin = pattern.find("${", at);
    text += pattern.substr(at, begin - at);
    if (begin == std::string::npos) return text;
    const size_t end = pattern.find('}', begin);
    if (end == std::string::npos) {
      return absl::InvalidArgumentError(absl::StrFormat("\"%s\" lacks a closing brace", pattern));
    }
    std::string name = pattern.substr(begin + 2, end - begin - 2);
    absl::StripAsciiWhitespace(&name);
    ASSIGN_OR_RETURN(const std::string value, VariableOf(name, identity));
    text += value;
    at = end + 1;
  }
}

absl::Status AddBinding(const State& state, const v1::BindingRule& rule,
                        const LoginIdentity& identity, const std::string& datacenter,
                        v1::Grants& grants) {
  const std::string& type = rule.bind_type();
  ASSIGN_OR_RETURN(const std::string name, Interpolate(rule.bind_name(), identity));
  if (type == "templated-policy") {
    v1::TemplatedPolicy& policy = *grants.add_templated_policies();
    policy.set_template_(name);
    ASSIGN_OR_RETURN(*policy.mutable_name(), Interpolate(rule.bind_var_name(), identity));
    return CheckTemplatedPolicy(policy);
  }
  bool is_valid = IsIdentityName(name);
  if (type == "service") {
    grants.add_service_identities()->set_service(name);
  } else if (type == "node") {
    v1::NodeIdentity& node = *grants.add_node_identities();
    node.set_node(name);
    node.set_datacenter(datacenter);
  } else if (type == "role") {
    is_valid = IsRoleName(name);
    const RoleRecord* role = FindRoleInAnyCase(state, name);
    if (role != nullptr) grants.add_roles(role->definition.id());
  } else if (type == "policy") {
    is_valid = IsPolicyName(name);
    const PolicyRecord* policy = FindPolicyInAnyCase(state, name);
    if (policy != nullptr) grants.add_policies(policy->definition.id());
  } else {
    return absl::InvalidArgumentError(absl::StrFormat(
        "BindType is \"%s\"; expected service, node, role, policy or templated-policy", type));
  }
  if (is_valid) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrFormat(
      "BindName yields \"%s\"; expected a valid %s name", name.substr(0, 256), type));
}

template <typename List>
void RemoveRepeated(List& list) {
  std::set<std::string> seen;
  for (int i = 0; i < list.size();) {
    if (seen.insert(list[i].SerializeAsString()).second) {
      ++i;
    } else {
      list.DeleteSubrange(i, 1);
    }
  }
}

}  // namespace

bool IsIdentityName(const std::string& name) {
  const auto is_alnum = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  return !name.empty() && is_alnum(name.front()) && is_alnum(name.back()) &&
         std::all_of(name.begin(), name.end(),
                     [&](char c) { return is_alnum(c) || c == '-' || c == '_'; });
}

absl::Status CheckTemplatedPolicy(const v1::TemplatedPolicy& policy) {
  const std::string& word = policy.template_();
  const bool named = word == "builtin/service" || word == "builtin/node";
  if (std::ranges::count(kPolicyTemplates, word) == 0) {
    return absl::FailedPreconditionError(
        absl::StrFormat("no such ACL templated policy with Name \"%s\"", word));
  }
  if (named && !IsIdentityName(policy.name())) {
    return absl::FailedPreconditionError(
        absl::StrFormat("templated policy \"%s\" requires a Name of lowercase letters, digits, '-' "
                        "and '_'; got \"%s\"",
                        word, policy.name()));
  }
  return absl::OkStatus();
}

absl::Status CheckBindingRule(const v1::BindingRule& rule, const LoginIdentity& example) {
  v1::Grants grants;
  absl::Status checked = Selects(rule.selector(), example, true).status();
  checked.Update(AddBinding(State(), rule, example, "", grants));
  if (checked.ok()) return checked;
  return absl::InvalidArgumentError("Invalid Binding Rule: " + std::string(checked.message()));
}

absl::StatusOr<v1::Grants> Bind(const State& state, const std::string& auth_method,
                                const LoginIdentity& identity, const std::string& datacenter) {
  v1::Grants grants;
  for (const BindingRuleRecord* record : state.BindingRules()) {
    const v1::BindingRule& rule = record->definition;
    if (rule.auth_method() != auth_method ||
        !Selects(rule.selector(), identity, false).value_or(false)) {
      continue;
    }
    if (const absl::Status added = AddBinding(state, rule, identity, datacenter, grants);
        !added.ok()) {
      return absl::PermissionDeniedError(absl::StrFormat("Permission denied: binding rule %s: %s",
                                                         rule.id(), std::string(added.message())));
    }
  }
  if (grants.ByteSizeLong() == 0) {
    const auto& values = identity.serviceaccount.empty() ? identity.value : identity.serviceaccount;
    return absl::PermissionDeniedError(
        absl::StrFormat("Permission denied: no binding rule matches this identity (%s), or its "
                        "role or policy does not exist",
                        ToUtf8(absl::StrJoin(values, ", ", absl::PairFormatter("=")), 512)));
  }
  RemoveRepeated(*grants.mutable_service_identities());
  RemoveRepeated(*grants.mutable_node_identities());
  RemoveRepeated(*grants.mutable_templated_policies());
  return grants;
}

}  // namespace pharos::acl
