#include "registry/acl/acl_state.h"

#include <openssl/sha.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "base/status_macros.h"
#include "base/text/text.h"

namespace pharos::acl {
namespace {

constexpr size_t kPolicyNameMax = 128;
constexpr size_t kRoleNameMax = 256;
constexpr size_t kDeletedDigestsMax = 1024;

constexpr char kManagementText[] = R"(acl = "write"
keyring = "write"
operator = "write"
agent_prefix "" { policy = "write" }
event_prefix "" { policy = "write" }
key_prefix "" { policy = "write" }
node_prefix "" { policy = "write" }
query_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }
session_prefix "" { policy = "write" })";

bool IsName(std::string_view name, size_t octets_max) {
  return name.size() <= octets_max && IsAlphanumericOr("-_", name);
}

v1::Policy ManagementPolicy() {
  v1::Policy policy;
  policy.set_id(kManagementPolicyId);
  policy.set_name("global-management");
  policy.set_description("Builtin Policy that grants unlimited access");
  policy.set_text(kManagementText);
  for (size_t i = 0; i < kResources; ++i) {
    const auto resource = static_cast<Resource>(i);
    // Every version must build the same policy. Its `keyring` rule includes this permission.
    if (resource == Resource::kDnssec) continue;
    v1::Rule& rule = *policy.add_rules();
    rule.set_resource(std::string(ResourceWord(resource)));
    rule.set_prefix(HasNames(resource));
    rule.set_level("write");
  }
  return policy;
}

v1::Token AnonymousToken() {
  v1::Token token;
  token.set_accessor_id(kAnonymousTokenId);
  token.set_secret(kAnonymousSecret);
  token.set_description("Anonymous Token");
  return token;
}

template <typename T, typename Definition>
Ref<const T> MakeRecord(Definition definition, uint64_t create_index, uint64_t modify_index) {
  auto record = std::make_unique<T>();
  record->definition = std::move(definition);
  record->create_index = create_index;
  record->modify_index = modify_index;
  return Ref<const T>(record.release());
}

// Returns `known` (may be null) if it equals the image's record.
template <typename T, typename Definition>
Ref<const T> ShareOrMake(const T* known, const Definition& definition, const v1::ImageAcl& image) {
  const bool is_known = known != nullptr && known->create_index == image.create_index() &&
                        known->modify_index == image.modify_index() &&
                        known->definition.SerializeAsString() == definition.SerializeAsString();
  return is_known ? Ref<const T>(known)
                  : MakeRecord<T>(definition, image.create_index(), image.modify_index());
}

// Not stored, so that a server's state is the same as that of an older server with the same log.
const PolicyRecord* ReadOnlyPolicy() {
  static const auto& record = *new Ref<const PolicyRecord>([] {
    v1::Policy policy = ManagementPolicy();
    policy.set_id(kReadOnlyPolicyId);
    policy.set_name(kReadOnlyPolicyName);
    policy.set_description(
        "Builtin Policy that grants unlimited read-only access to all components");
    policy.set_text(absl::StrReplaceAll(policy.text(), {{"write", "read"}}));
    for (v1::Rule& rule : *policy.mutable_rules()) rule.set_level("read");
    return MakeRecord<PolicyRecord>(std::move(policy), 1, 1);
  }());
  return record.get();
}

template <typename T>
const T* FindIn(const PersistentMap<std::string, Ref<const T>>& map, std::string_view key) {
  const Ref<const T>* found = map.Find(key);
  return found == nullptr ? nullptr : found->get();
}

template <typename T, typename KeyOf>
std::vector<const T*> Sorted(const PersistentMap<std::string, Ref<const T>>& map, KeyOf key_of) {
  std::vector<const T*> all;
  map.ForEach(
      [&all](const std::string&, const Ref<const T>& record) { all.push_back(record.get()); });
  std::sort(all.begin(), all.end(),
            [&key_of](const T* a, const T* b) { return key_of(*a) < key_of(*b); });
  return all;
}

bool Counts(const google::protobuf::RepeatedPtrField<std::string>& datacenters,
            std::string_view datacenter) {
  return datacenters.empty() ||
         std::find(datacenters.begin(), datacenters.end(), datacenter) != datacenters.end();
}

