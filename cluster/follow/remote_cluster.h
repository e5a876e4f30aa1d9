// Which of the servers that carry another datacenter's name are that datacenter. A test cluster or
// a recovery drill may have joined the WAN pool under the same name
// (docs/decisions/0058-which-cluster-an-agent-follows.md). It does no I/O and reads no clock.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "base/times.h"
#include "cluster/follow/named_servers.h"

namespace pharos::cluster {

class RemoteCluster {
 public:
  struct Server {
    std::string address;     // IP:PORT.
    std::string cluster_id;  // Empty: it has none yet, or is older than 0.4.0.
    bool is_alive = true;
    int64_t confirmed = 0;    // Grows with each restore or `join` command there.
    bool has_failed = false;  // A connection to it, since its cluster last answered.
  };
  // The clusters that ran beside a datacenter's own, by ID, with their `confirmed` at that time.
  using Bystanders = std::map<std::string, int64_t>;

  // Both are borrowed, and shared by all datacenters.
  RemoteCluster(const NamedServers& named, Bystanders& bystanders, MonotonicTime now)
      : named_(named), bystanders_(bystanders), found_at_(now) {}

  // What the WAN pool says of the server with that name; nothing if it has left.
  void Set(const std::string& name, std::optional<Server> server, MonotonicTime now);
  void OnConnection(const std::string& address, bool works, MonotonicTime now);
  // After each input. Returns whether another cluster has replaced the former one.
  bool Choose(MonotonicTime now);

  // Whether none of the servers in use answers.
  bool IsDown(MonotonicTime now) const;
  bool empty() const { return servers_.empty(); }
  // The addresses that may be asked, and whether each is alive.
  std::map<std::string, bool> Usable() const;
  // `NAME at ADDRESS` of the running servers that are not asked.
  std::vector<std::string> Ignored() const;

 private:
  bool IsOfCluster(const Server& server) const;
  bool ShouldMoveTo(const Server& other, MonotonicTime now) const;

  const NamedServers& named_;
  Bystanders& bystanders_;
  const MonotonicTime found_at_;
  std::map<std::string, Server> servers_;  // By name.
  std::map<std::string, MonotonicTime>
      appeared_at_;  // By name: with its present ID and `confirmed`.
  std::string cluster_id_;
  bool was_configured_ = false;  // retry_join_wan has named the cluster in use.
  MonotonicTime heard_at_ = MonotonicTime::InfinitePast();  // From it, directly.
};

}  // namespace pharos::cluster
