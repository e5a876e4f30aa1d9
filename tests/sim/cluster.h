// A cluster of servers on one thread, with a network, disks and clocks that fail as a seed says.
// The same seed gives the same run.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "cluster/paths/cluster_choice.h"
#include "cluster/raft/engine/memory_disk.h"
#include "cluster/raft/raft_node.h"
#include "tests/sim/linearizable.h"

namespace pharos::sim {

// Each key has a history. Of the registers, even ones are services and odd ones are keys.
inline constexpr size_t kRegisters = 4;
inline constexpr size_t kProbedKey = 0;
inline constexpr size_t kLockKey = kRegisters;

struct ClusterOptions {
  uint64_t seed = 1;
  int servers = 3;
  uint64_t fault_ms = 20'000;  // Faults for so long, then peace.
  uint64_t peace_ms = 60'000;  // At most.
  // An operator changes the cluster, one procedure after the other, while the faults go on.
  bool has_operator = false;
};

struct ClusterReport {
  std::string failure;                     // Empty: all held.
  std::map<std::string, uint64_t> counts;  // Of what happened, by kind.
};

class Cluster {
 public:
  explicit Cluster(const ClusterOptions& options);
  ~Cluster();

  // Runs to the end, checking after every step: at most one leader a term; logs match; every server
  // applies the same entry at an index; the cluster does not shrink by itself; it is not called
  // healthy while a member is down or does not vote; nobody moves to another cluster. And at the
  // end: the running servers are the voters, they have the same data, all sessions and lock-delays
  // have ended, and each key's history is linearizable, so that nothing acknowledged was lost and
  // the lock never had two holders.
  ClusterReport Run();

 private:
  class Server;
  friend class Server;

  // What must be the same on all servers with one cluster ID.
  struct Records {
    struct LogEntry {
      size_t hash;
      uint64_t after_term;  // Of the entry before it; 0: not known.
    };
    std::map<uint64_t, uint64_t> leader_of_term;
    std::map<uint64_t, size_t> entry_at;                       // Its hash, by index.
    std::map<std::pair<uint64_t, uint64_t>, LogEntry> log_at;  // By index and term.
  };

  // Empty where a request has failed or a read has not ended.
  using History = std::vector<std::optional<Operation>>;
  using Then = std::function<void(Operation::Result)>;

  void At(uint64_t delay_us, std::function<void()> what);
  absl::Time WallTime() const;
  // No server's clock advances more between two times than this one.
  uint64_t FastestClockUs(uint64_t at_us) const;
  void Fail(const std::string& why);

  // The network.
  void Deliver(Server& from, Server& to, peer::v1::Message message);
  void Transmit(Server& from, Server& to, uint64_t delay_us,
                std::function<void(cluster::RaftNode&)> receive);
  bool IsCut(const Server& from, const Server& to) const;
  void Isolate(const Server& server);
  uint64_t Delay();

  // Machines and their faults.
  Server& NewServer();
  std::vector<Server*> Wanted() const;
  Server& AnyOf(const std::vector<Server*>& servers);
  void Crash(Server& server);
  void StartServer(Server& server);
  void TickServer(Server& server);
  void Introduce(Server& server);
  void ScheduleFault();
  void DoFault();
  void EndFaults();
  void Heal();

  // agent.cc
  void RunAgent();
  // False if the agent leaves it.
  bool FollowServer(Server& server);

  // clients.cc
  void RunClient();
  void RunLockClient(size_t session);
  void CreateSession(Server& server);
  cluster::ReadMode AnyReadMode();
  void Write(Server& server, size_t key, Operation operation, const Then& then);
  void WriteUnrecorded(Server& server, size_t key);
  void Read(Server& server, size_t key, cluster::ReadMode mode, const Then& then);
  // A default read or a write that no client waits for.
  void Probe(Server& server, size_t key, Operation::Kind kind);
  static KeyState StateOf(Server& server, size_t key);