absl::Status InUse(const char* what) {
  return absl::InvalidArgumentError(absl::StrFormat("Invalid Token: %s is already in use", what));
}

}  // namespace

bool IsPolicyName(std::string_view name) {
  if (name.empty() || name.size() > kPolicyNameMax) return false;
  const size_t slash = name.find('/');
  if (slash == std::string_view::npos) return IsName(name, kPolicyNameMax);
  return IsRoleName(name.substr(0, slash)) && IsRoleName(name.substr(slash + 1));
}

bool IsRoleName(std::string_view name) { return !name.empty() && IsName(name, kRoleNameMax); }

std::string DigestOf(std::string_view secret) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(secret.data()), secret.size(),
         reinterpret_cast<unsigned char*>(digest.data()));
  return digest;
}

const TokenRecord* State::FindToken(std::string_view accessor_id) const {
  return FindIn(tokens_, accessor_id);
}
const TokenRecord* State::FindTokenByDigest(std::string_view digest) const {
  return FindIn(tokens_by_digest_, digest);
}
const PolicyRecord* State::FindPolicy(std::string_view id) const {
  return id == kReadOnlyPolicyId ? ReadOnlyPolicy() : FindIn(policies_, id);
}
const PolicyRecord* State::FindPolicyByName(std::string_view name) const {
  return name == kReadOnlyPolicyName ? ReadOnlyPolicy() : FindIn(policies_by_name_, name);
}
const AuthMethodRecord* State::FindAuthMethod(std::string_view name) const {
  return FindIn(auth_methods_, name);
}
const BindingRuleRecord* State::FindBindingRule(std::string_view id) const {
  return FindIn(binding_rules_, id);
}
const RoleRecord* State::FindRole(std::string_view id) const { return FindIn(roles_, id); }
const RoleRecord* State::FindRoleByName(std::string_view name) const {
  return FindIn(roles_by_name_, name);
}
std::vector<const TokenRecord*> State::Tokens() const {
  return Sorted(tokens_, [](const TokenRecord& token) -> const std::string& {
    return token.definition.accessor_id();
  });
}
std::vector<const PolicyRecord*> State::Policies() const {
  const auto name_of = [](const PolicyRecord& policy) -> const std::string& {
    return policy.definition.name();
  };
  std::vector<const PolicyRecord*> all = Sorted(policies_, name_of);
  const auto later = [&](const PolicyRecord* each) { return name_of(*each) > kReadOnlyPolicyName; };
  all.insert(std::ranges::find_if(all, later), ReadOnlyPolicy());
  return all;
}
std::vector<const AuthMethodRecord*> State::AuthMethods() const {
  return Sorted(auth_methods_, [](const AuthMethodRecord& method) -> const std::string& {
    return method.definition.name();
  });
}
std::vector<const BindingRuleRecord*> State::BindingRules() const {
  return Sorted(binding_rules_, [](const BindingRuleRecord& rule) -> const std::string& {
    return rule.definition.id();
  });
}
std::vector<std::string> State::TokensOfLogins(std::string_view auth_method) const {
  std::vector<std::string> ids;
  if (FindAuthMethod(auth_method) == nullptr) return ids;
  ForEachToken([&](const v1::Token& token) {
    // In a secondary datacenter, a global token is from a method of the primary one.
    const bool is_copy = !token.local() && token.secret().empty();
    if (token.auth_method() == auth_method && !is_copy) ids.push_back(token.accessor_id());
  });
  std::ranges::sort(ids);
  return ids;
}
std::vector<const RoleRecord*> State::Roles() const {
  return Sorted(
      roles_, [](const RoleRecord& role) -> const std::string& { return role.definition.name(); });
}

const std::vector<std::string>& State::deleted_digests() const {
  static const std::vector<std::string>& none = *new const std::vector<std::string>();
  return deleted_digests_ == nullptr ? none : *deleted_digests_;
}

void State::ErasePolicy(const std::string& id) {
  const PolicyRecord* const policy = FindIn(policies_, id);
  if (policy == nullptr) return;
  policies_by_name_.Erase(std::string(policy->definition.name()));
  policies_.Erase(id);
}

