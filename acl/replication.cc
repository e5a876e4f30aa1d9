#include "acl/replication.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace pharos::acl {
namespace {

// Whether a change has to be made for it. What is there already, and may not be changed, is as it
// is everywhere.
template <typename Definition>
bool Differs(const Definition* own, const Definition& wanted) {
  return own == nullptr || own->SerializeAsString() != wanted.SerializeAsString();
}

v1::Token WithoutSecret(v1::Token token) {
  token.clear_secret();
  return token;
}

// Without what an update cannot change. A stored copy may lack these fields.
v1::Token Comparable(v1::Token token) {
  token.clear_auth_method();
  token.clear_expires_utc_offset_s();
  return WithoutSecret(std::move(token));
}

// Those that are there before anybody has made them.
bool IsBuiltin(const std::string& id) { return id.starts_with(kReservedIds); }

template <typename Records>
auto* DefinitionOf(const Records* record) {
  return record == nullptr ? nullptr : &record->definition;
}

}  // namespace

void DropDeadLinks(const State& state, v1::Grants& grants) {
  const auto drop = [](auto& links, auto is_there) {
    links.erase(std::remove_if(links.begin(), links.end(),
                               [&](const std::string& id) { return !is_there(id); }),
                links.end());
  };
  drop(*grants.mutable_policies(), [&](const auto& id) { return state.FindPolicy(id) != nullptr; });
  drop(*grants.mutable_roles(), [&](const auto& id) { return state.FindRole(id) != nullptr; });
}

catalog::v1::ImageChunk CopyOf(const State& primary) {
  catalog::v1::ImageChunk copy;
  for (const PolicyRecord* policy : primary.Policies()) {
    if (policy->definition.id() == kReadOnlyPolicyId) continue;
    *copy.add_records()->mutable_acl()->mutable_policy() = policy->definition;
  }
  for (const RoleRecord* role : primary.Roles()) {
    v1::Role& added = *copy.add_records()->mutable_acl()->mutable_role();
    added = role->definition;
    DropDeadLinks(primary, *added.mutable_grants());
  }
  for (const TokenRecord* token : primary.Tokens()) {
    if (token->definition.local()) continue;
    v1::Token& added = *copy.add_records()->mutable_acl()->mutable_token();
    added = WithoutSecret(token->definition);
    DropDeadLinks(primary, *added.mutable_grants());
  }
  return copy;
}

std::vector<v1::Change> ChangesTo(const State& own, const catalog::v1::ImageChunk& copy) {
  std::vector<v1::Change> gone, made;
  std::set<std::string_view> wanted;
  for (const catalog::v1::ImageRecord& record : copy.records()) {
    v1::Change change;
    if (record.acl().has_policy()) {
      const v1::Policy& policy = record.acl().policy();
      wanted.insert(policy.id());
      const v1::Policy* const before = DefinitionOf(own.FindPolicy(policy.id()));
      if (!Differs(before, policy)) continue;
      change.mutable_set_policy()->set_create(before == nullptr && !IsBuiltin(policy.id()));
      *change.mutable_set_policy()->mutable_policy() = policy;
    } else if (record.acl().has_role()) {
      const v1::Role& role = record.acl().role();
      wanted.insert(role.id());
      const v1::Role* const before = DefinitionOf(own.FindRole(role.id()));
      if (!Differs(before, role)) continue;
      change.mutable_set_role()->set_create(before == nullptr);
      *change.mutable_set_role()->mutable_role() = role;
    } else if (record.acl().has_token()) {
      const v1::Token& token = record.acl().token();
      wanted.insert(token.accessor_id());
      const TokenRecord* const before = own.FindToken(token.accessor_id());
      if (before != nullptr) {
        const v1::Token known = Comparable(before->definition);
        if (!Differs(&known, Comparable(token))) continue;
      }
      change.mutable_set_token()->set_create(before == nullptr && !IsBuiltin(token.accessor_id()));
      *change.mutable_set_token()->mutable_token() = token;
    } else {
      continue;
    }
    made.push_back(std::move(change));
  }
  // First, as a name may have gone over to another.
  for (const PolicyRecord* policy : own.Policies()) {
    const std::string& id = policy->definition.id();
    if (wanted.contains(id) || IsBuiltin(id)) continue;
    gone.emplace_back().mutable_delete_policy()->set_id(id);
  }
  for (const RoleRecord* role : own.Roles()) {
    const std::string& id = role->definition.id();
    if (!wanted.contains(id)) gone.emplace_back().mutable_delete_role()->set_id(id);
  }
  for (const TokenRecord* token : own.Tokens()) {
    const v1::Token& definition = token->definition;
    const std::string& id = definition.accessor_id();
    if (wanted.contains(id) || id == kAnonymousTokenId || definition.local()) continue;
    gone.emplace_back().mutable_delete_token()->set_id(id);
  }
  gone.insert(gone.end(), std::make_move_iterator(made.begin()),
              std::make_move_iterator(made.end()));
  return gone;
}

bool IsGlobalChange(const State& own, const v1::Change& change) {
  if (change.has_set_token() && change.set_token().create())
    return !change.set_token().token().local();
  if (change.has_set_token() || change.has_delete_token()) {
    const TokenRecord* const token =
        own.FindToken(change.has_set_token() ? change.set_token().token().accessor_id()
                                             : change.delete_token().id());
    return token == nullptr || !token->definition.local();
  }
  return change.has_set_policy() || change.has_delete_policy() || change.has_set_role() ||
         change.has_delete_role() || change.has_bootstrap();
}

}  // namespace pharos::acl
