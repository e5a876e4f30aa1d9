// Keeps the check `serfHealth` of each agent's node: it passes while the node is alive in the
// gossip pool, or talks to a server as a reachable member. A node that has left is removed. Only
// the leader does this (docs/decisions/0059-when-a-node-is-alive.md). Start reading at Plan.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "base/times.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/gossip/serf.h"
#include "cluster/members/node_claims.h"
#include "cluster/members/node_contacts.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

struct GossipCatalogOptions {
  std::string node_name;  // Our own node, which registers itself.
  std::string datacenter;
  // A node of the catalog that nobody in the pool has heard of is taken for failed after so long,
  // and not before this server has had the time to join the pool itself.
  absl::Duration unknown_grace = absl::Seconds(5);
  absl::Duration settling = NodeClaims::kSettling;
  // And is kept as failed for as long as the pool keeps its own.
  absl::Duration failed_kept = absl::Hours(72);
  // Where two machines claim a name, one that leaves is not taken for the other.
  absl::Duration departure_doubted = absl::Seconds(5);
  // After a node reports that it is unreachable, the others may yet report the same.
  absl::Duration unreachable_grace = absl::Seconds(5);
};

// What is to be changed for the members to be in the catalog as they are. Pure; one thread.
class GossipCatalogPlanner {
 public:
  static constexpr size_t kNodesMax = 100'000;  // In each of its lists.

  GossipCatalogPlanner(GossipCatalogOptions options, MonotonicTime start)
      : options_(std::move(options)), start_(start) {}

  void OnEvent(const gossip::MemberEvent& event);
  // Whether any member answers the leader's probes. If none does, the fault may be everyone's.
  void SetGossipWorks(bool value) { gossip_works_ = value; }
  // The commands that bring the catalog in step with the members.
  std::vector<catalog::v1::Command> Plan(const std::vector<gossip::Member>& members,
                                         const Contacts& contacts,
                                         const registry::Snapshot& snapshot, MonotonicTime now);
  // When something that is held back is due; InfiniteFuture if nothing is.
  MonotonicTime next_due() const { return next_due_; }
  // The nodes that only their contact with a server has kept alive for a while.
  const std::vector<std::string>& missing_from_gossip() const { return missing_from_gossip_; }

 private:
  struct Round;  // The inputs and outputs of one Plan.
  struct Absence {
    MonotonicTime since;      // From the pool.
    MonotonicTime talked_at;  // To a server; `since` if it never did.
  };

  void PlanMember(Round& round, const gossip::Member& member, const registry::NodeEntry* entry);
  // For an agent's node that is no member of the pool.
  void PlanUnknown(Round& round, const std::string& key, const registry::NodeEntry& entry);
  // For a node that talks to a server, but is not alive in the pool.
  void PlanInContact(Round& round, const registry::NodeEntry& entry, Contact contact,
                     MonotonicTime absent_since);
  // Notes that the node counts as unreachable in this round, and returns since when it has.
  MonotonicTime UnreachableSince(Round& round, const registry::NodeEntry& entry) const;
  // If not, it becomes next_due().
  bool HasPassed(MonotonicTime due, MonotonicTime now);

  GossipCatalogOptions options_;
  MonotonicTime start_;
  bool gossip_works_ = true;
  bool is_port_closed_ = false;  // On nearly all client agents.
  // These three by lower-case name.
  std::set<std::string> reaped_;
  std::map<std::string, Absence> unknown_;
  std::map<std::string, MonotonicTime> unreachable_;
  std::vector<std::string> missing_from_gossip_;
  MonotonicTime next_due_ = MonotonicTime::InfiniteFuture();
};

// The planner at work, on a thread of its own choosing.
class GossipCatalog {
 public:
  // `read_members` gives the members from any thread, by calling back on any thread. `is_leader` is
  // asked on the loop's thread before each change. All outlive this.
  struct Sources {
    std::function<void(std::function<void(std::vector<gossip::Member>)>)> read_members;
    std::function<bool()> is_leader = [] { return true; };
    std::function<std::shared_ptr<const Contacts>()> contacts;
    std::function<bool()> gossip_works;
  };
  GossipCatalog(Loop& loop, CatalogAccess& catalog, Sources sources, GossipCatalogOptions options);
  // Not from the loop's thread.
  ~GossipCatalog();

  // From any thread: an event of the pool.
  void OnEvent(const gossip::MemberEvent& event);

 private:
  static constexpr absl::Duration kInterval = absl::Minutes(1);
  static constexpr absl::Duration kLeadershipInterval = absl::Milliseconds(250);
  static constexpr absl::Duration kSecondLook = absl::Seconds(2);

  void Reconcile();
  void Apply(const std::vector<gossip::Member>& members);

  Loop& loop_;
  CatalogAccess& catalog_;
  Sources sources_;
  std::shared_ptr<LoopMailbox> mailbox_;
  GossipCatalogPlanner planner_;
  std::unique_ptr<LoopTimer> timer_, leadership_timer_, soon_, after_event_;
  std::shared_ptr<const Contacts> contacts_;  // When that timer last ran; null on a follower.
  bool reading_ = false;  // Members are being read; once more after that if `again_`.
  bool again_ = false;
  Subscription on_replaced_;
};

}  // namespace pharos::cluster