void State::EraseRole(const std::string& id) {
  const RoleRecord* const role = FindRole(id);
  if (role == nullptr) return;
  roles_by_name_.Erase(std::string(role->definition.name()));
  roles_.Erase(id);
}

void State::EraseToken(const std::string& id) {
  const TokenRecord* const token = FindToken(id);
  if (token == nullptr) return;
  tokens_by_digest_.Erase(std::string(token->definition.secret_digest()));
  tokens_.Erase(id);
}

void State::PutPolicy(Ref<const PolicyRecord> policy) {
  const std::string id = policy->definition.id();
  if (const PolicyRecord* before = FindPolicy(id)) {
    policies_by_name_.Erase(std::string(before->definition.name()));
  }
  policies_by_name_.Set(policy->definition.name(), policy);
  policies_.Set(id, std::move(policy));
}

void State::PutRole(Ref<const RoleRecord> role) {
  const std::string id = role->definition.id();
  if (const RoleRecord* before = FindRole(id)) {
    roles_by_name_.Erase(std::string(before->definition.name()));
  }
  roles_by_name_.Set(role->definition.name(), role);
  roles_.Set(id, std::move(role));
}

void State::PutToken(Ref<const TokenRecord> token) {
  tokens_by_digest_.Set(token->definition.secret_digest(), token);
  const std::string id = token->definition.accessor_id();
  tokens_.Set(id, std::move(token));
}

void State::AddBuiltins(uint64_t index) {
  if (FindPolicy(kManagementPolicyId) == nullptr) {
    PutPolicy(MakeRecord<PolicyRecord>(ManagementPolicy(), index, index));
  }
  if (FindToken(kAnonymousTokenId) == nullptr) {
    v1::Token token = AnonymousToken();
    token.set_secret_digest(DigestOf(token.secret()));
    PutToken(MakeRecord<TokenRecord>(std::move(token), index, index));
  }
}

bool State::IsReplicated(const v1::Change& change) const {
  const auto is_global = [this](const std::string& id) {
    const TokenRecord* const token = FindToken(id);
    return token != nullptr && !token->definition.local();
  };
  if (change.has_delete_token()) return is_global(change.delete_token().id());
  if (!change.has_set_token()) return true;
  const v1::Token& token = change.set_token().token();
  return change.set_token().create() ? !token.local() : is_global(token.accessor_id());
}

absl::Status State::Apply(uint64_t index, const v1::Change& change) {
  AddBuiltins(index);
  if (index_ == 0 || IsReplicated(change)) replicated_index_ = index;
  if (index_ == 0 || !(change.has_set_token() || change.has_delete_token())) rules_index_ = index;
  absl::Status applied;
  switch (change.change_case()) {
    case v1::Change::kSetPolicy:
      applied = SetPolicy(index, change.set_policy());
      break;
    case v1::Change::kDeletePolicy:
      applied = DeletePolicy(change.delete_policy().id());
      break;
    case v1::Change::kSetRole:
      applied = SetRole(index, change.set_role());
      break;
    case v1::Change::kDeleteRole:
      EraseRole(change.delete_role().id());
      break;
    case v1::Change::kSetToken:
      applied = SetToken(index, change.set_token());
      break;
    case v1::Change::kDeleteToken:
      applied = DeleteToken(change.delete_token().id());
      break;
    case v1::Change::kBootstrap:
      applied = Bootstrap(index, change.bootstrap());
      break;
    case v1::Change::kSetAuthMethod:
      applied = SetAuthMethod(index, change.set_auth_method());
      break;
    case v1::Change::kDeleteAuthMethod:
      applied = DeleteAuthMethod(change.delete_auth_method().id());
      break;
    case v1::Change::kSetBindingRule:
      applied = SetBindingRule(index, change.set_binding_rule());
      break;
    case v1::Change::kDeleteBindingRule:
      binding_rules_.Erase(change.delete_binding_rule().id());
      break;
    case v1::Change::CHANGE_NOT_SET:
      applied = absl::InvalidArgumentError("the ACL change is empty");
      break;
  }
  index_ = index;
  return applied;
}

