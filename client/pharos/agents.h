// Where the agents are, and how to talk to them.
//
// What a program leaves unset comes from the environment. Each variable that is named here is read
// as PHAROS_NAME, then as CONSUL_NAME.
#pragma once

#include <grpcpp/security/credentials.h>
#include <grpcpp/support/status.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pharos {

// The comma-separated list in GRPC_ADDR. The default is 127.0.0.1:8502, or 127.0.0.1:8503 if
// GRPC_CACERT is set.
std::vector<std::string> DefaultAddresses();

// Programs initialize this by position and by name: add members last, each with an initializer.
struct Agents {
  // `127.0.0.1:8502`, `https://agent:8503`, `unix:/run/pharos.sock`, or any other gRPC target. The
  // first is this machine's agent. The others are used while it is down or cut off from the
  // cluster.
  std::vector<std::string> addresses = DefaultAddresses();
  // If null, `https://` addresses use TLS, and `http://` and `unix:` addresses do not. Others use
  // it if GRPC_CACERT is set, or if CACERT is set and the port is 8503. TLS is configured by
  // GRPC_CACERT (else CACERT), CLIENT_CERT, CLIENT_KEY and TLS_SERVER_NAME.
  std::shared_ptr<grpc::ChannelCredentials> credentials = nullptr;
  // The ACL token. If empty: the one that `credentials` send, else the contents of the file
  // HTTP_TOKEN_FILE, else HTTP_TOKEN. Files are read again at each reconnect.
  std::string token = {};
  // Called with every error, including those that are retried, on the thread of the object that met
  // it. Must not wait for that object or destroy it.
  std::function<void(const grpc::Status&)> on_error = nullptr;
};

}  // namespace pharos
