// Which servers make up the cluster, as one of them sees to it: finds the others, begins a cluster
// with them, and leaves. The decisions are Joining's and PoolWatch's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/threads/loop.h"
#include "base/times.h"
#include "cluster/members/node_claims.h"
#include "cluster/members/pool_watch.h"
#include "cluster/peer/peer_client.h"
#include "cluster/raft/raft_node.h"
#include "cluster/raft/servers/joining.h"
#include "cluster/raft/servers/memory_quorum.h"

namespace pharos::cluster {

// On the raft thread, unless a method says otherwise.
class Membership {
 public:
  using StatusDone = std::function<void(absl::Status)>;
  struct Host {
    std::function<bool()> is_started;           // Also true while the engine is stopped.
    std::function<void(bool bootstrap)> start;  // Called once enough servers are found.
    std::function<std::string()> cluster_id;
    std::function<void(const std::vector<peer::v1::Server>&)> keep_peers;
    // This server knows no cluster and cannot store, and has found one that it can observe.
    std::function<void(const std::string& cluster_id)> observe;
    // The cluster was recovered without this server, which is to observe the recovered one.
    std::function<void(const std::string& cluster_id, const std::string& why)> stand_down;
    // Undoes that, because its former cluster has a leader.
    std::function<void()> return_to_former;
    // Another server keeps the Raft ID that both have.
    std::function<void(const std::string& why)> yield_raft_id;
    // This server, which is in memory, is to discard its catalog and join that cluster.
    std::function<void(const std::string& cluster_id)> merge_into;
    // This server, which is in memory, is to keep its catalog and become the only member.
    std::function<void()> recover_in_memory;
    // Since this server last knew of a leader, also before its start.
    std::function<absl::Duration()> leaderless;
  };
  // All borrowed: `client` until Stop, the others for as long as the loop runs.
  struct Parts {
    Loop& loop;
    RaftNode& node;
    const NodeClaims& claims;
    PeerClient* client;  // Null: this server stays alone.
    Host host;
  };

  // `join` and `bootstrap` are Joining's.
  Membership(Parts parts, std::vector<std::string> join, bool bootstrap);

  // After the node was made or reset, with the servers that its disk names.
  void OnOpened(const std::vector<peer::v1::Server>& peers);
  // FailedPrecondition if a server with this one's Raft id runs where this one last did. If the
  // address has changed, waits up to two seconds. From another thread, before this server listens.
  absl::Status CheckIsNoCopy();
  // Whether the engine may start before any other server has answered.
  bool MayStartAtOnce() const;
  // Looks for other servers until Stop.
  void StartSeeking();
  void Stop();
  // The answer to a server that looks for others.
  peer::v1::IntroduceResponse Answer(const peer::v1::IntroduceRequest& request);
  // As Joining::WhyNoElection.
  std::string WhyNoElection() const;
  // Whether another server has a leader that does not reach this one.
  bool IsLeaderElsewhere() const;
  // Which servers the gossip pool has.
  PoolView pool_view() const;
  // Servers in that pool which have a catalog of their own, in words for operators; empty: none.
  std::string DescribeOtherClusters() const;
  // Call it at least once a second. Deals with servers that are outside the pool.
  void WatchPool();

  // Asks the server that gossip names at IP:PORT who it is. From any thread.
  void Learn(const std::string& address);
  // The node IDs of the servers that have left the gossip pool. From any thread.
  void SetDeparted(std::set<std::string> node_ids);
  // Asks the leader for a change of the servers. From any thread; `done` on the raft thread.
  // Unavailable without a leader, NotFound for a server that is no member.
  void Change(peer::v1::MembershipRequest request, StatusDone done);
  // Returns whether a quorum is known to remain after this server stops, or with `leaves` after its
  // removal. If so, a leader first transfers the leadership. From any thread but the raft thread.
  bool StepDown(bool leaves, MonotonicTime deadline);
  // Hands the lead over and takes this server out of the cluster; the only server stays. Waits for
  // at most `timeout`. From any thread but the raft thread.
  absl::Status Leave(absl::Duration timeout);

 private:
  using OnAnswer = std::function<void(const peer::v1::IntroduceResponse&)>;

  Joining::Own OwnState() const;
  void Seek();
  void RecoverInMemoryIfDue();
  // If the server answers, calls `on_answer` on the raft thread.
  void Introduce(const Joining::Ask& ask, OnAnswer on_answer);
  void NoticeCluster(const peer::v1::IntroduceResponse& answer);
  void NoticeRecovery(const peer::v1::IntroduceResponse& answer);
  void NoticeSharedRaftId(const peer::v1::IntroduceResponse& answer);
  // Learns of a server of this cluster. One with this server's Raft ID is asked whether it runs.
  void Meet(const peer::v1::Server& server, bool alive);
  void KeepPeers();

  Loop& loop_;
  RaftNode& node_;
  const NodeClaims& claims_;
  PeerClient* client_;
  const Host host_;
  uint64_t raft_id_;
  Joining joining_;
  MemoryQuorum memory_quorum_;
  PoolWatch pool_watch_;
  uint64_t pool_watched_ms_ = 0;
  uint64_t warn_at_ms_ = 0;         // Of WhyNoElection.
  std::set<std::string> suspects_;  // Addresses at which this server's Raft ID may be in use.
  std::string former_cluster_id_;   // While it has stood down.
  // When another server of its own cluster last had a leader.
  MonotonicTime peer_led_at_ = MonotonicTime::InfinitePast();
  // `NAME at ADDRESS` of such servers, with when each last answered. No more than the pool has.
  std::map<std::string, uint64_t> of_other_clusters_;
  bool leaving_ = false;
  std::string last_address_;  // Of this server, before the start.
  std::string kept_peers_;    // As they are on disk.
  std::unique_ptr<LoopTimer> seeker_;
};

}  // namespace pharos::cluster
