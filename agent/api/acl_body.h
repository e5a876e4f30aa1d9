// Tokens, policies and roles as objects of Consul's API.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/json/json_writer.h"
#include "proto/acl.pb.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {

// From bodies. InvalidArgument for what is none, in Consul's words. Links without an id go by name.
// `stored` is the policy that the body replaces, if there is one.
absl::StatusOr<acl::v1::Policy> ParsePolicyBody(const std::string& body,
                                                const acl::v1::Policy* stored = nullptr);
absl::StatusOr<acl::v1::Role> ParseRoleBody(const std::string& body);
// `now` is what an expiry is counted from.
absl::StatusOr<acl::v1::Token> ParseTokenBody(const std::string& body, absl::Time now);

// Of a bootstrap: nothing, or the secret that the token is to have (`BootstrapSecret`).
absl::StatusOr<acl::v1::Token> ParseBootstrapBody(const std::string& body);

// The member with which an update asks to replace only the version that its body names. It is not
// a query parameter, because servers without this check ignore those, but refuse unknown members.
inline constexpr char kCheckAndSet[] = "CheckAndSet";

// Tokens, policies and roles are identified by their hash, because a secondary datacenter reads its
// own copy, with its own indexes, and writes to the primary. The others have only an index.
struct AclVersion {
  std::string hash;
  int64_t modify_index = 0;
};

// `change` was made from `body`. nullopt if the body does not ask for the check; InvalidArgument if
// it does, and names no version.
absl::StatusOr<std::optional<AclVersion>> ParseExpectedVersion(const std::string& body,
                                                               const acl::v1::Change& change);
// Whether the record that `change` sets exists, and has that version.
bool ReplacesVersion(const acl::State& state, const acl::v1::Change& change,
                     const AclVersion& version);

// InvalidArgument for an id in a path that cannot be one.
absl::Status CheckId(const std::string& id);

enum class Secret { kShown, kHidden };
enum class Detail { kAll, kListed };

// Names are those that policies and roles have now; what is gone is left out.
void WritePolicy(const acl::State& state, const acl::PolicyRecord& policy, Detail detail,
                 JsonWriter& json);
void WriteRole(const acl::State& state, const acl::RoleRecord& role, JsonWriter& json);
void WriteToken(const acl::State& state, const acl::TokenRecord& token, Secret secret,
                JsonWriter& json);
// The same with its roles, and with the rules of its policies and of theirs.
void WriteExpandedToken(const acl::State& state, const acl::TokenRecord& token, Secret secret,
                        JsonWriter& json);
// The same with `ID`, the secret once more, in front: as the answer to a bootstrap has it.
void WriteFirstToken(const acl::State& state, const acl::TokenRecord& token, JsonWriter& json);

}  // namespace pharos::agent
