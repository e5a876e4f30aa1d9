#include "acl/access_control.h"

#include <openssl/crypto.h>

#include <bit>
#include <utility>

#include "absl/strings/str_cat.h"
#include "acl/sees.h"
#include "registry/acl/acl_state.h"

namespace pharos::acl {
namespace {

absl::Status NotFound() { return absl::PermissionDeniedError("ACL not found"); }

// Words that Consul has never taken for tokens.
bool IsRootWord(std::string_view secret) {
  return secret == "allow" || secret == "deny" || secret == "manage";
}

bool IsSame(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace

std::string TokenDigestOf(const catalog::v1::PreparedQuery& query) {
  return query.token().empty() ? query.token_digest() : DigestOf(query.token());
}

AccessControl::AccessControl(AccessOptions options) : options_(std::move(options)) {
  SetKnownPrimary("");
}

void AccessControl::SetCompletenessTest(CompletenessTest test) {
  const MutexLock lock(mutex_);
  completeness_test_ = std::move(test);
}

bool AccessControl::HasAllTokens(const State& state) const {
  const MutexLock lock(mutex_);
  return completeness_test_ == nullptr || completeness_test_(state);
}

Policy AccessControl::configured_policy() const {
  if (!options_.enabled) return Policy::kOff;
  return options_.otherwise == Authorizer::Otherwise::kDeny ? Policy::kDeny : Policy::kAllow;
}

std::optional<Policy> AccessControl::servers_policy() const {
  return knows_servers_ ? std::optional(servers_.load()) : std::nullopt;
}

void AccessControl::SetServersPolicy(Policy policy) {
  const bool changes = servers_.exchange(policy) != policy;
  knows_servers_ = true;
  if (changes) OnSettingsChanged();
}

void AccessControl::RememberPolicy(Policy policy) {
  const Policy next = std::min(policy, options_.remembers_up_to);
  if (next <= own_) return;
  own_ = next;
  OnSettingsChanged();
}

std::string AccessControl::known_primary() const {
  const MutexLock lock(mutex_);
  return primary_;
}

void AccessControl::SetKnownPrimary(const std::string& name) {
  const std::string& next = name.empty() ? options_.primary_datacenter : name;
  is_primary_learned_ = !name.empty();
  {
    const MutexLock lock(mutex_);
    if (std::exchange(primary_, next) == next) return;
    has_other_primary_ = !next.empty() && next != options_.datacenter;
  }
  OnSettingsChanged();
}

std::string AccessControl::primary_datacenter() const {
  const std::string known = known_primary();
  return known.empty() ? options_.datacenter : known;
}

void AccessControl::OnSettingsChanged() {
  ++version_;
  policy_set_.Emit();
}

void AccessControl::SetOwnToken(OwnToken which, std::string secret) {
  const MutexLock lock(mutex_);
  own_tokens_[static_cast<size_t>(which)] = std::move(secret);
  ++own_tokens_version_;
}

std::string AccessControl::own_token(OwnToken which) const {
  const MutexLock lock(mutex_);
  const std::string& own = own_tokens_[static_cast<size_t>(which)];
  const bool replaced = which == OwnToken::kAgent || which == OwnToken::kDns ||
                        which == OwnToken::kConfigFileServiceRegistration;
  return own.empty() && replaced ? own_tokens_[static_cast<size_t>(OwnToken::kDefault)] : own;
}

AccessControl::Result AccessControl::Resolve(const registry::Snapshot& catalog,
                                             std::string_view secret, absl::Time now,
                                             Policy at_least) const {
  if (std::max(policy(), at_least) == Policy::kOff) return Authorizer::Everything();
  const bool down_policy_applies = down_ && options_.down != AccessOptions::Down::kAsKnown;
  if (IsRootWord(secret) && !down_policy_applies) {
    return absl::PermissionDeniedError("Cannot resolve root ACL");
  }
  return ResolveByDigest(catalog, DigestOf(secret.empty() ? kAnonymousSecret : secret), now,
                         at_least);
}

AccessControl::Result AccessControl::ResolveByDigest(const registry::Snapshot& catalog,
                                                     const std::string& digest, absl::Time now,
                                                     Policy at_least) const {
  const Policy counts = std::max(policy(), at_least);
  if (counts == Policy::kOff) return Authorizer::Everything();
  if (down_ && options_.down == AccessOptions::Down::kAllow) return Authorizer::Everything();
  if (down_ && options_.down == AccessOptions::Down::kDeny) return Authorizer::Nothing();
  return ResolveDigest(catalog.acl(), digest, counts, now);
}

AccessControl::Result AccessControl::ResolveDigest(const State& state, const std::string& digest,
                                                   Policy policy, absl::Time now) const {
  const std::pair key(digest, policy);
  const auto otherwise =
      policy == Policy::kDeny ? Authorizer::Otherwise::kDeny : Authorizer::Otherwise::kAllow;
  const TokenRecord* const token = state.FindTokenByDigest(digest);
  const uint64_t token_index = token == nullptr ? 0 : token->modify_index;
  {
    const MutexLock lock(mutex_);
    const auto found = known_.find(key);
    if (found != known_.end() && found->second.rules_index == state.rules_index() &&
        found->second.token_index == token_index && now < found->second.expires) {
      return found->second.authorizer;
    }
  }
  Known known{.rules_index = state.rules_index(),
              .token_index = token_index,
              .expires = absl::InfiniteFuture(),
              .authorizer = nullptr};
  if (token != nullptr) {
    const v1::Token& definition = token->definition;
    if (definition.expires_unix_ms() != 0) {
      known.expires = absl::FromUnixMillis(definition.expires_unix_ms());
    }
    if (now < known.expires) {
      Authorizer::Tables shared;
      const std::vector<Rule> own =
          tables_.RulesOf(state, definition.grants(), options_.datacenter, shared);
      known.authorizer = std::make_shared<const Authorizer>(
          own, otherwise, definition.accessor_id(), std::move(shared));
    }
  } else if (digest == DigestOf(kAnonymousSecret)) {
    // Before anybody has made a token.
    known.authorizer =
        std::make_shared<const Authorizer>(std::vector<Rule>(), otherwise, kAnonymousTokenId);
  }
  if (known.authorizer == nullptr) {
    if (token == nullptr && !HasAllTokens(state)) {
      return absl::UnavailableError(
          absl::StrCat(kCannotVerifyToken, ": this agent has not received the current tokens"));
    }
    ++unknown_tokens_;
    return NotFound();
  }
  const MutexLock lock(mutex_);
  const auto before = known_.find(key);
  if (before != known_.end() && before->second.authorizer->IsLike(*known.authorizer)) {
    // Whoever holds it sees that nothing has changed for them.
    known.authorizer = before->second.authorizer;
  }
  // Deleted tokens are dropped each time the table has doubled.
  if (before == known_.end() && std::has_single_bit(known_.size())) {
    absl::erase_if(known_, [&state](const auto& entry) {
      return entry.second.token_index != 0 && state.FindTokenByDigest(entry.first.first) == nullptr;
    });
  }
  if (known_.size() >= kKnownMax) known_.clear();
  return known_.insert_or_assign(key, std::move(known)).first->second.authorizer;
}

AccessControl::Result AccessControl::ResolveHere(const registry::Snapshot& catalog,
                                                 std::string_view secret, absl::Time now) const {
  const std::string recovery = own_token(OwnToken::kAgentRecovery);
  if (enabled() && !recovery.empty() && IsSame(secret, recovery)) {
    return std::make_shared<const Authorizer>(
        std::vector<Rule>{{Resource::kAgent, false, options_.node_name, Level::kWrite},
                          {Resource::kNode, true, "", Level::kRead}},
        Authorizer::Otherwise::kDeny, "agent-recovery");
  }
  return Resolve(catalog, secret, now);
}

std::shared_ptr<const Authorizer> AccessControl::ResolveViewer(const State& state,
                                                               const std::string& digest,
                                                               absl::Time now) const {
  const Policy counts = policy();
  if (counts == Policy::kOff) return Authorizer::Everything();
  if (state.FindTokenByDigest(digest) != nullptr) {
    if (Result found = ResolveDigest(state, digest, counts, now); found.ok())
      return *std::move(found);
  }
  return ResolveDigest(state, DigestOf(kAnonymousSecret), counts, now)
      .value_or(Authorizer::Nothing());
}

bool AccessControl::AwaitsReplication(const State& state) const {
  if (!is_secondary()) return false;
  const MutexLock lock(mutex_);
  auto& [index, awaits] = awaits_replication_;
  if (std::exchange(index, state.replicated_index()) == state.replicated_index()) return awaits;
  // Policies and roles are copied first, then the anonymous token, then the others. The first token
  // may be this datacenter's own.
  awaits = std::ranges::none_of(state.Tokens(), [&state](const TokenRecord* token) {
    const v1::Token& definition = token->definition;
    if (definition.accessor_id() == kAnonymousTokenId)
      return definition.grants().ByteSizeLong() > 0;
    return !definition.local() && token->create_index != state.bootstrap_index();
  });
  return awaits;
}

AccessControl::Result AccessControl::ResolveForQuestions(const registry::Snapshot& catalog,
                                                         absl::Time now) const {
  if (enabled() && down_ && options_.down == AccessOptions::Down::kDeny) {
    return absl::UnavailableError(
        "the agent cannot verify its DNS token, and acl.down_policy is \"deny\"");
  }
  const std::string secret = own_token(OwnToken::kDns);
  Result found = Resolve(catalog, secret, now);
  // The anonymous token resolves without any ACLs, to the default policy.
  const bool is_anonymous = secret.empty() || secret == kAnonymousSecret;
  if (found.ok() && (!is_anonymous || SeesAll(**found))) return found;
  const State& state = catalog.acl();
  if (AwaitsReplication(state)) {
    return absl::UnavailableError(
        "the agent has not received the current ACL tokens: they have not been replicated from the "
        "primary datacenter");
  }
  if (absl::IsUnavailable(found.status()) || (state.index() == 0 && !HasAllTokens(state))) {
    return absl::UnavailableError("the agent has not received the current ACL tokens");
  }
  if (found.ok() && secret.empty() && expects_dns_token_ && policy() == Policy::kDeny &&
      configured_policy() != Policy::kDeny && !(*found)->MayAny(Resource::kService, Level::kRead) &&
      !(*found)->MayAny(Resource::kNode, Level::kRead)) {
    return absl::FailedPreconditionError(
        "the cluster's ACLs deny by default, and this agent has no DNS token; set acl.tokens.dns, "
        "or default");
  }
  return found;
}

std::shared_ptr<const Authorizer> AccessControl::ForQuestions(const registry::Snapshot& catalog,
                                                              absl::Time now) const {
  if (Result found = ResolveForQuestions(catalog, now); found.ok()) return *std::move(found);
  const MutexLock lock(mutex_);
  return for_questions_;
}

void AccessControl::KeepForQuestions(std::shared_ptr<const Authorizer> authorizer) {
  const MutexLock lock(mutex_);
  for_questions_ = std::move(authorizer);
}

absl::Status AccessControl::CheckChange(const registry::Snapshot& catalog, const v1::Author& author,
                                        const catalog::v1::Command& change, absl::Time now) const {
  const Policy at_least = author.default_deny() ? Policy::kDeny : Policy::kOff;
  if (!enabled() && !author.default_deny()) return absl::OkStatus();
  std::vector<std::shared_ptr<const Authorizer>> holders;
  absl::Status unknown;
  for (const std::string& secret : author.secrets()) {
    Result holder = Resolve(catalog, secret, now, at_least);
    if (holder.ok()) {
      holders.push_back(*std::move(holder));
    } else {
      unknown = holder.status();
    }
  }
  if (holders.empty() && !unknown.ok()) return unknown;
  if (holders.empty()) {
    Result anybody = Resolve(catalog, "", now, at_least);
    if (!anybody.ok()) return anybody.status();
    holders.push_back(*std::move(anybody));
  }
  return CheckRights(catalog, holders, change);
}

}  // namespace pharos::acl
