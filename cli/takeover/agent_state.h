// What an agent holds beside its configuration, in a form that fits both Consul and Pharos.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "agent/local/state/store.h"
#include "config/config.h"

namespace pharos::agent {

// All by ID.
struct AgentState {
  std::map<std::string, ServiceDefinition> services;  // Without their checks and sidecars.
  std::map<std::string, CheckDefinition> checks;
  std::map<std::string, std::string> maintenance;  // Reasons; the node's has an empty ID.
  std::map<std::string, KeptTtl> results;          // Also of checks from the configuration.
  std::map<std::string, std::string> tokens;       // As in acl-tokens.json.

  void AddService(ServiceDefinition service);  // With its checks.
};

// The same with the services and checks of the configuration, which take precedence.
AgentState WithConfigured(AgentState state, const Config& config);

// As /v1/agent/service/register takes it.
std::string RegistrationBody(ServiceDefinition service);

// Both agents have the same file. Consul uses it only if acl.enable_token_persistence is stated.
absl::Status ReadStoredTokens(const Config& config, AgentState& state);
absl::Status WriteStoredTokens(const std::string& data_dir, const AgentState& state);

absl::StatusOr<AgentState> ReadPharosState(const Config& config);
// Adds to what the directory has. No agent may be running in it.
absl::Status WritePharosState(const std::string& data_dir, const AgentState& state);

}  // namespace pharos::agent
