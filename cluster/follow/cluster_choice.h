// Decides whether a client agent moves to the cluster that a server offers
// (docs/decisions/0058-which-cluster-an-agent-follows.md). It does no I/O and reads no clock.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/times.h"
#include "cluster/follow/named_servers.h"
#include "cluster/follow/server_choice.h"

namespace pharos::cluster {

class ClusterChoice {
 public:
  using Addresses = std::vector<std::string>;
  struct Offer {
    std::string cluster_id;
    Addresses servers;  // The one that offers it comes first.
    bool has_leader = false;
    std::optional<absl::Duration> age;  // As in Pulse. Servers before 0.4.0 do not say.
  };

  // `servers` is borrowed.
  explicit ClusterChoice(const ServerChoice& servers)
      : servers_(servers), own_(servers.join().begin(), servers.join().end()) {}

  // The stored cluster last had a leader at that time.
  void OnLoaded(MonotonicTime led_at) { led_at_ = led_at; }
  bool knows_other_servers() const { return others_ && !others_->empty(); }
  void OnJoin(JoinResult join, MonotonicTime now) { named_.Add(std::move(join), now); }
  // From gossip: the server's cluster, or that it has left.
  void SetCluster(const std::string& address, const std::string& cluster_id);
  void Forget(const std::string& address);
  // Before each attempt to follow a server.
  void OnAttempt(const std::string& address);
  // The first of `members` is of this agent's cluster, and last heard from a leader at `led_at`.
  void OnOwnServer(const Addresses& members, std::optional<MonotonicTime> led_at);

  // FailedPrecondition, in words for operators, if the agent stays with `current`, which is empty
  // for a new agent.
  absl::Status Admit(const std::string& current, const Offer& offer, MonotonicTime now);
  // A server of another cluster, if retry_join has named only that one since the start.
  std::optional<std::string> FindConfigured(const std::string& current) const;
  // The cluster that it would move to if that were named; empty if there is none.
  const std::string& refused() const { return refused_; }

 private:
  bool IsListed(const std::string& address) const;
  bool IsOwnConfigured() const;
  bool HasTriedAll(MonotonicTime now) const;

  const ServerChoice& servers_;
  NamedServers named_;
  std::map<std::string, std::string> cluster_ids_;  // By address.
  // Where this agent's cluster may return. The addresses of retry_join, until it has answered.
  std::set<std::string> own_;
  bool has_own_answered_ = false, was_own_configured_ = false, was_own_removed_ = false;
  MonotonicTime led_at_ = MonotonicTime::InfinitePast();
  std::optional<std::set<std::string>> others_;  // The other servers then. Unknown after a start.
  std::set<std::string> tried_, leaderless_;     // Since then.
  std::string refused_;
};

}  // namespace pharos::cluster
