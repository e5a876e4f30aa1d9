#include "cluster/catalog/server_port.h"

#include <utility>
#include <vector>

#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/peer/certificate_service.h"

namespace pharos::cluster {
namespace {

std::unique_ptr<grpc::Service> MakeIssuer(const ServerPortParts& parts) {
  const auto may_have = [parts](const std::string& token, const std::string& node) -> absl::Status {
    if (parts.options.access == nullptr) return absl::OkStatus();
    if (parts.options.access->enabled() && !parts.catalog.freshness().is_whole()) {
      return absl::FailedPreconditionError("the server has not loaded the ACL tokens yet");
    }
    const Published<registry::Snapshot>::ReadGuard snapshot(parts.catalog.published());
    ASSIGN_OR_RETURN(const auto holder,
                     parts.options.access->Resolve(*snapshot, token, parts.clock.Now()));
    return holder->Check(acl::Resource::kNode, acl::Level::kWrite, node);
  };
  return MakeCertificateService(
      {.own = parts.options.tls.source,
       .authority = {.certificate = parts.options.tls.issuer, .key = parts.options.issuer_key},
       .lifetime = parts.options.issued_lifetime,
       .may_have = may_have});
}

}  // namespace

absl::StatusOr<std::unique_ptr<PeerService>> OpenServerPort(const ServerPortParts& parts) {
  const ServerCatalogOptions& options = parts.options;
  std::vector<std::unique_ptr<grpc::Service>> others;
  others.push_back(parts.agents.MakeService());
  if (options.tls.issues) others.push_back(MakeIssuer(parts));
  ASSIGN_OR_RETURN(const SocketAddress address, ParseSocketAddress(options.listen, 0));
  auto service =
      PeerService::Start({.loop = parts.agents.loop(),
                          .address = address,
                          .tls = options.tls,
                          .closed = options.closed,
                          .admits = options.admits,
                          .incoming_snapshot_bytes = options.incoming_snapshot_bytes,
                          .connections_per_client_max = options.connections_per_client_max,
                          .handshake_timeout = options.handshake_timeout,
                          .waiting = &parts.agents.counters().connections_waiting,
                          .take_relay_link =
                              [&agents = parts.agents, &options](Socket socket) {
                                agents.OnRelayLink(std::move(socket), options.tls, options.closed);
                              }},
                         parts.peers, std::move(others));
  if (service.ok() || !options.data_dir.empty()) return service;
  PHAROS_LOG(kWarn, "agent.server", "Other datacenters cannot query this agent: %s",
             std::string(service.status().message()));
  return nullptr;
}

}  // namespace pharos::cluster
