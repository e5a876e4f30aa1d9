// Which of the servers that carry another datacenter's name are that datacenter. A test cluster or
// a recovery drill may have joined the WAN pool under the same name
// (docs/decisions/0051-replacing-what-works.md). It does no I/O and reads no clock.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "base/times.h"

namespace pharos::cluster {

class RemoteCluster {
 public:
  struct Server {
    std::string address;     // IP:PORT.
    std::string cluster_id;  // Empty: it has none yet, or is older than 0.4.0.
    bool is_alive = true;
  };

  explicit RemoteCluster(MonotonicTime now) : found_at_(now) {}

  // What the WAN pool says of the server with that name; nothing if it has left.
  void Set(const std::string& name, std::optional<Server> server, MonotonicTime now,
           absl::Time date);
  bool empty() const { return servers_.empty(); }
  // The addresses that may be asked, and whether each is alive.
  std::map<std::string, bool> Usable() const;
  // `NAME at ADDRESS` of the running servers that are not asked.
  std::vector<std::string> Ignored() const;

 private:
  bool IsOfCluster(const Server& server) const;
  bool ShouldMoveTo(const std::string& cluster_id, MonotonicTime now, absl::Time date) const;

  const MonotonicTime found_at_;
  std::map<std::string, Server> servers_;  // By name.
  std::string cluster_id_;
  std::optional<MonotonicTime> down_since_;  // All servers of that cluster.
};

}  // namespace pharos::cluster