absl::Status State::SetPolicy(uint64_t index, const v1::SetPolicy& change) {
  const v1::Policy& policy = change.policy();
  if (policy.name().empty()) return absl::InvalidArgumentError("Invalid Policy: no Name is set");
  if (!IsPolicyName(policy.name())) {
    return absl::InvalidArgumentError(
        "Invalid Policy: invalid Name. Only alphanumeric characters, '-' and '_' are allowed");
  }
  if (policy.id() == kReadOnlyPolicyId || policy.name().starts_with("builtin/")) {
    return absl::InvalidArgumentError(
        "Invalid Policy: names that start with \"builtin/\" are reserved, and such policies cannot "
        "be changed");
  }
  const PolicyRecord* const before = FindPolicy(policy.id());
  const PolicyRecord* const namesake = FindPolicyByName(policy.name());
  if (!change.create() && before == nullptr) {
    return absl::InvalidArgumentError(absl::StrFormat("cannot find policy %s", policy.id()));
  }
  if (namesake != nullptr && namesake != before) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Invalid Policy: A %s \"%s\" already exists",
                        change.create() ? "Policy with Name" : "policy with name", policy.name()));
  }
  if (change.create() && before != nullptr) {
    return absl::InvalidArgumentError("Invalid Policy: its ID is already in use");
  }
  if (policy.id() == kManagementPolicyId) {
    if (policy.text() != before->definition.text()) {
      return absl::InvalidArgumentError(
          "Changing the Rules for the builtin global-management policy is not permitted");
    }
    if (!policy.datacenters().empty()) {
      return absl::InvalidArgumentError(
          "Changing the Datacenters of the builtin global-management policy is not permitted");
    }
  }
  PutPolicy(
      MakeRecord<PolicyRecord>(policy, before == nullptr ? index : before->create_index, index));
  return absl::OkStatus();
}

absl::Status State::DeletePolicy(const std::string& id) {
  if (id == kManagementPolicyId) {
    return absl::InvalidArgumentError(
        "Delete operation not permitted on the builtin global-management policy");
  }
  if (id == kReadOnlyPolicyId) {
    return absl::InvalidArgumentError(
        "Delete operation not permitted on the builtin global-read-only policy");
  }
  ErasePolicy(id);
  return absl::OkStatus();
}

absl::Status State::ResolveLinks(v1::Grants& grants) const {
  constexpr std::string_view kName = kByName;
  // Each once, in the order given; what was linked by its id and is gone meanwhile is an error,
  // too, so that nobody relies on it.
  const auto resolve = [&](auto& links, const char* what, auto by_id,
                           auto by_name) -> absl::Status {
    std::vector<std::string> ids;
    for (const std::string& link : links) {
      const bool named = std::string_view(link).starts_with(kName);
      const std::string given = named ? link.substr(kName.size()) : link;
      const auto* const found = named ? by_name(given) : by_id(given);
      if (found == nullptr) {
        return absl::InvalidArgumentError(
            absl::StrFormat("No such ACL %s with %s \"%s\"", what, named ? "name" : "ID", given));
      }
      const std::string& id = found->definition.id();
      if (std::find(ids.begin(), ids.end(), id) == ids.end()) ids.push_back(id);
    }
    links.Assign(ids.begin(), ids.end());
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(resolve(
      *grants.mutable_policies(), "policy", [this](const auto& id) { return FindPolicy(id); },
      [this](const auto& name) { return FindPolicyByName(name); }));
  return resolve(
      *grants.mutable_roles(), "role", [this](const auto& id) { return FindRole(id); },
      [this](const auto& name) { return FindRoleByName(name); });
}

absl::Status State::SetRole(uint64_t index, const v1::SetRole& change) {
  v1::Role role = change.role();
  if (role.name().empty()) return absl::InvalidArgumentError("Invalid Role: no Name is set");
  if (!IsName(role.name(), kRoleNameMax)) {
    return absl::InvalidArgumentError(
        "Invalid Role: invalid Name. Only alphanumeric characters, '-' and '_' are allowed");
  }
  const RoleRecord* const before = FindRole(role.id());
  const RoleRecord* const namesake = FindRoleByName(role.name());
  if (!change.create() && before == nullptr) {
    return absl::InvalidArgumentError(absl::StrFormat("cannot find role %s", role.id()));
  }
  if (namesake != nullptr && namesake != before) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Invalid Role: A %s \"%s\" already exists",
                        change.create() ? "Role with Name" : "role with name", role.name()));
  }
  role.mutable_grants()->clear_roles();
  RETURN_IF_ERROR(ResolveLinks(*role.mutable_grants()));
  PutRole(MakeRecord<RoleRecord>(std::move(role), before == nullptr ? index : before->create_index,
                                 index));
  return absl::OkStatus();
}

