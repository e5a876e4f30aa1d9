// The catalog as an agent has it that is no server: a copy that follows a server's, from which
// everything is read, and changes that go to a server. While no server answers it stays as it is.
// Runs CatalogFollower and ServerChoice on a thread of its own. Start reading at Settle.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "acl/policy.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/mutex.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/proposal_queue.h"
#include "cluster/catalog/replica_files.h"
#include "cluster/follow/catalog_follower.h"
#include "cluster/follow/freshness_limits.h"
#include "cluster/follow/path_finder.h"
#include "cluster/follow/server_choice.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/peer_tls.h"
#include "proto/peer.pb.h"
#include "registry/freshness.h"

namespace pharos::cluster {

struct ReplicaOptions {
  std::string datacenter;
  std::string node_name;
  std::string data_dir;           // Where the copy is kept; empty: nowhere.
  std::vector<std::string> join;  // Servers, HOST:PORT, for while none is known otherwise.
  // So long after the start, who tells of servers (gossip) has had the time to.
  absl::Duration join_after;
  PeerTls tls;
  absl::Duration hold =
      absl::Seconds(7);  // That changes and reads wait for a server with a leader.
  absl::Duration max_stale =
      absl::InfiniteDuration();  // Beyond, nothing is answered from the copy.
  // There is no copy: a server is followed for what it says of itself, and takes changes.
  bool pulses_only = false;
  uint64_t queue_bytes = kDefaultQueueBytes;
  // Told the ACL policy of each server that is followed, before anything of its catalog is
  // published. On the replica's thread; may be null.
  std::function<void(acl::Policy)> on_policy;
  CatalogFollower::OwnTokens own_tokens;  // Called on the replica's thread; may be null.
};

class ReplicaCatalog : public CatalogAccess, public PathFinder {
 public:
  // Reads that wait at one time; one more is refused with ResourceExhausted.
  static constexpr size_t kReadsMax = 16384;
  // Requests with changes that are on their way to a server, commands in one, and octets of them.
  static constexpr size_t kWritesMax = 8;
  static constexpr size_t kWriteCommandsMax = 512;
  static constexpr size_t kWriteOctetsMax = size_t{1} << 20;
  // A server that is silent for longer is left for another.
  static constexpr uint64_t kSilentMs = 4'000;
  // For so long without a server, nothing is called stale: a move takes less.
  static constexpr uint64_t kMoveMs = kFindServerMs;
  // After so long without one, changes of this agent's own node are seen here though no server has
  // made them. Not before, or they would come, go and come again with every move.
  static constexpr uint64_t kCutOffMs = kOwnChangesAfterMs;
  // A server that has not heard of a leader for so long is one that others may have left behind;
  // and for so long, it is left for another.
  static constexpr uint64_t kLeaderlessMs = kStaleAfterMs;
  static constexpr uint64_t kLeaderlessMaxMs = 15'000;
  // How often the copy is written at most, if it has changed.
  static constexpr uint64_t kKeepMs = 10'000;

  // With a copy on disk it has that from the beginning. `clock` is borrowed. InvalidArgument for
  // TLS files that cannot be used; a copy that cannot be read is said in the log, and is none.
  static absl::StatusOr<std::unique_ptr<ReplicaCatalog>> Start(ReplicaOptions options,
                                                               const Clock& clock);
  // Writes the copy, and answers all that waits with Unavailable or Unknown.
  void Stop();
  ~ReplicaCatalog() override { Stop(); }

  // What gossip says of the server at the address (IP:PORT): how it is, or that it has left for
  // good. From any thread.
  void OnServer(const std::string& address, bool alive);
  void OnServerGone(const std::string& address);
  // Without a copy: calls `apply` on the replica's thread with changes of this agent's own node
  // that no server takes, for them to be seen all the same.
  Subscription OnOwnChange(std::function<void(const catalog::v1::Command&)> apply) {
    return own_changes_.Add(std::move(apply));
  }
  const registry::SharedFreshness& freshness() const { return freshness_; }

  // How this agent does with the servers, for people who ask why its catalog is old.
  struct Reach {
    MonotonicTime fresh_at;  // When the catalog was last as new as it gets; infinite past: never.
    // While none with a leader is followed: those that were tried, and what was wrong with each.
    std::map<std::string, std::string> unreached;  // By IP:PORT.
  };
  static constexpr std::string_view kKnowsNoLeader = "has no leader";
  // Waits for the replica's thread.
  Reach reach() const;

  // PathFinder: whatever the datacenter, the server that is followed asks on.
  std::vector<std::string> Datacenters() const override;
  bool IsComplete() const override;
  bool HasLeft(const std::string& datacenter) const override;
  std::optional<Path> PathTo(const std::string& datacenter, const std::string& except) override;
  void OnFailed(const std::string&, const std::string&) override {}
  void OnGood(const std::string&, const std::string&) override {}

  // CatalogAccess. Changes of this agent's own node are seen here also while no server takes them.
  using CatalogAccess::Propose;
  void Propose(catalog::v1::Command command, Author author, Done done) override;
  bool IsReadable(ReadMode mode) const override { return mode == ReadMode::kStale; }
  void WhenReadable(ReadMode mode, StatusDone done) override;
  Subscription Subscribe(Observer observer) override {
    return published_changes_.Add(std::move(observer));
  }
  Subscription OnCaughtUp(std::function<void()> listener) override;
  const Published<registry::Snapshot>& published() const override { return follower_->published(); }
  Knowledge knowledge() const override { return knowledge_.load(std::memory_order_relaxed); }
  bool has_leader() const override { return has_leader_.load(std::memory_order_relaxed); }
  bool is_leader() const override { return false; }
  absl::Duration last_contact() const override;
  void WithStatus(View view, std::function<void(ConsensusStatus)> done) override;
  ConsensusStatus status() override;
  const ReplicaCounters* replica_counters() const override { return &replica_counters_; }

