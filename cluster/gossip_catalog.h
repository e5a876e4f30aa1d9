// The pool's members as nodes of the catalog: who is alive has a passing check `serfHealth`, who
// failed or was never heard of a critical one, and who left is removed with all that is registered
// on it. Done by the leader alone. Start reading at Plan.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/loop.h"
#include "base/loop_mailbox.h"
#include "base/times.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/gossip/serf.h"
#include "cluster/members/node_claims.h"
#include "registry/snapshot.h"

namespace pharos::cluster {

struct GossipCatalogOptions {
  std::string node_name;  // Our own node, which registers itself.
  std::string datacenter;
  // A node that failed so often within the window is flapping: what it does next counts only once
  // it has lasted for `hold`.
  int flaps_max = 3;
  absl::Duration flap_window = absl::Minutes(10);
  absl::Duration hold = absl::Seconds(30);
  // A node of the catalog that nobody in the pool has heard of is taken for failed after so long,
  // and not before this server has had the time to join the pool itself.
  absl::Duration unknown_grace = absl::Seconds(5);
  absl::Duration settling = NodeClaims::kSettling;
  // And is kept as failed for as long as the pool keeps its own.
  absl::Duration failed_kept = absl::Hours(72);
  // Where two machines claim a name, one that leaves is not taken for the other.
  absl::Duration departure_doubted = absl::Seconds(5);
};

struct GossipCatalogCounters {
  uint64_t registered = 0, failed = 0, removed = 0, held_back = 0;
};

// What is to be changed for the members to be in the catalog as they are. Pure; one thread.
class GossipCatalogPlanner {
 public:
  // The most nodes whose flaps are remembered, and the most that wait for judgement.
  static constexpr size_t kHistoriesMax = 100'000;

  GossipCatalogPlanner(GossipCatalogOptions options, MonotonicTime start)
      : options_(std::move(options)), start_(start) {}

  // That a member failed or was reaped, as it happens.
  void OnEvent(const gossip::MemberEvent& event, MonotonicTime now);
  // The commands that bring the catalog in step with the members.
  std::vector<catalog::v1::Command> Plan(const std::vector<gossip::Member>& members,
                                         const registry::Snapshot& snapshot, MonotonicTime now);
  // When something that is held back is due; InfiniteFuture if nothing is.
  MonotonicTime next_due() const { return next_due_; }
  bool IsFlapping(const std::string& node, MonotonicTime now) const;
  const GossipCatalogCounters& counters() const { return counters_; }

 private:
  struct History {
    std::deque<MonotonicTime> failures;
    MonotonicTime changed;  // When its status changed last.
    gossip::MemberStatus status = gossip::MemberStatus::kNone;
  };

  using Members = std::map<std::string, const gossip::Member*>;  // By name in lower case.

  void PlanMember(const gossip::Member& member, const registry::NodeEntry* entry, MonotonicTime now,
                  std::vector<catalog::v1::Command>& commands);
  // Nodes that the pool has judged before, and that are no members of it.
  void PlanStrangers(const Members& members, const registry::Snapshot& snapshot, MonotonicTime now,
                     std::vector<catalog::v1::Command>& commands);
  void RemoveRenamed(const registry::NodeEntry& entry, const gossip::Member& now_called,
                     std::vector<catalog::v1::Command>& commands);
  void RemoveNode(const std::string& name, std::vector<catalog::v1::Command>& commands);

  GossipCatalogOptions options_;
  MonotonicTime start_;
  std::map<std::string, History> histories_;
  std::vector<std::string> reaped_;
  std::map<std::string, MonotonicTime> strangers_;  // By name in lower case, since when.
  // The living ones by their ids: who was one of them under another name is renamed.
  std::multimap<std::string, const gossip::Member*> living_;
  MonotonicTime next_due_ = MonotonicTime::InfiniteFuture();
  GossipCatalogCounters counters_;
};

// The planner at work, on a thread of its own choosing.
class GossipCatalog {
 public:
  // `read_members` gives the members from any thread, by calling back on any thread. `is_leader` is
  // asked on the loop's thread before each change. All outlive this.
  struct Sources {
    std::function<void(std::function<void(std::vector<gossip::Member>)>)> read_members;
    std::function<bool()> is_leader = [] { return true; };
  };
  GossipCatalog(Loop& loop, CatalogAccess& catalog, Sources sources, GossipCatalogOptions options);
  // Not from the loop's thread.
  ~GossipCatalog();

  // From any thread: an event of the pool.
  void OnEvent(const gossip::MemberEvent& event);

 private:
  static constexpr absl::Duration kInterval = absl::Minutes(1);
  static constexpr absl::Duration kLeadershipInterval = absl::Seconds(1);
  static constexpr absl::Duration kSecondLook = absl::Seconds(2);

  void Reconcile();
  void Apply(const std::vector<gossip::Member>& members);

  Loop& loop_;
  CatalogAccess& catalog_;
  Sources sources_;
  std::shared_ptr<LoopMailbox> mailbox_;
  GossipCatalogPlanner planner_;
  std::unique_ptr<LoopTimer> timer_, leadership_timer_, soon_, after_event_;
  bool led_ = false;      // When that timer looked last.
  bool reading_ = false;  // Members are being read; once more after that if `again_`.
  bool again_ = false;
  Subscription on_replaced_;
};

}  // namespace pharos::cluster
