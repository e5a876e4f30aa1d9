// The catalog as this agent has it: to read, to change and to wait for. A server's is
// ServerCatalog, a client agent's is ReplicaCatalog; whoever serves it to others needs not know
// which.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/counter.h"
#include "base/subscription.h"
#include "base/threads/published.h"
#include "cluster/follow/catalog_stream.h"
#include "cluster/raft/engine/raft_engine.h"
#include "cluster/raft/pending_requests.h"
#include "cluster/raft/servers/autopilot.h"
#include "proto/acl.pb.h"
#include "proto/catalog.pb.h"
#include "proto/peer.pb.h"
#include "registry/snapshot/changes.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

class KeyAccess;
class ServerAdmin;

// Counted since the start; any thread may read them.
struct ConsensusCounters {
  std::atomic<uint64_t> proposals{0}, refused{0}, publications{0}, inbox_dropped{0};
  // As they were after the last event of the raft thread.
  std::atomic<uint64_t> term{0}, commit_index{0}, applied_index{0}, last_index{0};
  std::atomic<uint64_t> snapshot_index{0}, voters{0}, failure_tolerance{0};
  std::atomic<uint64_t> verified_index{0}, messages_invalid{0};
  std::atomic<bool> healthy{false}, is_storing{true};
  std::atomic<uint64_t> leader_changes{0}, forwarded{0}, unknown_outcomes{0}, confirm_rounds{0};
  std::atomic<uint64_t> became_leader{0}, became_candidate{0};
  std::atomic<uint64_t> snapshots_taken{0}, snapshots_installed{0}, snapshots_sent{0};
  std::atomic<uint64_t> messages_dropped{0}, disk_full{0}, snapshots_failed{0};
  std::atomic<uint64_t> log_bytes{0}, proposal_bytes{0}, expired_sessions{0};
  std::atomic<uint64_t> state_bytes{0}, state_bytes_max{0}, state_refused{0};
  // From a proposal until it is visible: of all, and of those that register or deregister.
  DurationHistogram commit, registration, deregistration;
};

// Of an agent that follows the catalog of others; counted since the start, for any thread.
struct ReplicaCounters {
  // 1 while a server is followed, and how old what it last said is.
  std::atomic<uint64_t> connected{0}, has_catalog{0}, index{0};
  // Servers followed one after the other, images taken, changes applied, octets of both.
  std::atomic<uint64_t> moves{0}, failures{0}, images{0}, changes{0}, octets{0};
  std::atomic<uint64_t> forwarded{0}, reads_asked{0}, local_changes{0};
  std::atomic<uint64_t> kept{0}, kept_octets{0}, keep_failures{0};
};

// What others may know of this server's part in the cluster.
struct ConsensusStatus {
  bool is_leader = false;
  bool is_voter = false;
  bool is_stopping = false;
  bool is_replacing = false;  // As in AutopilotState::replacement. Only in the leader's view.
  peer::v1::Server leader;    // Its raft_id is 0 while there is none.
  uint64_t term = 0, commit_index = 0, applied_index = 0, last_index = 0, snapshot_index = 0;
  RaftState state = RaftState::kFollower;
  absl::Duration last_contact;
  AutopilotState autopilot;
  std::string cluster_id;
  std::string why_no_election;  // Joining::WhyNoElection, of this server or the one last followed.
  bool is_leader_elsewhere = false;  // Membership::IsLeaderElsewhere, of the same server.
  std::string other_clusters;        // Membership::DescribeOtherClusters; only a server knows.
  AutopilotOptions autopilot_options;
  uint64_t autopilot_create_index = 0, autopilot_modify_index = 0;
};

class CatalogAccess {
 public:
  virtual ~CatalogAccess() = default;
  CatalogAccess() = default;
  CatalogAccess(const CatalogAccess&) = delete;
  CatalogAccess& operator=(const CatalogAccess&) = delete;

