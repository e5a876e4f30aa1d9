// A channel to a service: calls are spread over its healthy instances, and follow them.
#pragma once

#include <grpcpp/channel.h>
#include <grpcpp/security/credentials.h>

#include <chrono>
#include <memory>
#include <string>

#include "pharos/agents.h"
#include "pharos/watcher.h"

namespace pharos {

// Instances get calls in proportion to their weights. Those with weight 0, or without an IP address
// and a port, get none. Connections to instances that stay are kept when others come and go.
//
// Any thread may call.
class BalancedChannel {
 public:
  // `credentials` are for the instances; null: no TLS. Their certificates must all contain
  // `server_name`. If that is empty, the first of these that works is used: SERVICE,
  // SERVICE.service.consul, and one instance's address.
  BalancedChannel(const Agents& agents, const std::string& service, WatcherOptions options = {},
                  const std::shared_ptr<grpc::ChannelCredentials>& credentials = nullptr,
                  const std::string& server_name = "");
  ~BalancedChannel();
  BalancedChannel(const BalancedChannel&) = delete;
  BalancedChannel& operator=(const BalancedChannel&) = delete;

  // Waits until there is an instance, and until its certificate's name is found if `server_name`
  // was left open. False if there is no instance after `timeout`.
  bool Wait(std::chrono::milliseconds timeout) const;
  // The channel follows the instances for as long as this object lives, so a stub that is made
  // after Wait can be kept. Without an instance, calls on it fail with UNAVAILABLE. Never null.
  std::shared_ptr<grpc::Channel> Get() const;
  // As Watcher::status(), and UNAVAILABLE while there is no instance.
  grpc::Status status() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace pharos
