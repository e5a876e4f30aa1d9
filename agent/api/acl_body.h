// Tokens, policies and roles as objects of Consul's API.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/json_writer.h"
#include "proto/acl.pb.h"
#include "registry/acl_state.h"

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

// InvalidArgument for an id in a path that cannot be one.
absl::Status CheckId(const std::string& id);

enum class Secret { kShown, kHidden };
enum class Detail { kAll, kListed };

// Names are those that policies and roles have now; what is gone is left out.
void WritePolicy(const acl::PolicyRecord& policy, Detail detail, JsonWriter& json);
void WriteRole(const acl::State& state, const acl::RoleRecord& role, JsonWriter& json);
void WriteToken(const acl::State& state, const acl::TokenRecord& token, Secret secret,
                JsonWriter& json);
// The same with its roles, and with the rules of its policies and of theirs.
void WriteExpandedToken(const acl::State& state, const acl::TokenRecord& token, Secret secret,
                        JsonWriter& json);
// The same with `ID`, the secret once more, in front: as the answer to a bootstrap has it.
void WriteFirstToken(const acl::State& state, const acl::TokenRecord& token, JsonWriter& json);

}  // namespace pharos::agent
