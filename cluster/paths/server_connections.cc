#include "cluster/paths/server_connections.h"

#include "cluster/paths/server_connection.h"
#include "cluster/peer/peer_channel.h"

namespace pharos::cluster {

std::shared_ptr<ServerConnection> ServerConnections::To(const Path& path) {
  const MutexLock lock(mutex_);
  if (connections_.size() >= kMax) {
    std::erase_if(connections_, [](const auto& each) { return each.second.use_count() <= 1; });
  }
  std::shared_ptr<ServerConnection>& server = connections_[{path.datacenter, path.address}];
  if (server == nullptr) {
    auto credentials = PeerChannelCredentials(tls_, {.datacenter = path.datacenter});
    if (!credentials.ok()) return nullptr;
    server = std::make_shared<ServerConnection>();
    // Another datacenter may have other keys.
    const bool is_own = path.datacenter.empty() || path.datacenter == tls_.datacenter;
    server->channel =
        MakePeerChannel(path.address, *credentials, "remote", {.connect_timeout = kConnectFar},
                        is_own ? tls_.gossip_keys : nullptr);
    server->stub = peer::v1::CatalogServer::NewStub(server->channel);
  }
  return server;
}

}  // namespace pharos::cluster
