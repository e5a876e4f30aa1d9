// From a token to what its holder may do: the one place where that is decided, for every way into
// an agent.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "acl/authorizer.h"
#include "acl/policy.h"
#include "acl/policy_tables.h"
#include "base/mutex.h"
#include "base/subscription.h"
#include "proto/acl.pb.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::acl {

struct AccessOptions {
  bool enabled = false;  // Else everybody may do everything, whatever token is sent.
  Authorizer::Otherwise otherwise = Authorizer::Otherwise::kAllow;  // `default_policy`
  // What counts while no server can be reached (`down_policy`).
  enum class Down : uint8_t { kAsKnown, kDeny, kAllow };
  Down down = Down::kAsKnown;
  std::string datacenter;
  std::string node_name;         // This agent's.
  bool follows_servers = false;  // The other servers' policy may count, too.
  bool is_server = false;
  std::string primary_datacenter = {};  // In lower case. Empty: the configuration states none.
  // The strictest policy that a server keeps although its configuration does not state it.
  Policy remembers_up_to = Policy::kOff;
};

// The tokens that an agent has for what it does itself. Empty: none.
enum class OwnToken : uint8_t {
  kDefault,        // Requests, questions and registrations that bring none.
  kAgent,          // Its node's entry in the catalog; else kDefault.
  kAgentRecovery,  // Not in the catalog: accepted by this agent alone, also without any server.
  kReplication,
  kDns,                           // Questions; else kDefault.
  kConfigFileServiceRegistration  // Services of files that have none; else kDefault.
};
inline constexpr size_t kOwnTokens = 6;

// The start of each error that says why a token can be neither accepted nor refused.
inline constexpr char kCannotVerifyToken[] = "Cannot verify the ACL token";

// The digest of a prepared query's token; empty if it has none.
std::string TokenDigestOf(const catalog::v1::PreparedQuery& query);

// Any thread.
class AccessControl {
 public:
  explicit AccessControl(AccessOptions options);

  // The stricter of this agent's own and the servers'.
  Policy policy() const { return std::max(own_policy(), servers_.load()); }
  // What the configuration alone gives.
  Policy configured_policy() const;
  // The configured policy, or a stricter one that a server remembers.
  Policy own_policy() const { return own_; }
  // Raises own_policy(), but not above `remembers_up_to`.
  void RememberPolicy(Policy policy);
  bool enabled() const { return policy() != Policy::kOff; }
  // Whether ACLs are on, or can come on while the agent runs.
  bool may_be_enabled() const { return own_policy() != Policy::kOff || options_.follows_servers; }
  // Unset until a server has said it. On a server, it is the inherited one.
  std::optional<Policy> servers_policy() const;
  // Returns when all listeners have taken it.
  void SetServersPolicy(Policy policy);

  // The primary datacenter as far as it is stated, remembered or learned. Empty: none is.
  std::string known_primary() const;
  // An empty name returns to the configured one.
  void SetKnownPrimary(const std::string& name);
  // Whether it was learned or remembered, not only configured.
  bool is_primary_learned() const { return is_primary_learned_; }
  // The known primary, or else this datacenter.
  std::string primary_datacenter() const;
  // Whether ACLs are on, and are written in another datacenter.
  bool is_secondary() const { return has_other_primary_ && enabled(); }

  // The listener is called after the policy or the primary has changed.
  Subscription OnPolicy(std::function<void()> listener) const {
    return policy_set_.Add(std::move(listener));
  }
  // Grows when a token may allow something else, though the catalog is the same.
  uint64_t version() const { return version_ + own_tokens_version_; }
  const AccessOptions& options() const { return options_; }

  void SetOwnToken(OwnToken which, std::string secret);
  // What stands in for one that is not set is given in its place.
  std::string own_token(OwnToken which) const;

  // Whether a token that `state` lacks does not exist, as far as `test` can tell. True without a
  // test. It is called on any thread, and must not call this object.
  using CompletenessTest = std::function<bool(const State& state)>;
  void SetCompletenessTest(CompletenessTest test);
  bool HasAllTokens(const State& state) const;

