// From the identity of a login to what its token may do.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "acl/login/auth_config.h"
#include "registry/acl/acl_state.h"

namespace pharos::acl {

// Lower-case letters, digits, `-` and `_`, the first and the last a letter or digit.
bool IsIdentityName(const std::string& name);

inline constexpr const char* kPolicyTemplates[] = {"builtin/dns", "builtin/node",
                                                   "builtin/nomad-client", "builtin/nomad-server",
                                                   "builtin/service"};
// FailedPrecondition for an unknown template, or an invalid variable.
absl::Status CheckTemplatedPolicy(const v1::TemplatedPolicy& policy);

// InvalidArgument for an unknown type, or a selector or name that uses a variable which `example`
// (ExampleIdentity) lacks.
absl::Status CheckBindingRule(const v1::BindingRule& rule, const LoginIdentity& example);

// The sum of the matching rules of an auth method. PermissionDenied if that is nothing, or if a
// rule yields an invalid name.
absl::StatusOr<v1::Grants> Bind(const State& state, const std::string& auth_method,
                                const LoginIdentity& identity, const std::string& datacenter);

}  // namespace pharos::acl
