// From the recursors as configured to those that can be asked now.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "config/addresses/interface_list.h"
#include "dns/forward/upstreams/upstream.h"

namespace pharos::agent {

// What the result depends on; borrowed.
struct RecursorSurroundings {
  std::span<const InterfaceAddress> interfaces;
  std::span<const SocketAddress> listening;  // Where this agent answers DNS.
  std::function<absl::StatusOr<std::vector<IpAddress>>(const std::string& name)> find_host;
};

// Replaces each deferred upstream by the servers that it leads to, in order and each once. Leaves
// out those that lead nowhere now and those that are this agent, and adds a sentence for each to
// `skipped`.
std::vector<dns::Upstream> UsableRecursors(std::span<const dns::Upstream> configured,
                                           const RecursorSurroundings& surroundings,
                                           std::vector<std::string>& skipped);

}  // namespace pharos::agent
