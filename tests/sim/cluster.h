// A cluster of servers on one thread, with a network, disks and clocks that fail as a seed says.
// The same seed gives the same run.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "cluster/raft/memory_disk.h"
#include "cluster/raft/raft_node.h"
#include "tests/sim/linearizable.h"

namespace pharos::sim {

struct ClusterOptions {
  uint64_t seed = 1;
  int servers = 3;
  uint64_t fault_ms = 20'000;  // Faults for so long, then peace.
  uint64_t peace_ms = 60'000;  // At most.
  int keys = 4;                // Registers: even ones are services, odd ones are keys.
  // An operator changes the cluster, one procedure after the other, while the faults go on.
  bool has_operator = false;
};

struct ClusterReport {
  std::string failure;  // Empty: all held.
  uint64_t acknowledged = 0, unknown = 0, refused = 0, reads = 0;
  uint64_t crashes = 0, cuts = 0, leaders = 0, snapshots_installed = 0;
  std::map<std::string, uint64_t> actions;  // Of the operator, by kind.
};

class Cluster {
 public:
  explicit Cluster(const ClusterOptions& options);
  ~Cluster();

  // Runs to the end, checking after every step: at most one leader a term; logs match; every server
  // applies the same entry at an index; the cluster does not shrink by itself; it is not called
  // healthy while a member is down or does not vote. And at the end: the running servers are the
  // voters, they have the same data, and each register's history is linearizable, so that nothing
  // acknowledged was lost.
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

  void At(uint64_t delay_us, std::function<void()> what);
  absl::Time WallTime() const;
  void Fail(const std::string& why);

  // The network.
  void Deliver(Server& from, Server& to, const peer::v1::Message& message);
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
  void TickServer(Server& server, uint64_t incarnation);
  void Introduce(Server& server);
  void ScheduleFault();
  void DoFault();
  void Heal();

  // clients.cc
  void RunClient();
  void Write(Server& server, int key, const std::function<void()>& then);
  void Read(Server& server, int key, const std::function<void()>& then);
  void UseSession(Server& server);
  static int64_t ValueOf(Server& server, int key);

  // operator.cc
  void Operate();
  void BeginAction();
  void Retire(Server& server);
  void Replace(Server& lost, uint32_t shared);
  void ReturnRetired();
  void Leave(Server& server);
  void Recover();
  void Corrupt(Server& server);
  size_t ExpectedSize(size_t size) const;

  // invariants.cc
  // Of the cluster that clients use, in its latest term; null if there is none.
  Server* Leader() const;
  // Why the wanted servers are not the healthy voters; empty if they are.
  std::string WhyUnsettled() const;
  void CheckLeaders();
  void CheckMembership();
  void CheckLog(const Server& server);
  void FinalCheck();

  const ClusterOptions options_;
  Random random_;
  const int bootstrap_expect_;  // Of all servers; may be 0.
  uint64_t now_us_ = 0;
  uint64_t sequence_ = 0;
  uint64_t last_raft_id_ = 0;
  bool peace_ = false;
  std::map<std::pair<uint64_t, uint64_t>, std::function<void()>> events_;  // By time and order.
  std::set<std::pair<int, int>> cuts_;  // What is sent from one to the other is lost.
  double drop_ = 0, duplicate_ = 0;
  std::map<std::string, Records> records_;         // By cluster ID.
  std::vector<std::vector<Operation>> histories_;  // Of each key.
  int64_t next_value_ = 1;
  ClusterReport report_;

  // Of the operator.
  std::string cluster_id_ = "cluster";  // Of the last recovery.
  std::string action_;                  // The last one.
  std::function<bool()> next_step_;     // Called until it returns true; null: none is left.
  int settled_ticks_ = 0;               // In a row, since the faults ended.
  size_t voters_min_ = 0;               // Fewer voters than this are a failure.
  std::set<std::string> departed_;      // Node IDs, as gossip would tell them.
  std::vector<Server*> retired_;        // They keep their disks, and may return.
  uint64_t corrupted_at_ = 0;           // The index at which a server's state was changed.

  // Last, as stopping a server answers its clients.
  std::vector<std::unique_ptr<Server>> servers_;
};

}  // namespace pharos::sim
