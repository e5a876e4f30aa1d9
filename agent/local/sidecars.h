// Sidecars (config/sidecar.h) of services that are registered at this agent: each is a
// service of its own, which is kept like any other and goes with the one it stands beside.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "agent/local/local_agent.h"
#include "agent/local/state/state.h"
#include "config/config.h"

namespace pharos::agent {

// Reads `Connect.SidecarService` of the body that `service` was read from, if it is there, into
// service.sidecar. InvalidArgument in Consul's words for what is wrong with it.
absl::Status ReadSidecar(const nlohmann::json& body, bool scripts_enabled,
                         ServiceDefinition& service);

// The services of a configuration, each followed by its sidecar. One that finds no port is left
// out, and the log says so.
std::vector<ServiceDefinition> WithSidecars(const Config& config, const LocalState& state);

// LocalAgent::RegisterService for a service and then for its sidecar, if it has one.
// InvalidArgument, and nothing is registered, if no port is left for that. On the control loop.
void RegisterWithSidecar(LocalAgent& local, const Ports& ports, const ServiceDefinition& service,
                         const std::string& body, bool replace_checks, LocalAgent::Done done);

}  // namespace pharos::agent
