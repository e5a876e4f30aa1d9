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
#include "cluster/paths/cluster_rule.h"
#include "cluster/paths/named_servers.h"

namespace pharos::cluster {

class RemoteCluster {
 public:
  struct Server {
    std::string address;     // IP:PORT.
    std::string cluster_id;  // Empty: it has none yet.
    bool is_alive = true;
    int64_t confirmed = 0;  // Grows with each restore or `join` command there.
    // When its cluster was last founded, recovered, restored or told to join, by its own clock.
    MonotonicTime confirmed_at = MonotonicTime::InfinitePast();
    bool has_failed = false;  // A connection to it, since its cluster last answered.
  };
  // The clusters that ran beside a datacenter's own, by ID, with their `confirmed` at that time.
  using Bystanders = std::map<std::string, int64_t>;

  // Both are borrowed, and shared by all datacenters. The last is as in ClusterFacts.
  RemoteCluster(NamedServers& named, Bystanders& bystanders, MonotonicTime now,
                bool is_restart_in_place = false)
      : named_(named),
        bystanders_(bystanders),
        found_at_(now),
        is_restart_in_place_(is_restart_in_place) {}

  // What the WAN pool says of the server with that name; nothing if it has left.
  void Set(const std::string& name, std::optional<Server> server, MonotonicTime now);
  void OnConnection(const std::string& address, bool works, MonotonicTime now);
  // The addresses of the servers of other clusters to ask whether they have a leader. The WAN pool
  // takes minutes to notice a failure, so it cannot tell which are reached.
  std::vector<std::string> ToProbe(MonotonicTime now) const;
  // One of them has answered that it has.
  void OnLeaderFound(const std::string& address, MonotonicTime now);
  // After each input. Returns whether another cluster has replaced the former one.
  bool Choose(MonotonicTime now);

  // Whether none of the servers in use answers.
  bool IsDown(MonotonicTime now) const;
  bool empty() const { return servers_.empty(); }
  // The addresses that may be asked, and whether each is alive.
  std::map<std::string, bool> Usable() const;
  // `NAME at ADDRESS` of the running servers that are not asked.
  std::vector<std::string> Ignored() const;
  // Whether a `join` has named one of those.
  bool IsIgnoredJoined() const;
  const FormerCluster& former() const { return former_; }

 private:
  struct Reached {
    MonotonicTime since, until;
  };

  bool IsOfCluster(const Server& server) const;
  bool IsBystander(const Server& other) const;
  ClusterFacts FactsOf(const Server& other, MonotonicTime now) const;
  ClusterVerdict Judge(const Server& other, MonotonicTime now) const;

  NamedServers& named_;
  Bystanders& bystanders_;
  const MonotonicTime found_at_;
  const bool is_restart_in_place_;
  FormerCluster former_;
  std::map<std::string, Reached>
      reached_;  // By cluster ID: without interruption, and with a leader.
  std::map<std::string, Server> servers_;  // By name.
  std::map<std::string, MonotonicTime>
      appeared_at_;  // By name: with its present ID and `confirmed`.
  std::string cluster_id_;
  bool was_configured_ = false;  // retry_join_wan has named the cluster in use.
  MonotonicTime heard_at_ = MonotonicTime::InfinitePast();  // From it, directly.
};

}  // namespace pharos::cluster
