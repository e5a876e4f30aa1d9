// What checks ask of TLS.
#pragma once

#include "agent/checks/endpoint.h"
#include "agent/checks/options.h"
#include "config/definition.h"
#include "net/tls/tls_client.h"

namespace pharos::agent {

// For a check of `endpoint`: its definition's server name, else the host.
TlsRequest TlsRequestOf(const CheckDefinition& definition, const Endpoint& endpoint);

}  // namespace pharos::agent
