#include "pharos/balanced_channel.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <tuple>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "connection.h"
#include "endpoint_server.h"

namespace pharos {
namespace {

// In its canonical form; empty for a host name.
std::string CanonicalAddress(const std::string& address) {
  std::array<unsigned char, sizeof(in6_addr)> bytes;
  std::array<char, INET6_ADDRSTRLEN> text{};
  for (const int family : {AF_INET, AF_INET6}) {
    if (inet_pton(family, address.c_str(), bytes.data()) != 1) continue;
    inet_ntop(family, bytes.data(), text.data(), text.size());
  }
  return text.data();
}

// A program that moves between agents is briefly registered at both, and counts once.
client::Endpoints FindEndpoints(const std::vector<Instance>& instances) {
  client::Endpoints endpoints;
  for (const Instance& instance : instances) {
    const std::string address = CanonicalAddress(instance.address);
    if (address.empty() || instance.port == 0 || instance.weight == 0) continue;
    uint32_t& weight = endpoints[{address, instance.port}];
    weight = std::max(weight, instance.weight);
  }
  return endpoints;
}

std::string ToAuthority(const client::Endpoints::key_type& endpoint) {
  const auto& [address, port] = endpoint;
  const bool v6 = address.find(':') != std::string::npos;
  return (v6 ? "[" + address + "]" : address) + ":" + std::to_string(port);
}

// A service's name may contain any character.
std::string ToHostName(std::string name) {
  const auto is_other = [](char c) {
    return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '.' &&
           c != '_';
  };
  std::ranges::replace_if(name, is_other, '-');
  return name;
}

}  // namespace

class BalancedChannel::Impl {
 public:
  Impl(const Agents& agents, const std::string& service, WatcherOptions options,
       const std::shared_ptr<grpc::ChannelCredentials>& credentials, const std::string& server_name)
      : credentials_(credentials == nullptr ? grpc::InsecureChannelCredentials() : credentials),
        name_(server_name.empty() ? ToHostName(service) : server_name),
        guesses_name_(credentials != nullptr && server_name.empty()),
        server_(std::make_shared<client::EndpointServer>(ToHostName(service))),
        candidates_{MakeCandidate(name_)},
        watcher_(agents, service, std::move(options),
                 [this](const std::vector<Instance>& instances) { Take(instances); }) {}

  bool is_here() const { return origin_.is_here(); }

  bool Wait(std::chrono::milliseconds timeout) {
    MutexLock lock(mutex_);
    const gpr_timespec deadline = gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC),
                                               gpr_time_from_millis(timeout.count(), GPR_TIMESPAN));
    const bool found = changed_.wait_for(
        mutex_, timeout,
        [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return !endpoints_.empty(); });
    for (bool in_time = found; in_time && candidates_.size() > 1;) {
      const auto [channel, state] = Choose();
      if (state != GRPC_CHANNEL_IDLE && state != GRPC_CHANNEL_CONNECTING) break;
      lock.Unlock();
      in_time = channel->WaitForStateChange(state, deadline);
      lock.Lock();
    }
    return found && server_->listening();
  }

  std::shared_ptr<grpc::Channel> Get() {
    const MutexLock lock(mutex_);
    return candidates_.size() == 1 || !is_here() ? candidates_.front().channel : Choose().first;
  }

  grpc::Status status() {
    if (!server_->listening()) {
      return {grpc::StatusCode::RESOURCE_EXHAUSTED, "cannot open a Unix socket for the balancer"};
    }
    if (grpc::Status watching = watcher_.status(); !watching.ok()) return watching;
    const MutexLock lock(mutex_);
    if (!endpoints_.empty()) return grpc::Status::OK;
    return {grpc::StatusCode::UNAVAILABLE,
            "no healthy instance with an IP address, a port and a weight is visible to this token"};
  }

 private:
  // A channel verifies one name, so there is one for each name that the certificates may contain.
  struct Candidate {
    std::string name;
    std::shared_ptr<grpc::Channel> channel;
  };

  Candidate MakeCandidate(const std::string& name) const {
    return {name, server_->MakeChannel(credentials_, name)};
  }

  // The first candidate that has not failed. Once one has connected, it is the only one.
  std::pair<std::shared_ptr<grpc::Channel>, grpc_connectivity_state> Choose()
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    for (const Candidate& candidate : candidates_) {
      const grpc_connectivity_state state = candidate.channel->GetState(true);
      if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) continue;
      const Candidate chosen = candidate;
      if (state == GRPC_CHANNEL_READY) candidates_ = {chosen};
      return {chosen.channel, state};
    }
    return {candidates_.front().channel, GRPC_CHANNEL_TRANSIENT_FAILURE};
  }

  void Take(const std::vector<Instance>& instances) {
    client::Endpoints endpoints = FindEndpoints(instances);
    const MutexLock lock(mutex_);
    if (endpoints == endpoints_) return;
    server_->Set(endpoints);
    // A channel without endpoints would go on failing calls for a moment after Wait has returned.
    const bool were_none = endpoints_.empty();
    endpoints_ = std::move(endpoints);
    const bool name_is_gone =
        candidates_.back().name == ToAuthority(named_) && !endpoints_.contains(named_);
    if (!endpoints_.empty() && (were_none || name_is_gone)) {
      named_ = endpoints_.begin()->first;
      candidates_ = {MakeCandidate(name_)};
      if (guesses_name_) {
        candidates_.push_back(MakeCandidate(name_ + ".service.consul"));
        candidates_.push_back(MakeCandidate(ToAuthority(named_)));
      }
      candidates_.front().channel->GetState(true);  // Connects at once.
    }
    changed_.notify_all();
  }

  const client::Origin origin_;
  const std::shared_ptr<grpc::ChannelCredentials> credentials_;
  const std::string name_;
  const bool guesses_name_;
  const std::shared_ptr<client::EndpointServer> server_;  // Shared with its channels.
  Mutex mutex_;
  std::condition_variable_any changed_;
  client::Endpoints endpoints_ ABSL_GUARDED_BY(mutex_);
  client::Endpoints::key_type named_ ABSL_GUARDED_BY(mutex_);  // Its address is a candidate.
  std::vector<Candidate> candidates_ ABSL_GUARDED_BY(mutex_);  // Never empty.
  Watcher watcher_;                                            // Last: it calls Take.
};

BalancedChannel::BalancedChannel(const Agents& agents, const std::string& service,
                                 WatcherOptions options,
                                 const std::shared_ptr<grpc::ChannelCredentials>& credentials,
                                 const std::string& server_name) {
  const client::SignalsBlocked blocked;  // gRPC starts threads.
  impl_ = std::make_unique<Impl>(agents, service, std::move(options), credentials, server_name);
}
BalancedChannel::~BalancedChannel() {
  if (!impl_->is_here()) std::ignore = impl_.release();
}
bool BalancedChannel::Wait(std::chrono::milliseconds timeout) const {
  return impl_->is_here() && impl_->Wait(timeout);
}
std::shared_ptr<grpc::Channel> BalancedChannel::Get() const { return impl_->Get(); }
grpc::Status BalancedChannel::status() const {
  return impl_->is_here() ? impl_->status() : client::InForkedChild();
}

}  // namespace pharos