  // "The catalog's thread" below may be any that visits its loop (base/threads/loop.h), also the
  // caller's.
  //
  // Called once, on the catalog's thread: the index at which the command is visible to every reader
  // of this agent, or why not: InvalidArgument, NotFound and Aborted in words for the author of the
  // command; Unavailable and ResourceExhausted when nothing was changed; Unknown when nobody can
  // say whether it was or will be. Where too many wait, or the agent is stopping, it is called at
  // once, on the proposer's thread.
  using Done = std::function<void(absl::StatusOr<uint64_t>)>;
  using StatusDone = std::function<void(absl::Status)>;

  // From any thread. The command's time is set on the way. Validated before it is queued:
  // InvalidArgument in words for the author of the command. PermissionDenied: none of the author's
  // tokens allows it (acl). Whatever somebody else asks for has an author; without one it
  // is this agent's own doing, which a server believes itself, and of other agents nobody.
  using Author = std::optional<acl::v1::Author>;
  virtual void Propose(catalog::v1::Command command, Author author, Done done) = 0;
  void Propose(catalog::v1::Command command, Done done) {
    Propose(std::move(command), std::nullopt, std::move(done));
  }
  // Waits for the outcome; not from the catalog's thread.
  absl::StatusOr<uint64_t> ProposeAndWait(catalog::v1::Command command,
                                          Author author = std::nullopt);

  // Whether what is published is as new as `mode` wants, without asking anybody; false is no
  // answer. From any thread, without waiting.
  virtual bool IsReadable(ReadMode mode) const = 0;
  // From any thread: calls `done` once what is published is as new as `mode` wants, at once (and on
  // this thread) where that is so already, else on the catalog's thread. Unavailable ("No cluster
  // leader") when nobody could say for `rpc_hold_timeout` (7 s).
  virtual void WhenReadable(ReadMode mode, StatusDone done) = 0;

  // Calls `observer` on the catalog's thread after each publication that changed something, before
  // those who proposed the changes are answered. From any thread.
  using Observer = std::function<void(const registry::Changes&)>;
  virtual Subscription Subscribe(Observer observer) = 0;
  // Calls `listener` on the catalog's thread whenever what is published is the leader's again after
  // it was not; a client agent also calls it at once if that is so now. From any thread.
  virtual Subscription OnCaughtUp(std::function<void()> listener);

  // From any thread, without waiting.
  virtual const registry::SharedFreshness& freshness() const = 0;
  // Makes the published snapshot contain these topics, then calls `done`; if it has them already,
  // at once and on this thread. Every reader comes by here, so "not known yet" is never told as
  // "there is none". From any thread. Unavailable if no server can tell; FailedPrecondition if an
  // on-demand agent is asked for a whole list.
  virtual void Fetch(const std::vector<registry::Topic>& topics, StatusDone done);
  // Keeps them there for as long as what is returned is held.
  virtual std::shared_ptr<void> KeepFetched(const std::vector<registry::Topic>& topics);

  virtual const ConsensusCounters& counters() const { return counters_; }
  // Null: this agent follows no other; none follow this one.
  virtual const ReplicaCounters* replica_counters() const { return nullptr; }
  virtual const CatalogStreamCounters* stream_counters() const { return nullptr; }
  virtual const Published<registry::Snapshot>& published() const = 0;

  // From any thread, without waiting.
  virtual bool has_leader() const = 0;
  virtual bool is_leader() const = 0;
  virtual absl::Duration last_contact() const = 0;
  // Calls `done` on the catalog's thread, with this agent's view or, of the other servers, with the
  // leader's. From any thread.
  enum class View { kOwn, kLeaders };
  virtual void WithStatus(View view, std::function<void(ConsensusStatus)> done) = 0;
  // Waits for that; not from the catalog's thread.
  virtual ConsensusStatus status() = 0;

  // Null: this agent is no server.
  virtual ServerAdmin* admin() { return nullptr; }
  virtual KeyAccess* keys() const { return nullptr; }

 protected:
  ConsensusCounters counters_;
};

}  // namespace pharos::cluster
