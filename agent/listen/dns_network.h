// The settings of DNS that depend on this machine's network, kept current as that changes: which
// recursors can be asked, which clients are the machine itself, and where templates say to listen.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "agent/listen/host_lookups.h"
#include "agent/listen/network_watch.h"
#include "base/sockets/cidr.h"
#include "base/sockets/ip_address.h"
#include "base/subscription.h"
#include "config/config.h"
#include "dns/forward/io/uv_resolver.h"

namespace pharos::agent {

// All calls on the main thread. Callbacks run on the control loop, one at a time.
class DnsNetwork {
 public:
  struct Settings {
    dns::ResolverOptions resolver;  // Without deferred upstreams.
    std::vector<Cidr> may_recurse;
  };
  // Each is called when its value has changed.
  struct Follower {
    std::function<void(const dns::ResolverOptions&)> set_resolver;
    std::function<void(const std::vector<Cidr>&)> set_may_recurse;
    std::function<absl::Status(const SocketAddress&)> listen;
  };

  // `network` is borrowed. `listening`: the addresses that DNS starts with.
  DnsNetwork(NetworkWatch& network, std::vector<SocketAddress> listening);
  ~DnsNetwork();
  DnsNetwork(const DnsNetwork&) = delete;
  DnsNetwork& operator=(const DnsNetwork&) = delete;

  // Looks up the host names of the configuration's recursors, and waits a second at most for that.
  void LookUpRecursors(const Config& config);
  // Follows this configuration from now on. Calls `apply` with its settings, on the caller's
  // thread. Changes of the network wait meanwhile.
  void Configure(const Config& config, const std::function<void(const Settings&)>& apply);
  // Once, after Configure.
  void Follow(Follower follower);

 private:
  dns::ResolverOptions MakeResolver();
  std::vector<Cidr> MakeMayRecurse() const;
  void ListenOnNewAddresses();
  void Update();

  NetworkWatch& network_;
  // Of the control loop.
  std::vector<SocketAddress> listening_;
  Config config_;
  Settings settings_;
  Follower follower_;
  bool is_paused_ = false;
  std::unique_ptr<HostLookups> hosts_;
  Subscription changes_;
};

}  // namespace pharos::agent
