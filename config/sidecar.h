// The proxy that `connect { sidecar_service {} }` registers beside a service, with the defaults
// that Consul gives it
// (https://developer.hashicorp.com/consul/docs/connect/proxies/deploy-sidecar-services).
#pragma once

#include <string>
#include <string_view>

#include "config/definition.h"

namespace pharos::agent {

// `web-sidecar-proxy`; of a service's id or name.
std::string SidecarName(std::string_view service);

// Why what was given for a sidecar is none, in Consul's words; empty if it is one.
std::string_view WhyNotASidecar(const ServiceDefinition& given);

// Fills in what was not given for the sidecar of `service`, but for port and checks. Comes before
// the ids of its checks are made.
void FillSidecar(const ServiceDefinition& service, ServiceDefinition& sidecar);

// Fills in port and checks, unless they were given: that something listens there, and the health of
// the service it stands beside.
void FinishSidecar(int port, ServiceDefinition& sidecar);

}  // namespace pharos::agent
