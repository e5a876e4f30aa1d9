// All tokens, policies and roles, as a value: copies share structure, and readers of a published
// one neither lock nor wait. Part of the catalog, so that a change counts everywhere at once.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/containers/persistent_map.h"
#include "base/containers/ref.h"
#include "proto/acl.pb.h"
#include "registry/acl/acl_rule.h"

namespace pharos::acl {

// What is there without anybody having made it.
inline constexpr char kManagementPolicyId[] = "00000000-0000-0000-0000-000000000001";
inline constexpr char kReadOnlyPolicyId[] = "00000000-0000-0000-0000-000000000002";
inline constexpr char kReadOnlyPolicyName[] = "builtin/global-read-only";
inline constexpr char kAnonymousTokenId[] = "00000000-0000-0000-0000-000000000002";
inline constexpr char kAnonymousSecret[] = "anonymous";
// Nobody else may have an id that begins so.
inline constexpr char kReservedIds[] = "00000000-0000-0000-0000-0000000000";
// In a link: what follows is a name, not an id.
inline constexpr char kByName[] = "name:";

template <typename Definition>
struct Record : RefCounted {
  Definition definition;
  uint64_t create_index = 0;
  uint64_t modify_index = 0;
};
using TokenRecord = Record<v1::Token>;
using PolicyRecord = Record<v1::Policy>;
using RoleRecord = Record<v1::Role>;
using AuthMethodRecord = Record<v1::AuthMethod>;
using BindingRuleRecord = Record<v1::BindingRule>;

// Letters, digits, `-` and `_`; a policy's name may also have one `/` inside.
bool IsPolicyName(std::string_view name);
bool IsRoleName(std::string_view name);

// What a secret is looked up by, so that how long that takes tells nothing of it.
std::string DigestOf(std::string_view secret);

class State {
 public:
  // The catalog's index of the last change, 0 before any.
  uint64_t index() const { return index_; }
  // The same for changes to policies and roles, and for changes that other datacenters copy. Both
  // may be higher than that after an image was read.
  uint64_t rules_index() const { return rules_index_; }
  uint64_t replicated_index() const { return replicated_index_; }
  // Of the last bootstrap; 0 before any.
  uint64_t bootstrap_index() const { return bootstrap_index_; }

  // Null when there is none. What is returned lives as long as the state.
  const TokenRecord* FindToken(std::string_view accessor_id) const;
  const TokenRecord* FindTokenByDigest(std::string_view digest) const;
  const PolicyRecord* FindPolicy(std::string_view id) const;
  const PolicyRecord* FindPolicyByName(std::string_view name) const;
  const RoleRecord* FindRole(std::string_view id) const;
  const RoleRecord* FindRoleByName(std::string_view name) const;
  const AuthMethodRecord* FindAuthMethod(std::string_view name) const;
  const BindingRuleRecord* FindBindingRule(std::string_view id) const;
  // All there are, by name (tokens and binding rules: by id).
  std::vector<const TokenRecord*> Tokens() const;
  std::vector<const PolicyRecord*> Policies() const;
  std::vector<const RoleRecord*> Roles() const;
  std::vector<const AuthMethodRecord*> AuthMethods() const;
  std::vector<const BindingRuleRecord*> BindingRules() const;
  size_t token_count() const { return tokens_.size(); }
  // In no order.
  template <typename Visit>
  void ForEachToken(Visit visit) const {
    tokens_.ForEach([&visit](const std::string&, const auto& token) { visit(token->definition); });
  }
  // Calls visit(key, record_before, record_now) for each record of any kind that differs from the
  // one in another state. A null pointer means that there is none.
  template <typename Visit>
  void ForEachChanged(const State& before, Visit visit) const {
    const auto pointer_of = [](const auto& record) { return record.get(); };
    policies_.Diff(before.policies_, pointer_of, visit);
    roles_.Diff(before.roles_, pointer_of, visit);
    tokens_.Diff(before.tokens_, pointer_of, visit);
    auth_methods_.Diff(before.auth_methods_, pointer_of, visit);
    binding_rules_.Diff(before.binding_rules_, pointer_of, visit);
  }
  // The accessor ids of the tokens that go with an auth method, sorted.
  std::vector<std::string> TokensOfLogins(std::string_view auth_method) const;

  // The digests of the management tokens that were deleted last, so that a configuration which
  // still names one does not bring it back.
  const std::vector<std::string>& deleted_digests() const;

  // On the catalog's thread. All or nothing; errors are for the author of the change, in Consul's
  // words. Deterministic.
  absl::Status Apply(uint64_t index, const v1::Change& change);
  // As an image has them; DataLoss for a record that no state could have. A record that equals the
  // one in `former` is shared with it.
  absl::Status AddFromImage(const v1::ImageAcl& record, const State* former = nullptr);
  // Each removes a record if it exists, without the checks of Apply.
  void ErasePolicy(const std::string& id);
  void EraseRole(const std::string& id);
  void EraseToken(const std::string& id);
  // All of it changed at `index`.
  void MoveTo(uint64_t index);

 private:
  template <typename T>
  using Map = PersistentMap<std::string, Ref<const T>>;

  void AddBuiltins(uint64_t index);
  absl::Status SetPolicy(uint64_t index, const v1::SetPolicy& change);
  absl::Status SetRole(uint64_t index, const v1::SetRole& change);
  absl::Status SetToken(uint64_t index, const v1::SetToken& change);
  absl::Status Bootstrap(uint64_t index, const v1::Bootstrap& change);
  absl::Status DeletePolicy(const std::string& id);
  absl::Status DeleteToken(const std::string& id);
  absl::Status SetAuthMethod(uint64_t index, const v1::AuthMethod& method);
  absl::Status DeleteAuthMethod(const std::string& name);
  absl::Status SetBindingRule(uint64_t index, const v1::SetBindingRule& change);
  bool IsReplicated(const v1::Change& change) const;
  // Links become ids.
  absl::Status ResolveLinks(v1::Grants& grants) const;
  void PutPolicy(Ref<const PolicyRecord> policy);
  void PutRole(Ref<const RoleRecord> role);
  void PutToken(Ref<const TokenRecord> token);

  uint64_t index_ = 0, rules_index_ = 0, replicated_index_ = 0;
  uint64_t bootstrap_index_ = 0;
  std::shared_ptr<const std::vector<std::string>> deleted_digests_;  // Oldest first; null: none.
  Map<PolicyRecord> policies_, policies_by_name_;
  Map<RoleRecord> roles_, roles_by_name_;
  Map<TokenRecord> tokens_, tokens_by_digest_;
  Map<AuthMethodRecord> auth_methods_;
  Map<BindingRuleRecord> binding_rules_;
};

// What the grants amount to in a datacenter at this moment: the rules of policies and roles that
// are still there, and of what stands for some. The rules of a policy are left out if
// `take_policy` returns true for it.
using PolicyTaker = std::function<bool(const v1::Policy&)>;
std::vector<Rule> RulesOf(const State& state, const v1::Grants& grants, std::string_view datacenter,
                          const PolicyTaker& take_policy = nullptr);
void AddRulesOf(const v1::Policy& policy, std::vector<Rule>& rules);

}  // namespace pharos::acl
