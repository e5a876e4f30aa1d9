#include "cluster/paths/leader_probe.h"

#include <chrono>
#include <memory>

#include "cluster/paths/server_connection.h"

namespace pharos::cluster {

// Servers of all versions answer ReadIndex without a token, and only if they have a leader.
void ProbeLeaders(PathFinder& paths, ServerConnections& servers, PeerCalls& calls) {
  constexpr std::chrono::seconds kTimeout(3);
  struct Probe {
    std::shared_ptr<ServerConnection> server;
    grpc::ClientContext context;
    peer::v1::ReadIndexRequest request;
    peer::v1::ReadIndexResult result;
  };
  for (const Path& path : paths.PathsToProbe()) {
    const auto probe = std::make_shared<Probe>();
    probe->server = servers.To(path);
    if (probe->server == nullptr || !calls.Begin(&probe->context)) continue;
    probe->context.set_deadline(std::chrono::system_clock::now() + kTimeout);
    probe->server->stub->async()->ReadIndex(
        &probe->context, &probe->request, &probe->result,
        [&paths, &calls, path, probe](const grpc::Status& status) {
          if (status.ok() && probe->result.status().code() == 0) paths.OnLeaderFound(path);
          calls.End(&probe->context);
        });
  }
}

}  // namespace pharos::cluster
