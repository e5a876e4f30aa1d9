// Auth methods, binding rules and logins as objects of Consul's API.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "agent/api/acl_body.h"

namespace pharos::agent {

struct LoginRequest {
  std::string auth_method, bearer_token;
  std::string description;  // For the token; it contains `Meta`.
};

// InvalidArgument for a body that is none.
absl::StatusOr<acl::v1::AuthMethod> ParseAuthMethodBody(const std::string& body);
absl::StatusOr<acl::v1::BindingRule> ParseBindingRuleBody(const std::string& body);
absl::StatusOr<LoginRequest> ParseLoginBody(const std::string& body);

// Lists leave `Config` out. `secret` is about the Kubernetes token in it.
void WriteAuthMethod(const acl::AuthMethodRecord& method, Detail detail, Secret secret,
                     JsonWriter& json);
void WriteBindingRule(const acl::BindingRuleRecord& rule, JsonWriter& json);

}  // namespace pharos::agent
