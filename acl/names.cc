#include "acl/names.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"

namespace pharos::acl {
namespace {

using NamedLinks = google::protobuf::RepeatedPtrField<std::string>;

template <typename Record>
const Record* FirstInAnyCase(const std::vector<const Record*>& all, const std::string& name) {
  const auto found = std::ranges::find_if(all, [&name](const Record* each) {
    return absl::EqualsIgnoreCase(each->definition.name(), name);
  });
  return found == all.end() ? nullptr : *found;
}

bool IsLinkByName(const std::string& link) { return link.starts_with(kByName); }

template <typename Find>
void RespellLinks(const State& state, NamedLinks& links, Find find) {
  for (std::string& link : links) {
    if (!IsLinkByName(link)) continue;
    const auto* const found = find(state, link.substr(std::string_view(kByName).size()));
    if (found != nullptr) link = kByName + found->definition.name();
  }
}

void RespellLinks(const State& state, v1::Grants& grants) {
  RespellLinks(state, *grants.mutable_policies(), FindPolicyInAnyCase);
  RespellLinks(state, *grants.mutable_roles(), FindRoleInAnyCase);
}

}  // namespace

const PolicyRecord* FindPolicyInAnyCase(const State& state, const std::string& name) {
  const PolicyRecord* const exact = state.FindPolicyByName(name);
  return exact != nullptr ? exact : FirstInAnyCase(state.Policies(), name);
}

const RoleRecord* FindRoleInAnyCase(const State& state, const std::string& name) {
  const RoleRecord* const exact = state.FindRoleByName(name);
  return exact != nullptr ? exact : FirstInAnyCase(state.Roles(), name);
}

std::string StoredMethodName(const State& state, const std::string& name) {
  if (state.FindAuthMethod(name) != nullptr) return name;
  const AuthMethodRecord* const method = FirstInAnyCase(state.AuthMethods(), name);
  return method == nullptr ? name : method->definition.name();
}

bool HasNamesToLookUp(const v1::Change& change) {
  const v1::Grants& grants = change.has_set_role() ? change.set_role().role().grants()
                                                   : change.set_token().token().grants();
  return std::ranges::any_of(grants.policies(), IsLinkByName) ||
         std::ranges::any_of(grants.roles(), IsLinkByName);
}

void UseStoredNames(const State& state, v1::Change& change) {
  if (change.has_set_role()) {
    RespellLinks(state, *change.mutable_set_role()->mutable_role()->mutable_grants());
  } else if (change.has_set_token()) {
    RespellLinks(state, *change.mutable_set_token()->mutable_token()->mutable_grants());
  }
}

}  // namespace pharos::acl