absl::Status State::SetToken(uint64_t index, const v1::SetToken& change) {
  v1::Token token = change.token();
  const std::string& id = token.accessor_id();
  const TokenRecord* const before = FindToken(id);
  if (change.login() && FindAuthMethod(token.auth_method()) == nullptr) {
    return absl::PermissionDeniedError("ACL not found");
  }
  if (change.create()) {
    if (id.starts_with(kReservedIds) || token.secret().starts_with(kReservedIds)) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "Invalid Token: UUIDs with the prefix \"%s\" are reserved", kReservedIds));
    }
    if (before != nullptr) return InUse("AccessorID");
    if (token.secret_digest().empty()) token.set_secret_digest(DigestOf(token.secret()));
    if (FindTokenByDigest(token.secret_digest()) != nullptr) return InUse("SecretID");
  } else {
    if (before == nullptr) {
      return absl::InvalidArgumentError(absl::StrFormat("Cannot find token \"%s\"", id));
    }
    const v1::Token& old = before->definition;
    if (!token.secret().empty() && DigestOf(token.secret()) != old.secret_digest()) {
      return absl::InvalidArgumentError("Changing a tokens SecretID is not permitted");
    }
    if (token.local() && !old.local()) {
      return absl::InvalidArgumentError(absl::StrFormat("cannot toggle local mode of %s", id));
    }
    if (token.expires_unix_ms() != 0 && token.expires_unix_ms() != old.expires_unix_ms()) {
      return absl::InvalidArgumentError(absl::StrFormat("Cannot change expiration time of %s", id));
    }
    token.set_secret(old.secret());
    token.set_secret_digest(old.secret_digest());
    token.set_local(old.local());
    token.set_created_unix_ms(old.created_unix_ms());
    token.set_expires_unix_ms(old.expires_unix_ms());
    token.set_expires_utc_offset_s(old.expires_utc_offset_s());
    token.set_auth_method(old.auth_method());
  }
  RETURN_IF_ERROR(ResolveLinks(*token.mutable_grants()));
  PutToken(MakeRecord<TokenRecord>(std::move(token),
                                   before == nullptr ? index : before->create_index, index));
  return absl::OkStatus();
}

absl::Status State::DeleteToken(const std::string& id) {
  if (id == kAnonymousTokenId) {
    return absl::InvalidArgumentError("Delete operation not permitted on the anonymous token");
  }
  if (const TokenRecord* token = FindToken(id)) {
    if (std::ranges::count(token->definition.grants().policies(), kManagementPolicyId) > 0 ||
        token->create_index == bootstrap_index_) {
      std::vector<std::string> digests = deleted_digests();
      std::erase(digests, token->definition.secret_digest());
      if (digests.size() >= kDeletedDigestsMax) digests.erase(digests.begin());
      digests.push_back(token->definition.secret_digest());
      deleted_digests_ = std::make_shared<const std::vector<std::string>>(std::move(digests));
    }
  }
  EraseToken(id);
  return absl::OkStatus();
}

absl::Status State::SetAuthMethod(uint64_t index, const v1::AuthMethod& method) {
  if (method.name().empty() || !IsName(method.name(), kPolicyNameMax)) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Invalid Auth Method: Name is \"%s\"; expected 1 to %d letters, digits, "
                        "'-' or '_'",
                        method.name(), kPolicyNameMax));
  }
  const AuthMethodRecord* const before = FindAuthMethod(method.name());
  if (before != nullptr && before->definition.type() != method.type()) {
    return absl::InvalidArgumentError("the Type field of an Auth Method is immutable");
  }
  const uint64_t created = before == nullptr ? index : before->create_index;
  auth_methods_.Set(method.name(), MakeRecord<AuthMethodRecord>(method, created, index));
  return absl::OkStatus();
}

