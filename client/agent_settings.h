// A program's Agents, completed from the environment by the rules in pharos/agents.h.
#pragma once

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/support/channel_arguments.h>

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "pharos/agents.h"

namespace pharos::client {

struct Variable {
  std::string name;   // With its prefix.
  std::string value;  // Empty if it is not set.
};

// The address that the environment states for instances, or an empty string.
grpc::Status ReadServiceAddress(std::string& address);

// Variables are read by the constructor, and the files that they name at each use. Errors are
// FAILED_PRECONDITION, and name the variable. Any thread may call.
class AgentSettings {
 public:
  explicit AgentSettings(Agents agents);

  size_t size() const { return addresses_.size(); }  // At least 1.
  // The agent's address as gRPC takes it.
  const std::string& target(size_t agent) const { return addresses_[agent].target; }
  const std::function<void(const grpc::Status&)>& on_error() const { return agents_.on_error; }

  grpc::Status MakeChannel(size_t agent, grpc::ChannelArguments arguments,
                           std::shared_ptr<grpc::Channel>& channel) const;
  grpc::Status AddToken(grpc::ClientContext& context) const;

 private:
  struct Address {
    std::string target;
    bool tls = false;
  };

  Address ParseAddress(std::string address) const;
  grpc::Status ReadTlsFiles(grpc::SslCredentialsOptions& options) const;

  const Agents agents_;
  const Variable grpc_ca_, ca_, certificate_, key_, server_name_;
  Variable token_file_, token_;
  std::vector<Address> addresses_;
};

}  // namespace pharos::client
