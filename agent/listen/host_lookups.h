// The addresses of a few host names, looked up by the system's resolver in the background and
// refreshed. That resolver may be this very agent, so no thread of the agent ever waits for it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/sockets/ip_address.h"
#include "base/threads/loop.h"
#include "net/host_lookup.h"

namespace pharos::agent {

// Created, used and destroyed on the loop's thread.
class HostLookups {
 public:
  using Addresses = absl::StatusOr<std::vector<IpAddress>>;

  // Calls `changed` whenever Find returns something else for a name.
  HostLookups(Loop& loop, std::function<void()> changed);
  HostLookups(const HostLookups&) = delete;
  HostLookups& operator=(const HostLookups&) = delete;

  // The name's IPv4 addresses, or its IPv6 addresses if it has none, sorted; the last ones while
  // lookups fail. Unavailable if there never were any. The first call starts the lookups.
  Addresses Find(const std::string& name);
  // Stops looking up all other names.
  void KeepOnly(const std::set<std::string>& names);
  // Whether the first lookup of some name is still in flight.
  bool IsWaiting() const;
  // Repeats the lookups that failed, as the network has changed.
  void RetryNow();

 private:
  struct Host {
    Addresses addresses = absl::UnavailableError("the lookup has not finished");
    std::unique_ptr<HostLookup> in_flight;
    bool has_result = false;
    absl::Duration wait;  // Until the next lookup.
    absl::Duration retry_interval;
  };

  void Start(const std::string& name, Host& host);
  void Finish(const std::string& name, Addresses found);
  void OnTick();

  uv_loop_t* const loop_;
  std::function<void()> changed_;
  std::map<std::string, Host> hosts_;
  LoopTimer timer_;
};

}  // namespace pharos::agent