absl::Status State::DeleteAuthMethod(const std::string& name) {
  for (const std::string& id : TokensOfLogins(name)) RETURN_IF_ERROR(DeleteToken(id));
  std::vector<std::string> rules;
  for (const BindingRuleRecord* rule : BindingRules()) {
    if (rule->definition.auth_method() == name) rules.push_back(rule->definition.id());
  }
  for (const std::string& id : rules) binding_rules_.Erase(id);
  auth_methods_.Erase(name);
  return absl::OkStatus();
}

absl::Status State::SetBindingRule(uint64_t index, const v1::SetBindingRule& change) {
  const v1::BindingRule& rule = change.rule();
  const BindingRuleRecord* const before = FindBindingRule(rule.id());
  if (!change.create() && before == nullptr) {
    return absl::InvalidArgumentError(absl::StrFormat("cannot find binding rule %s", rule.id()));
  }
  if (before != nullptr && before->definition.auth_method() != rule.auth_method()) {
    return absl::InvalidArgumentError("the AuthMethod field of a Binding Rule is immutable");
  }
  if (FindAuthMethod(rule.auth_method()) == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrFormat("cannot find auth method with name \"%s\"", rule.auth_method()));
  }
  const uint64_t created = before == nullptr ? index : before->create_index;
  binding_rules_.Set(rule.id(), MakeRecord<BindingRuleRecord>(rule, created, index));
  return absl::OkStatus();
}

absl::Status State::Bootstrap(uint64_t index, const v1::Bootstrap& change) {
  v1::Token token = change.token();
  if (token.secret_digest().empty()) token.set_secret_digest(DigestOf(token.secret()));
  const bool there = FindTokenByDigest(token.secret_digest()) != nullptr;
  if (change.configured() && there) return absl::OkStatus();
  if (!change.configured() && change.reset_index() != bootstrap_index_) {
    return absl::PermissionDeniedError(absl::StrFormat(
        "Permission denied: ACL bootstrap no longer allowed (reset index: %d)", bootstrap_index_));
  }
  if (there || FindToken(token.accessor_id()) != nullptr) return InUse("SecretID");
  token.mutable_grants()->add_policies(kManagementPolicyId);
  PutToken(MakeRecord<TokenRecord>(std::move(token), index, index));
  bootstrap_index_ = index;
  return absl::OkStatus();
}

absl::Status State::AddFromImage(const v1::ImageAcl& record, const State* former) {
  if (former == nullptr) former = this;
  const auto twice = [](const std::string& id) {
    return absl::DataLossError(
        absl::StrFormat("the snapshot contains ACL record \"%s\" twice", id));
  };
  const uint64_t created = record.create_index(), modified = record.modify_index();
  index_ = rules_index_ = replicated_index_ = std::max(index_, modified);
  switch (record.record_case()) {
    case v1::ImageAcl::kAuthMethod:
      auth_methods_.Set(record.auth_method().name(),
                        MakeRecord<AuthMethodRecord>(record.auth_method(), created, modified));
      return absl::OkStatus();
    case v1::ImageAcl::kBindingRule:
      binding_rules_.Set(record.binding_rule().id(),
                         MakeRecord<BindingRuleRecord>(record.binding_rule(), created, modified));
      return absl::OkStatus();
    case v1::ImageAcl::kPolicy:
      if (record.policy().id() == kReadOnlyPolicyId) return absl::OkStatus();  // For older readers.
      if (FindPolicy(record.policy().id()) != nullptr) return twice(record.policy().id());
      PutPolicy(ShareOrMake(former->FindPolicy(record.policy().id()), record.policy(), record));
      return absl::OkStatus();
    case v1::ImageAcl::kRole:
      if (FindRole(record.role().id()) != nullptr) return twice(record.role().id());
      PutRole(ShareOrMake(former->FindRole(record.role().id()), record.role(), record));
      return absl::OkStatus();
    case v1::ImageAcl::kToken: {
      v1::Token token = record.token();
      if (token.secret_digest().empty()) token.set_secret_digest(DigestOf(token.secret()));
      if (FindToken(token.accessor_id()) != nullptr) return twice(token.accessor_id());
      PutToken(ShareOrMake(former->FindToken(token.accessor_id()), token, record));
      return absl::OkStatus();
    }
    case v1::ImageAcl::kBootstrapIndex:
      bootstrap_index_ = record.bootstrap_index();
      deleted_digests_ = std::make_shared<const std::vector<std::string>>(
          record.deleted_digests().begin(), record.deleted_digests().end());
      return absl::OkStatus();
    case v1::ImageAcl::RECORD_NOT_SET:
      break;
  }
  return absl::DataLossError("the snapshot contains an ACL record of an unknown type");
}

