#include "cli/takeover/agent_state.h"

#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"
#include "agent/local/body.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "cli/client/wait_for.h"
#include "http/json/check_body.h"
#include "http/json/service_body.h"

namespace pharos::agent {
namespace {

std::string TokensPath(const std::string& data_dir) { return data_dir + "/acl-tokens.json"; }

}  // namespace

void AgentState::AddService(ServiceDefinition service) {
  for (CheckDefinition& check : std::exchange(service.checks, {})) {
    if (check.token.empty()) check.token = service.token;
    checks[check.id] = check;
  }
  service.sidecar.clear();
  services[service.id] = service;
}

AgentState WithConfigured(AgentState state, const Config& config) {
  for (const ServiceDefinition& service : config.services) {
    state.AddService(service);
    for (ServiceDefinition sidecar : service.sidecar) {
      sidecar.is_sidecar = true;
      state.AddService(std::move(sidecar));
    }
  }
  for (const CheckDefinition& check : config.checks) state.checks[check.id] = check;
  return state;
}

std::string RegistrationBody(ServiceDefinition service) {
  const bool is_sidecar = std::exchange(service.is_sidecar, false);  // It keeps its ID.
  nlohmann::json body = nlohmann::json::parse(http::ServiceDefinitionJson(service));
  body.erase("Checks");
  if (is_sidecar) body["LocallyRegisteredAsSidecar"] = true;
  return body.dump();
}

absl::Status ReadStoredTokens(const Config& config, AgentState& state) {
  const std::string path = TokensPath(config.data_dir);
  const absl::StatusOr<std::string> text = ReadFile(path, size_t{64} << 10);
  if (!config.acl.keep_tokens || absl::IsNotFound(text.status())) return absl::OkStatus();
  RETURN_IF_ERROR(text.status());
  const nlohmann::json tokens = nlohmann::json::parse(*text, nullptr, false);
  if (!tokens.is_object()) return absl::DataLossError(path + " is damaged; expected a JSON object");
  for (const auto& [name, secret] : tokens.items()) {
    if (secret.is_string() && !secret.get<std::string>().empty())
      state.tokens[name == "agent_master" ? "agent_recovery" : name] = secret.get<std::string>();
  }
  return absl::OkStatus();
}

absl::Status WriteStoredTokens(const std::string& data_dir, const AgentState& state) {
  if (state.tokens.empty()) return absl::OkStatus();
  nlohmann::json tokens = state.tokens;
  // Its name before Consul 1.11.
  if (tokens.contains("agent_recovery")) tokens["agent_master"] = state.tokens.at("agent_recovery");
  return ReplaceFile(TokensPath(data_dir), tokens.dump());
}

absl::StatusOr<AgentState> ReadPharosState(const Config& config) {
  const Store store(config.data_dir, /*is_owner=*/false);
  AgentState state;
  std::set<std::string> damaged;
  for (const KeptRegistration& kept : store.Load(Kept::kService, &damaged)) {
    ASSIGN_OR_RETURN(ServiceDefinition service, ParseServiceBody(kept.body, true));
    state.AddService(std::move(service));
  }
  for (const KeptRegistration& kept : store.Load(Kept::kCheck, &damaged)) {
    ASSIGN_OR_RETURN(state.checks[kept.id], ParseCheckBody(kept.body, true));
  }
  for (const KeptRegistration& kept : store.Load(Kept::kMaintenance, &damaged))
    state.maintenance[kept.id] = kept.body;
  if (store.has_unread() || !damaged.empty()) {
    return absl::DataLossError(
        absl::StrFormat("some registrations in %s cannot be read", config.data_dir));
  }
  for (const auto& [id, check] : WithConfigured(state, config).checks) {
    if (std::optional<KeptTtl> result = store.LoadTtl(id)) state.results[id] = *std::move(result);
  }
  RETURN_IF_ERROR(ReadStoredTokens(config, state));
  return state;
}

absl::Status WritePharosState(const std::string& data_dir, const AgentState& state) {
  Store store(data_dir);
  for (const auto& [id, service] : state.services)
    store.Put(Kept::kService, id, RegistrationBody(service));
  for (const auto& [id, check] : state.checks)
    store.Put(Kept::kCheck, id, http::CheckDefinitionJson(check));
  for (const auto& [id, reason] : state.maintenance) store.Put(Kept::kMaintenance, id, reason);
  for (const auto& [id, result] : state.results) store.PutTtl(id, result);
  const std::shared_ptr<PendingWrites> writes = store.TakeWrites();
  RETURN_IF_ERROR(WaitFor(absl::Minutes(1), [&] {
    return writes->Result() ? absl::OkStatus() : absl::UnavailableError(data_dir + " hangs");
  }));
  RETURN_IF_ERROR(writes->Result().value_or(absl::OkStatus()));
  return WriteStoredTokens(data_dir, state);
}

}  // namespace pharos::agent
