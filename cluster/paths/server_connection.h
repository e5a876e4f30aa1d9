// What gRPC makes for a connection to a server. For .cc files alone, as it is long to read.
#pragma once

#include <grpcpp/grpcpp.h>

#include <memory>
#include "cluster/peer/peer_grpc.h"

namespace pharos::cluster {

struct ServerConnection {
  std::shared_ptr<grpc::Channel> channel;
  std::unique_ptr<peer::v1::CatalogServer::Stub> stub;
};

}  // namespace pharos::cluster
