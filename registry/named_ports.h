// A service may have a list of named ports. Readers that know only one port get the default one.
#pragma once

#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "proto/catalog.pb.h"
#include "registry/records/types.h"

namespace pharos::registry {

// The one port of a service that was given `ports` and `port` (0: none). InvalidArgument unless the
// names are unique, exactly one is the default, and `port` does not contradict it.
absl::StatusOr<int> DefaultPort(const std::vector<NamedPort>& ports, int port);

// Null if the service has no port of that name, in any letter case.
const NamedPort* FindPort(const Service& service, std::string_view name);

std::vector<NamedPort> PortsOf(const catalog::v1::Service& service);
void SetPorts(const std::vector<NamedPort>& ports, catalog::v1::Service& service);

}  // namespace pharos::registry