  // What the holder of `secret` may do (of an empty one: anybody). PermissionDenied ("ACL not
  // found") for a token that does not exist, or no longer: whoever has an old one is told. Under a
  // guard or a pin. While a token allows the same, the answer is the same object, unless very many
  // tokens are in use. `at_least` is the policy of the agent that a request came through.
  // Unavailable for an unknown token unless HasAllTokens.
  using Result = absl::StatusOr<std::shared_ptr<const Authorizer>>;
  Result Resolve(const registry::Snapshot& catalog, std::string_view secret, absl::Time now,
                 Policy at_least = Policy::kOff) const;
  Result ResolveByDigest(const registry::Snapshot& catalog, const std::string& digest,
                         absl::Time now, Policy at_least = Policy::kOff) const;
  // The same where this agent itself is asked about, for which its recovery token will do.
  Result ResolveHere(const registry::Snapshot& catalog, std::string_view secret,
                     absl::Time now) const;
  // The rights of another datacenter that names a token: the anonymous token's if it is unknown.
  std::shared_ptr<const Authorizer> ResolveViewer(const State& state, const std::string& digest,
                                                  absl::Time now) const;
  // The rights of DNS queries. As Resolve, but also Unavailable where the token only seems to allow
  // nothing: its policies have not arrived, or `down_policy` denies. FailedPrecondition if there is
  // no token for a `deny` that the configuration does not state, on a server or after
  // ExpectDnsToken.
  Result ResolveForQuestions(const registry::Snapshot& catalog, absl::Time now) const;
  // The same, or else what KeepForQuestions was last given: DNS goes by that until it has noticed
  // that the token is unknown, and has stopped answering.
  std::shared_ptr<const Authorizer> ForQuestions(const registry::Snapshot& catalog,
                                                 absl::Time now) const;
  // This agent has had a DNS token before.
  void ExpectDnsToken() { expects_dns_token_ = true; }
  void KeepForQuestions(std::shared_ptr<const Authorizer> authorizer);

  // Whether the author of a change of the catalog may make it: PermissionDenied says what is
  // missing.
  absl::Status CheckChange(const registry::Snapshot& catalog, const v1::Author& author,
                           const catalog::v1::Command& change, absl::Time now) const;

  // Whether no server can be reached.
  void SetDown(bool down) {
    if (down_.exchange(down) != down) ++version_;
  }
  uint64_t unknown_tokens() const { return unknown_tokens_; }

 private:
  // Valid until the token, a policy or a role changes; other tokens do not matter.
  struct Known {
    uint64_t rules_index, token_index;
    absl::Time expires;
    std::shared_ptr<const Authorizer> authorizer;
  };
  static constexpr size_t kKnownMax = 4096;

  Result ResolveDigest(const State& state, const std::string& digest, Policy policy,
                       absl::Time now) const;
  // Whether this is a secondary datacenter that has no copy of the primary's ACLs yet.
  bool AwaitsReplication(const State& state) const;

  void OnSettingsChanged();

  const AccessOptions options_;
  std::atomic<Policy> own_{configured_policy()};
  std::atomic<bool> has_other_primary_{false}, is_primary_learned_{false};
  std::atomic<bool> expects_dns_token_{options_.is_server};
  std::atomic<Policy> servers_{Policy::kOff};
  std::atomic<bool> knows_servers_{false};
  mutable Signal<> policy_set_;
  std::atomic<bool> down_{false};
  std::atomic<uint64_t> version_{0};
  std::atomic<uint64_t> own_tokens_version_{0};
  mutable std::atomic<uint64_t> unknown_tokens_{0};
  mutable PolicyTables tables_;
  mutable Mutex mutex_;
  std::string primary_ ABSL_GUARDED_BY(mutex_);
  CompletenessTest completeness_test_ ABSL_GUARDED_BY(mutex_);
  std::array<std::string, kOwnTokens> own_tokens_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const Authorizer> for_questions_ ABSL_GUARDED_BY(mutex_) = Authorizer::Nothing();
  // The last result of AwaitsReplication, by State::replicated_index.
  mutable std::pair<uint64_t, bool> awaits_replication_ ABSL_GUARDED_BY(mutex_) = {0, true};
  mutable absl::flat_hash_map<std::pair<std::string, Policy>, Known> known_
      ABSL_GUARDED_BY(mutex_);  // By digest.
};

// The services that a registration needs service:write on: its own and the one that it is a proxy
// for (may be empty), each also as the catalog spells it, since DNS ignores letter case.
std::vector<std::string> ServicesWrittenBy(const registry::Snapshot& catalog,
                                           const std::string& name,
                                           const std::string& proxy_destination);

// What the catalog takes for the same id on a node, in whichever letter case; null if there is
// none.
const registry::Service* FindService(const registry::NodeEntry* entry, std::string_view id);
const registry::HealthCheck* FindCheck(const registry::NodeEntry* entry, std::string_view id);

// What a change of the catalog takes: any of `holders` may have each of the rights. `catalog` is
// what it changes.
absl::Status CheckRights(const registry::Snapshot& catalog,
                         const std::vector<std::shared_ptr<const Authorizer>>& holders,
                         const catalog::v1::Command& change);

}  // namespace pharos::acl
