#include "cluster/follow/policy_probe.h"

#include <chrono>
#include <string>

#include "cluster/compat/log_version.h"
#include "cluster/follow/catalog_service.h"
#include "cluster/follow/older_follower.h"
#include "cluster/follow/server_connection.h"
#include "cluster/follow/server_connections.h"

namespace pharos::cluster {

std::optional<acl::Policy> AskAclPolicy(const peer::v1::Server& server, const PeerTls& tls) {
  const auto connection = ServerConnections(tls).To({.address = server.address()});
  if (connection == nullptr) return std::nullopt;
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(1));
  context.AddMetadata(kReadsLogVersion, std::to_string(kLogVersion));
  peer::v1::FollowRequest request;
  request.set_datacenter(server.datacenter());
  request.set_pulses_only(true);
  const auto stream = connection->stub->Follow(&context, request);
  stream->WaitForInitialMetadata();
  context.TryCancel();
  stream->Finish().IgnoreError();
  const auto& metadata = context.GetServerInitialMetadata();
  const auto found = metadata.find(kAclPolicyKey);
  if (found == metadata.end()) return std::nullopt;
  return acl::ParsePolicy({found->second.data(), found->second.size()});
}

}  // namespace pharos::cluster
