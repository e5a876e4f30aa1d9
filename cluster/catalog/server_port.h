// A server's gRPC port: for other servers, for agents that follow the catalog, and for those that
// need a certificate (auto_encrypt).
#pragma once

#include <memory>
#include <string>

#include "base/clock.h"
#include "cluster/catalog/agent_desk.h"
#include "cluster/catalog/server_options.h"
#include "cluster/peer/peer_service.h"

namespace pharos::cluster {

struct ServerPortParts {
  const ServerCatalogOptions& options;
  const CatalogAccess& catalog;  // For the tokens of those who ask for a certificate.
  const Clock& clock;
  PeerEvents& peers;
  AgentDesk& agents;
};

// What the parts refer to must outlive the result. It is null if a standalone server cannot listen:
// that one needs the port only for other datacenters.
absl::StatusOr<std::unique_ptr<PeerService>> OpenServerPort(const ServerPortParts& parts);

}  // namespace pharos::cluster
