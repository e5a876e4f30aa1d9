// What a server does for the agents that are none (CatalogServer in proto/peer.proto), on gRPC's
// threads.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "base/memory/memory_budget.h"
#include "cluster/follow/catalog_stream.h"
#include "cluster/follow/open_calls.h"
#include "cluster/follow/servers_acls.h"
#include "cluster/parts/part_feed.h"
#include "proto/peer.pb.h"

namespace grpc {
class Service;
}

namespace pharos::cluster {

// The start of the paths of forwarded requests that return private keys. With ACLs, they need TLS.
inline constexpr const char* kSecretsPath = "/secrets/";

// Where a secondary datacenter gets the ACLs. The server port adds the caller's address to a
// request for that path, in this header.
inline constexpr char kAclCopyPath[] = "/v1/acl/replication/copy";
// The same without a token, to keep revoking. Only the server port has this route.
inline constexpr char kAclRevocationsPath[] = "/servers/acl-copy";
inline constexpr char kCallerHostHeader[] = "x-pharos-caller-host";

// Checks a relayed request against the two rules above. `host` is the caller's address.
absl::Status AcceptRelayed(peer::v1::HttpRequest& request, const std::string& host,
                           bool is_over_tls, const std::function<ServersAcls()>& acls);

// A relayed request that came as a gRPC call, and so needs its response in one message.
struct OldHttpCall {
  peer::v1::HttpRequest request;
  bool only_direct;
  std::shared_ptr<MemoryShare> response_share;  // Empty, and held until the response is sent.
  std::function<void(absl::StatusOr<peer::v1::HttpResponse>)> done;
};

class CatalogEvents {
 public:
  virtual ~CatalogEvents() = default;
  // Each calls `done` once, on any thread.
  virtual void OnClientWrite(peer::v1::WriteRequest request,
                             std::function<void(peer::v1::WriteResult)> done) = 0;
  virtual void OnClientRead(bool consistent,
                            std::function<void(peer::v1::ReadIndexResult)> done) = 0;
  // The agent on this connection is about to wait for an index of its catalog stream.
  virtual void OnClientWaits(const std::string& connection) = 0;
  // What is returned is called when who asked has gone: at most once, on any thread; null: nobody
  // needs to know. nullopt: the server is starting or stopping, and does not call `done`.
  virtual std::optional<std::function<void()>> OnHttp(OldHttpCall call) = 0;
  // As OpenPart.
  virtual absl::StatusOr<std::unique_ptr<PartReader>> OnWatch(
      const std::string& datacenter, const registry::Topic& topic,
      std::shared_ptr<PartAudience> audience, uint64_t id) = 0;
};

// To be added to a gRPC server, which ends before what is borrowed.
std::unique_ptr<grpc::Service> MakeCatalogService(CatalogStream& stream, CatalogEvents& events,
                                                  OpenCalls& calls, const std::string& datacenter,
                                                  std::function<ServersAcls()> acls);

}  // namespace pharos::cluster
