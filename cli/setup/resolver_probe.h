// Examines the machine's resolver for `pharos setup` and `pharos doctor`: reads its files, and
// queries the name servers that they list.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "cli/client/api_client.h"
#include "cli/setup/resolved_config.h"

namespace pharos::agent {

// /etc/resolv.conf, and the files of all resolvers that setup knows. Skips what cannot be read.
ResolverFiles ReadResolverFiles();

struct DomainProbe {
  bool resolves = false;  // It has the agent's answers.
  bool denies = false;    // It has another final answer, so clients ask no other server.
  std::string what;       // For people, as in `answers NXDOMAIN for consul.service.consul`.
};

// Asks `server` for a name that every agent knows. `domain` has no final dot.
DomainProbe ProbeDomain(const SocketAddress& server, const std::string& domain);

// Whether `server` is on this machine.
bool IsOnThisMachine(const SocketAddress& server);
// Whether the agent of `client` is known to be. CONSUL_HTTP_ADDR may name another machine.
bool IsOnThisMachine(const ApiClient& client);

// Whether `server` forwards the names in `zone` to the agent of `client`. Every agent gives the
// same answers, so this sends queries of a rare type and watches the agent's count of them.
absl::StatusOr<bool> ForwardsToAgent(const SocketAddress& server, const std::string& zone,
                                     const ApiClient& client);

// The widest reverse zones that any of `recursors` forwards to the agent of `client`, except for
// those within `forward_zones`.
std::vector<std::string> FindLoopingZones(const std::vector<std::string>& recursors,
                                          std::vector<std::string> forward_zones,
                                          const ApiClient& client);

// Whether a server of /etc/resolv.conf has a final answer for an external name.
bool ExternalNamesResolve();

// Why some or all queries for the domain go to a server that denies them, although another
// configured server has the answers. Empty if that is not so. A lookup may succeed by chance, so
// this asks each server.
std::string FindResolverConflict(const ResolverFiles& files, const std::string& domain);

// The first server of /etc/resolv.conf, if it resolves the domain but is on another machine.
// Otherwise empty.
std::string FindRemoteResolver(const ResolverFiles& files, const std::string& domain);

// FindResolverConflict among the global servers of systemd-resolved alone.
std::string FindResolvedConflict(const ResolverFiles& files, const std::string& domain);

}  // namespace pharos::agent
