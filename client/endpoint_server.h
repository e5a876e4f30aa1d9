// Feeds a list of endpoints to gRPC channels, which then balance by themselves.
//
// xDS is the only way to do that without gRPC's private headers, so this is a minimal xDS server
// inside the program. Channels cannot ask the agent instead: gRPC's xDS client has no fallback
// agent and no filter.
#pragma once

#include <grpcpp/channel.h>
#include <grpcpp/security/credentials.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace pharos::client {

// The weight, at least 1, of each IP address and port.
using Endpoints = std::map<std::pair<std::string, uint16_t>, uint32_t>;

// Listens on an abstract Unix socket, and serves only its own channels. Any thread may call.
class EndpointServer : public std::enable_shared_from_this<EndpointServer> {
 public:
  // `name` appears in gRPC's error messages. It must be valid as a host name.
  explicit EndpointServer(const std::string& name);
  ~EndpointServer();

  // False if the socket could not be opened. Calls on the channels then fail with UNAVAILABLE.
  bool listening() const;
  void Set(const Endpoints& endpoints);
  // The channel shares ownership of this server, so that it never connects to another process that
  // has taken over the socket's name. With TLS, it verifies `authority`.
  std::shared_ptr<grpc::Channel> MakeChannel(
      const std::shared_ptr<grpc::ChannelCredentials>& credentials, const std::string& authority);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace pharos::client
