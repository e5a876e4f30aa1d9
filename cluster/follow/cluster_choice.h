// Decides whether a client agent may leave its cluster for the one that a server offers
// (docs/decisions/0051-replacing-what-works.md). It does no I/O and reads no clock.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/times.h"
#include "cluster/follow/server_choice.h"
#include "cluster/raft/replacement.h"

namespace pharos::cluster {

class ClusterChoice {
 public:
  struct Offer {
    std::string address;
    Provenance catalog;
    // Since its cluster was founded, recovered or restored. Servers before 0.4.0 do not say.
    std::optional<absl::Duration> age;
  };

  // `servers` is borrowed.
  explicit ClusterChoice(const ServerChoice& servers)
      : servers_(servers), own_(servers.join().begin(), servers.join().end()) {}

  // The stored catalog was current at that time.
  void OnLoaded(MonotonicTime current_at) { led_at_ = current_at; }
  // Before each attempt to follow a server.
  void OnAttempt(const std::string& address);
  // The server belongs to this agent's cluster, and has no leader.
  void OnLeaderless(const std::string& address) { leaderless_.insert(address); }
  // The same, and it last heard from the leader of `members` at that time.
  void OnLed(const std::vector<std::string>& members, MonotonicTime at);
  // The server has left the gossip pool.
  void Forget(const std::string& address);

  // FailedPrecondition, in words for operators, if the agent must keep `current`.
  absl::Status Admit(const Provenance& current, const Offer& offer, MonotonicTime now);
  // For an agent that has no cluster yet: prefers the cluster of the servers in retry_join.
  absl::Status AdmitFirst(const std::vector<std::string>& members) const;

 private:
  bool HasTriedAll(MonotonicTime now) const;

  const ServerChoice& servers_;
  // The addresses at which this agent's cluster may return. Those of retry_join, until it is led.
  std::set<std::string> own_;
  // Since it was last led.
  std::set<std::string> tried_, leaderless_;
  MonotonicTime led_at_ = MonotonicTime::InfinitePast();
  bool was_led_ = false;  // Since the start.
};

}  // namespace pharos::cluster
