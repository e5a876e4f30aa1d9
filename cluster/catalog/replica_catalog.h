// The catalog as an agent has it that is no server: a copy that follows a server's, from which
// everything is read, and changes that go to a server. While no server answers it stays as it is.
// Runs its parts on a thread of its own. Start reading at Settle.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "cluster/catalog/freshness_tracker.h"
#include "cluster/catalog/replica_saver.h"
#include "cluster/catalog/server_requests.h"
#include "cluster/members/dns_catalog.h"
#include "cluster/paths/path_finder.h"

namespace pharos::cluster {

struct ReplicaOptions {
  std::string datacenter;
  std::string node_name;
  uint64_t node_key = 0;          // As in cluster/members/node_contacts.h.
  DnsCatalog* dns = nullptr;      // Borrowed; may be null.
  std::string data_dir;           // Where the copy is kept; empty: nowhere.
  std::vector<std::string> join;  // Servers, HOST:PORT, for while none is known otherwise.
  // So long after the start, who tells of servers (gossip) has had the time to.
  absl::Duration join_after;
  bool is_restart_in_place = false;  // As in ClusterFacts.
  PeerTls tls;
  absl::Duration hold =
      absl::Seconds(7);  // That changes and reads wait for a server with a leader.
  absl::Duration max_stale =
      absl::InfiniteDuration();  // Beyond, nothing is answered from the copy.
  // There is no copy: a server is followed for what it says of itself, and takes changes.
  bool pulses_only = false;
  uint64_t queue_bytes = kDefaultQueueBytes;
  // Told the ACL settings of each server that is followed, before anything of its catalog is
  // published. On the replica's thread; may be null.
  std::function<void(const ServersAcls&)> on_acls;
  CatalogFollower::OwnTokens own_tokens;  // Called on the replica's thread; may be null.
};

class ReplicaCatalog : public CatalogAccess, public PathFinder {
 public:
  // With a copy on disk it has that from the beginning. `clock` is borrowed. InvalidArgument for
  // TLS files that cannot be used; a copy that cannot be read is said in the log, and is none.
  static absl::StatusOr<std::unique_ptr<ReplicaCatalog>> Start(ReplicaOptions options,
                                                               const Clock& clock);
  // Writes the copy, and answers all that waits with Unavailable or Unknown.
  void Stop();
  ~ReplicaCatalog() override { Stop(); }

  // What gossip says of the server at the address (IP:PORT): how it is, or that it has left for
  // good. From any thread.
  void OnServer(const std::string& address, bool alive, const std::string& cluster_id);
  void OnServerGone(const std::string& address);
  void OnJoin(const JoinResult& join);
  void OnMember(const ClusterChoice::Member& member);
  // What the servers are told about this agent's gossip. From any thread.
  void SetUnreachable(bool is_unreachable);
  // Both as in ClusterChoice.
  bool refuses_servers() const { return refuses_servers_; }
  bool needs_names() const { return needs_names_; }
  // Empty if it has none yet. From any thread.
  std::string cluster_id() const;
  // Without a copy: calls `apply` on the replica's thread with changes of this agent's own node
  // that no server takes, for them to be seen all the same.
  Subscription OnOwnChange(std::function<void(const catalog::v1::Command&)> apply) {
    return own_changes_.Add(std::move(apply));
  }
  const registry::SharedFreshness& freshness() const override { return freshness_.shared(); }

  // How this agent does with the servers, for people who ask why its catalog is old.
  struct Reach {
    MonotonicTime fresh_at;  // When the catalog was last as new as it gets; infinite past: never.
    // While none with a leader is followed: those that were tried, and what was wrong with each.
    std::map<std::string, std::string> unreached;  // By IP:PORT.
  };
  // Waits for the replica's thread.
  Reach reach() const;

  // PathFinder: whatever the datacenter, the server that is followed asks on.
  std::vector<std::string> Datacenters() const override;
  bool IsComplete() const override;
  bool HasLeft(const std::string& datacenter) const override;
  std::optional<Path> PathTo(const std::string& datacenter, const std::string& except) override;
  void OnFailed(const std::string&, const std::string&) override {}
  void OnGood(const std::string&, const std::string&) override {}
  uint64_t cluster_changes() const override { return cluster_changes_; }
  bool uses_own_servers() const override { return true; }
  void OnPathWanted() override { wanted_at_.store(MonotonicTime::Now()); }

