// Collects what a client agent knows of its cluster and of others, for JudgeCluster. It does no I/O
// and reads no clock.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/times.h"
#include "cluster/paths/cluster_rule.h"
#include "cluster/paths/named_servers.h"
#include "cluster/paths/server_choice.h"

namespace pharos::cluster {

class ClusterChoice {
 public:
  using Addresses = std::vector<std::string>;
  using NodeIds = std::map<std::string, std::string>;  // Of servers, by address.
  struct Offer {
    std::string cluster_id;
    Addresses servers;  // The one that offers it comes first.
    bool has_leader = false;
    std::optional<absl::Duration> age;  // As in Pulse; unknown until one has the cluster ID.
    NodeIds node_ids = {};
  };
  // A server or client agent in the pool.
  struct Member {
    std::string name, address;  // IP:PORT, with any port.
    std::string cluster_id;
    MemberJoin join = {};
    bool has_left = false;
  };

  // `servers` is borrowed.
  explicit ClusterChoice(const ServerChoice& servers)
      : servers_(servers), own_(servers.join().begin(), servers.join().end()) {}

  // The stored cluster last had a leader at that time.
  void OnLoaded(MonotonicTime led_at) { led_at_ = led_at; }
  // As ClusterFacts::is_restart_in_place.
  void SetRestartInPlace(bool value) { is_restart_in_place_ = value; }
  void SetFormer(FormerCluster former) { former_ = std::move(former); }
  // The servers of this agent's cluster, as its stored catalog or one of them lists them.
  void SetOwnNodeIds(NodeIds ids) { own_node_ids_ = std::move(ids); }
  void OnMember(const std::string& current, const Member& member, MonotonicTime now);
  bool knows_other_servers() const { return others_ && !others_->empty(); }
  void OnJoin(JoinResult join, MonotonicTime now) { named_.Add(std::move(join), now); }
  // From gossip: the server's cluster, or that it has left.
  void SetCluster(const std::string& address, const std::string& cluster_id);
  void Forget(const std::string& address);
  // As ServerChoice::Pick. But after another cluster's first answer, all servers that may be this
  // agent's come next, and then that cluster again, regardless of their back-off.
  std::optional<std::string> NextServer(MonotonicTime now);
  // Before each attempt to follow a server.
  void OnAttempt(const std::string& address);
  // The first of `members` is of this agent's cluster, and last heard from a leader at `led_at`.
  void OnOwnServer(const Addresses& members, std::optional<MonotonicTime> led_at);

  // FailedPrecondition, in words for operators, if the agent stays with `current`, which is empty
  // for a new agent.
  absl::Status Admit(const std::string& current, const Offer& offer, MonotonicTime now);
  // The agent has left `former_id` for the cluster that was admitted last.
  void OnMoved(const std::string& former_id, MonotonicTime now);
  // A server of another cluster, if retry_join has named only that one since the start.
  std::optional<std::string> FindConfigured(const std::string& current) const;
  // A server of a cluster for which the agent would leave `current`, although that has a leader.
  std::optional<std::string> FindPreferred(const std::string& current, MonotonicTime now) const;
  // The cluster that it would move to if that were named; empty if there is none.
  const std::string& refused() const { return refused_; }
  // Whether it has lost its servers, and refuses another cluster or waits before it moves there.
  bool refuses_servers() const { return is_waiting_ || !refused_.empty(); }
  // Whether a server of that cluster is alive in the gossip pool.
  bool IsInPool(const std::string& cluster_id) const;
  const FormerCluster& former() const { return former_; }
  // Whether its next decision depends on what retry_join resolves to now.
  bool NeedsNames(MonotonicTime now) const { return !reached_.empty() || former_.MayReturn(now); }

 private:
  // Another cluster that has kept answering since this agent's own last had a leader.
  struct Reached {
    std::string address;  // Where it last did.
    MonotonicTime at;
    absl::Duration total = absl::ZeroDuration();
    int unanswered = 0;  // Attempts at that address since, including the current one.
  };

  absl::Status AdmitFirst(const Offer& offer, MonotonicTime now) const;
  void OnOtherCluster(const std::string& current, const Offer& offer, MonotonicTime now);
  ClusterFacts FactsOf(const std::string& current, const Offer& offer, MonotonicTime now) const;
  ClusterFacts::Own OwnState(MonotonicTime now) const;
  bool IsListed(const std::string& address) const;
  bool IsNamed(const std::string& current, const Offer& offer, MonotonicTime now) const;
  bool IsOwnConfigured() const;
  // For an agent that has not reached its cluster since the start.
  bool MayOwnBeConfigured(const std::string& current, const Offer& offer) const;
  std::optional<std::string> FindUntried() const;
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
  std::map<std::string, Reached> reached_;       // Since then, by cluster ID.
  std::set<std::string>
      at_own_addresses_;  // Since then: clusters with a member at such an address.
  NodeIds own_node_ids_, former_node_ids_;
  bool is_restart_in_place_ = false;
  std::string retry_;  // The address of that first answer, until it is tried again.
  std::string refused_;
  bool is_admitted_provisionally_ = false, is_waiting_ = false;
  FormerCluster former_;
};

}  // namespace pharos::cluster
