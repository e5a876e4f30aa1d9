// A service's definition in JSON, as the agent's and the catalog's routes take it.
#pragma once

#include <string_view>

#include "base/json/json_body.h"
#include "proto/catalog.pb.h"
#include "registry/records/service_definition.h"

namespace pharos::http {

// Reads the members that both routes know, and finishes `reader`: the caller reads its own first.
// `port_name` is what an error calls the member `Port`. Weights are not validated.
absl::Status ReadServiceMembers(ObjectReader& reader, std::string_view port_name,
                                registry::ServiceDefinition& service);

// The body of /v1/agent/service/register.
std::string ServiceDefinitionJson(const registry::ServiceDefinition& service);

// Without its checks, token and sidecar.
catalog::v1::Service MakeServiceRecord(const registry::ServiceDefinition& definition);

}  // namespace pharos::http