  // CatalogAccess. Changes of this agent's own node are seen here also while no server takes them.
  using CatalogAccess::Propose;
  void Propose(catalog::v1::Command command, Author author, Done done) override {
    proposals_.Add(std::move(command), std::move(author), std::move(done));
  }
  bool IsReadable(ReadMode mode) const override { return mode == ReadMode::kStale; }
  void WhenReadable(ReadMode mode, StatusDone done) override;
  Subscription Subscribe(Observer observer) override {
    return published_changes_.Add(std::move(observer));
  }
  Subscription OnCaughtUp(std::function<void()> listener) override;
  const Published<registry::Snapshot>& published() const override { return follower_.published(); }
  bool has_leader() const override { return has_leader_.load(std::memory_order_acquire); }
  bool is_leader() const override { return false; }
  absl::Duration last_contact() const override {
    return std::max(MonotonicTime::Now() - leader_contact_.load(), absl::ZeroDuration());
  }
  void WithStatus(View view, std::function<void(ConsensusStatus)> done) override;
  ConsensusStatus status() override;
  const ReplicaCounters* replica_counters() const override { return &replica_counters_; }

 private:
  ReplicaCatalog(ReplicaOptions options, const Clock& clock);

  // All below on the replica's thread.
  void Open();
  // After each event, once: publishes, answers who waits for that, and sends on what waits.
  void Settle();
  void Tick();
  // Brings the next tick forward if something is waiting for a deadline.
  void ScheduleTick();
  void OnResponse(const peer::v1::FollowResponse& response);
  void OnPulse(const peer::v1::Pulse& pulse);
  void OnServerLost();
  // Whether the server that has sent it may be followed.
  absl::Status CheckPulse(const peer::v1::Pulse& pulse);
  // Whether the rest of a catalog may be received beside the present one.
  absl::Status CheckMemory(const peer::v1::ImagePart& part);
  absl::Status Admit(const std::string& offered_id);
  void SetClusterId(const std::string& id);
  void StoreClusterId() const;
  // Stores and reports the start or end of a provisional move.
  void RecordFormerCluster(MonotonicTime now);
  void RecordPoolCluster();
  // Acts on an error of `follower_`, or of CheckPulse. `is_new_divergence`: the whole is wanted.
  void LeaveServer(const absl::Status& why, bool is_new_divergence);
  void Publish();
  void Drain();
  // False if it may be possible later.
  bool ApplyLocally(const catalog::v1::Command& command);
  bool IsOwn(const catalog::v1::Command& command) const;
  bool IsLed() const;
  ConsensusStatus MakeStatus() const;
  uint64_t seen_index() const { return options_.pulses_only ? UINT64_MAX : follower_.index(); }

  const ReplicaOptions options_;
  const Clock& clock_;
  ReplicaCounters replica_counters_;
  FreshnessTracker freshness_{"agent.client", options_.max_stale};
  AtomicTime leader_contact_{MonotonicTime::Now()};  // Of the followed server.
  AtomicTime wanted_at_;                             // When a request last needed a server.
  std::atomic<bool> has_leader_{false}, refuses_servers_{false}, needs_names_{false};
  std::atomic<uint64_t> cluster_changes_{0};
  mutable Mutex mutex_;
  std::vector<std::string> datacenters_ ABSL_GUARDED_BY(mutex_);
  bool complete_ ABSL_GUARDED_BY(mutex_) = false;  // There are no others.
  std::string followed_ ABSL_GUARDED_BY(mutex_);   // The address; empty: nobody.
  bool followed_has_leader_ ABSL_GUARDED_BY(mutex_) = false;
  std::string cluster_id_ ABSL_GUARDED_BY(mutex_);
  PeerCalls calls_;
  mutable net::CallLoop loop_{"replica"};

  // Of the replica's thread.
  CatalogFollower follower_;
  ClusterChoice::Offer offer_;                            // Of the present stream.
  MonotonicTime led_at_ = MonotonicTime::InfinitePast();  // The last pulse with a recent leader.
  // Nothing while the server has a leader, and the copy has all that the server has announced.
  std::optional<MonotonicTime> behind_since_ = MonotonicTime::Now() + options_.join_after;
  std::string recorded_former_id_;
  std::string pool_cluster_id_;
  uint64_t used_before_image_bytes_ = 0;
  bool is_unreachable_ = false;
  ServerLink link_;
  ServerRequests requests_;
  std::unique_ptr<ReplicaSaver> saver_;  // Null: there is no copy on disk.
  Signal<const registry::Changes&> published_changes_;
  Signal<> caught_up_;
  Signal<const catalog::v1::Command&> own_changes_;
  bool is_closing_ = false;
  MonotonicTime tick_at_;
  ProposalQueue proposals_;
  Subscription feeding_dns_;
  bool stopped_ = false;
};

}  // namespace pharos::cluster
