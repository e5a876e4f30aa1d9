// Bodies of registrations at the agent (/v1/agent/service/register, /v1/agent/check/register), as
// the same definitions that configuration files give.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "config/definition.h"
#include "registry/records/types.h"

namespace pharos::agent {

// InvalidArgument in Consul's words for what is wrong; Internal for a script while
// `scripts_enabled` is false.
absl::StatusOr<ServiceDefinition> ParseServiceBody(std::string_view body, bool scripts_enabled);
absl::StatusOr<CheckDefinition> ParseCheckBody(std::string_view body, bool scripts_enabled);

// The body of a service without its checks; nullopt: it has none.
std::optional<std::string> WithoutChecks(std::string_view service_body);
// The body with the token that its registration goes by (empty: none), whatever it said itself.
std::string WithToken(const std::string& body, const std::string& token);
// The body of a check, for another service.
std::string WithServiceId(const std::string& body, const std::string& id);

// A check as reads return it, which does not say how it is run; nullopt for any other body.
struct CheckAsRead {
  std::string id, name, notes, service_id;
};
std::optional<CheckAsRead> ParseCheckAsRead(std::string_view body);

// {"Status", "Output"} of /v1/agent/check/update.
struct CheckUpdate {
  registry::Health status = registry::Health::kCritical;
  std::string output;
};
absl::StatusOr<CheckUpdate> ParseCheckUpdateBody(std::string_view body);

}  // namespace pharos::agent