void State::MoveTo(uint64_t index) {
  if (index_ != 0) index_ = rules_index_ = replicated_index_ = index;
}

namespace {

// Adds the rules of what stands for some. What such a word does not know gives nothing.
void AddService(const std::string& name, std::vector<Rule>& rules) {
  rules.push_back({Resource::kService, false, name, Level::kWrite});
  rules.push_back({Resource::kService, false, name + "-sidecar-proxy", Level::kWrite});
  rules.push_back({Resource::kService, true, "", Level::kRead});
  rules.push_back({Resource::kNode, true, "", Level::kRead});
}

void AddNode(const std::string& name, std::vector<Rule>& rules) {
  rules.push_back({Resource::kNode, false, name, Level::kWrite});
  rules.push_back({Resource::kService, true, "", Level::kRead});
}

void AddTemplate(const v1::TemplatedPolicy& policy, std::vector<Rule>& rules) {
  const std::string& word = policy.template_();
  const auto add = [&rules](Resource resource, Level level) {
    rules.push_back({resource, HasNames(resource), "", level});
  };
  if (word == "builtin/service") return AddService(policy.name(), rules);
  if (word == "builtin/node") return AddNode(policy.name(), rules);
  if (word == "builtin/dns") {
    for (const Resource resource : {Resource::kNode, Resource::kService, Resource::kQuery}) {
      add(resource, Level::kRead);
    }
  }
  if (word == "builtin/nomad-server") {
    add(Resource::kAcl, Level::kWrite);
    add(Resource::kAgent, Level::kRead);
    add(Resource::kNode, Level::kRead);
    add(Resource::kService, Level::kWrite);
  }
  if (word == "builtin/nomad-client") {
    add(Resource::kAgent, Level::kRead);
    add(Resource::kNode, Level::kRead);
    add(Resource::kService, Level::kWrite);
    add(Resource::kKey, Level::kRead);
  }
}

void AddGrants(const State& state, const v1::Grants& grants, std::string_view datacenter,
               const PolicyTaker& take_policy, std::vector<Rule>& rules) {
  for (const std::string& id : grants.policies()) {
    const PolicyRecord* const policy = state.FindPolicy(id);
    if (policy == nullptr || !Counts(policy->definition.datacenters(), datacenter)) continue;
    if (!take_policy || !take_policy(policy->definition)) AddRulesOf(policy->definition, rules);
  }
  for (const v1::ServiceIdentity& identity : grants.service_identities()) {
    if (Counts(identity.datacenters(), datacenter)) AddService(identity.service(), rules);
  }
  for (const v1::NodeIdentity& identity : grants.node_identities()) {
    if (identity.datacenter() == datacenter) AddNode(identity.node(), rules);
  }
  for (const v1::TemplatedPolicy& policy : grants.templated_policies()) {
    if (Counts(policy.datacenters(), datacenter)) AddTemplate(policy, rules);
  }
}

}  // namespace

void AddRulesOf(const v1::Policy& policy, std::vector<Rule>& rules) {
  for (const v1::Rule& rule : policy.rules()) {
    const auto resource = ParseResource(rule.resource());
    const auto level = ParseLevel(rule.level());
    if (resource && level) rules.push_back({*resource, rule.prefix(), rule.name(), *level});
  }
}

std::vector<Rule> RulesOf(const State& state, const v1::Grants& grants, std::string_view datacenter,
                          const PolicyTaker& take_policy) {
  std::vector<Rule> rules;
  AddGrants(state, grants, datacenter, take_policy, rules);
  for (const std::string& id : grants.roles()) {
    const RoleRecord* const role = state.FindRole(id);
    if (role != nullptr)
      AddGrants(state, role->definition.grants(), datacenter, take_policy, rules);
  }
  return rules;
}

}  // namespace pharos::acl