  // lease.cc
  void ScheduleLeaseFault();
  void DoLeaseFault(Server& leader);
  void ProbeNewLeader(Server& leader);
  void ProbeDeposedLeaders(size_t key);
  void NoteEarlyVote(const cluster::RaftEngine& receiver, const peer::v1::Raft& message);
  // For a default read that ends now, in microseconds.
  uint64_t StalenessAllowed(Server& server, uint64_t begun_us) const;

  // operator.cc
  void Operate();
  void BeginAction();
  void Retire(Server& server);
  void Replace(Server& lost, uint32_t shared);
  void ReplaceRapidly(int count);
  void ReturnRetired();
  void Leave(Server& server);
  void Recover();
  void Corrupt(Server& server);
  size_t ExpectedSize(size_t size) const;

  // mistakes.cc
  // Suspends the faults. The next step comes after that time, once the cluster is healthy.
  void AfterCalm(uint64_t calm_ms, std::function<void()> step);
  Server& AnyFollower();
  void Clone();
  void RollBack();
  void RunOtherCluster(bool is_drill);

  // invariants.cc
  // Of the cluster that clients use, in its latest term; null if there is none.
  Server* Leader() const;
  // Why the wanted servers are not the healthy voters; empty if they are.
  std::string WhyUnsettled() const;
  std::string DescribeServers() const;
  bool HasSessionTimers() const;
  bool HasUnappliedEntries() const;
  void CheckLeaders();
  void CheckMembership();
  void CheckLog(const Server& server);
  void CheckCounters(Server& server);
  void CheckHistory(Server& leader, size_t key);
  void FinalCheck();

  const ClusterOptions options_;
  Random random_;
  const int bootstrap_expect_;  // Of all servers; may be 0.
  uint64_t now_us_ = 0;
  uint64_t sequence_ = 0;
  uint64_t last_raft_id_ = 0;
  bool peace_ = false;
  bool is_calm_ = false;  // No faults begin, until the operator's next action.
  std::map<std::pair<uint64_t, uint64_t>, std::function<void()>> events_;  // By time and order.
  std::set<std::pair<int, int>> cuts_;        // What is sent from one to the other is lost.
  std::set<std::pair<int, int>> lease_cuts_;  // Likewise, until the fault ends.
  double drop_ = 0, duplicate_ = 0;
  std::map<std::string, Records> records_;  // By cluster ID.
  std::array<History, kLockKey + 1> histories_;
  std::vector<std::pair<uint64_t, uint64_t>> clock_jumps_;  // When and how far, in microseconds.
  // When a follower was last freed to vote before its election timeout had passed.
  uint64_t early_vote_us_ = 0;
  uint64_t clients_wait_until_us_ = 0;
  size_t last_session_ = 0;
  int64_t next_value_ = 1;
  ClusterReport report_;

  struct Agent {
    cluster::ServerChoice servers{"agent", {}, 0};
    cluster::ClusterChoice clusters{servers};
    std::optional<std::string> address;  // Of the server that it follows.
    std::string cluster_id;
    absl::Status refusal;  // Of the last server.
  } agent_;

  // Of the operator.
  std::string cluster_id_ = "cluster";  // Of the last recovery.
  std::string action_;                  // The last one.
  std::function<void()> next_step_;     // Called until it replaces itself; null: none is left.
  int settled_ticks_ = 0;               // In a row, since the faults ended.
  size_t voters_min_ = 0;               // Fewer voters than this are a failure.
  std::set<std::string> departed_;      // Node IDs, as gossip would tell them.
  std::vector<Server*> retired_;        // They keep their disks, and may return.
  uint64_t corrupted_at_ = 0;           // The index at which a server's state was changed.

  // Last, as stopping a server answers its clients.
  std::vector<std::unique_ptr<Server>> servers_;
};

}  // namespace pharos::sim