 private:
  struct Remote;
  struct Queued {
    catalog::v1::Command command;
    acl::v1::Author author;
    Done done;
    uint64_t deadline_ms;
    bool applied_here = false;
  };
  struct WaitingRead {
    ReadMode mode;
    uint64_t deadline_ms;
    std::optional<uint64_t> index;  // From which on it sees enough; unset until a server says so.
    StatusDone done;
  };
  // A change that was made, and is answered once it is seen here.
  struct Outcome {
    uint64_t index;
    uint64_t deadline_ms;
    Done done;
  };

  ReplicaCatalog(ReplicaOptions options, const Clock& clock);
  absl::Status Open();
  void LoadKept();

  // All below on the replica's thread.
  // After each event, once: publishes, answers who waits for that, and sends on what waits.
  void Settle();
  void Tick();
  void Follow(const std::string& address);
  void LeaveServer();
  void OnNoServer();
  // The server that is followed was tried in vain.
  void AddUnreached(std::string_view why);
  void OnResponse(uint64_t number, const peer::v1::FollowResponse& response);
  void TakePolicy() const;
  void FollowAnew(const absl::Status& why);
  void OnStreamEnded(uint64_t number, const absl::Status& why);
  void Publish();
  void AnswerVisible();
  void Drain();
  absl::Status CheckServersRead(const catalog::v1::Command& command) const;
  void PumpWrites();
  void OnWritten(std::vector<Queued> batch, const absl::StatusOr<peer::v1::WriteResult>& result);
  void PumpReads();
  void OnReadIndex(std::vector<WaitingRead> reads,
                   const absl::StatusOr<peer::v1::ReadIndexResult>& result);
  void Expire();
  void ApplyLocally(Queued& queued);
  bool IsOwn(const catalog::v1::Command& command) const;
  void SetFreshness();
  void Keep(bool last);
  ConsensusStatus MakeStatus() const;
  bool HasSeen(uint64_t index) const { return options_.pulses_only || index <= follower_->index(); }
  bool is_following() const { return stream_ != nullptr && heard_from_stream_; }

  const ReplicaOptions options_;
  const Clock& clock_;
  const uint64_t started_ms_;
  std::atomic<int64_t> kept_age_ms_ = 0;  // Of the copy on disk, at the start.
  ReplicaCounters replica_counters_;
  registry::SharedFreshness freshness_{registry::Freshness::kFresh};
  std::atomic<Knowledge> knowledge_{Knowledge::kNothing};
  std::atomic<bool> has_leader_{false};
  std::atomic<uint64_t> contact_ms_{0};  // When the leader was last heard of, by way of a server.
  mutable Mutex mutex_;
  std::vector<std::string> datacenters_ ABSL_GUARDED_BY(mutex_);
  bool complete_ ABSL_GUARDED_BY(mutex_) = false;  // There are no others.
  std::string followed_ ABSL_GUARDED_BY(mutex_);   // The address; empty: nobody.
  PeerCalls calls_;

  // Of the replica's thread.
  std::unique_ptr<CatalogFollower> follower_;
  ServerChoice choice_;
  std::shared_ptr<Remote> remote_;               // The server that is followed, or was last.
  std::shared_ptr<grpc::ClientContext> stream_;  // That of its stream; null: there is none.
  uint64_t streams_ = 0;                         // The number of the present one.
  bool heard_from_stream_ = false;
  bool connects_anew_ = false;
  bool following_ = false;     // The catalog is a server's.
  uint64_t cut_off_ms_ = 0;    // Since when it is not.
  uint64_t confirmed_ms_ = 0;  // When a leader last confirmed the catalog; 0: not since the start.
  uint64_t heard_ms_ = 0;
  uint64_t leader_heard_ms_ = 0;  // By whichever server is, or was, followed.
  uint64_t led_ms_ = 0;           // The same by the present one; or when that began.
  std::map<std::string, std::string> unreached_;  // As in Reach.
  uint64_t better_asked_ms_ = 0;
  bool closing_ = false;
  std::deque<Queued> waiting_;
  size_t writes_ = 0;
  std::deque<Outcome> outcomes_;
  std::vector<WaitingRead> reads_;           // For which no server was asked yet.
  std::vector<WaitingRead> applying_reads_;  // Which wait for the index.
  bool asking_[2] = {false, false};          // By whether it is a consistent read.
  Signal<const registry::Changes&> published_changes_;
  Signal<> caught_up_;
  Signal<const catalog::v1::Command&> own_changes_;
  std::unique_ptr<LoopTimer> ticker_;
  // When the catalog was last known to be as new as it gets: on the wall clock, to outlast a
  // restart.
  MonotonicTime fresh_at_ = MonotonicTime::InfinitePast();
  uint64_t kept_index_ = 0, kept_ms_ = 0, stamped_ms_ = 0;
  bool keeping_ = false;
  std::unique_ptr<ReplicaFiles> files_;  // Null: none. Of keep_loop_ while keeping_.
  std::unique_ptr<Loop> keep_loop_;      // Writes the copy, which takes a while.
  std::unique_ptr<Loop> loop_;
  ProposalQueue proposals_;
  bool stopped_ = false;
};

}  // namespace pharos::cluster
