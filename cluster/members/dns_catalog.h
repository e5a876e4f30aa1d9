// The catalog as this agent's DNS answers from it (docs/decisions/0059-when-a-node-is-alive.md).
// The servers may have lost sight of a node that this agent knows to be alive: its own, or after a
// partition, a neighbor that has yet to reconnect. Here, such a node does not count as failed.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/threads/published.h"
#include "base/times.h"
#include "cluster/gossip/serf.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

class DnsCatalog {
 public:
  // A longer gap in the catalog's updates is an outage. Gossip needs more to fail a node.
  static constexpr absl::Duration kOutageMin = absl::Seconds(3);
  // After an outage, neighbors have this long to reach the servers too.
  static constexpr absl::Duration kReconnectTime = absl::Seconds(60);
  // The other side's accusations arrive when a partition heals, and are refuted within this time.
  static constexpr absl::Duration kRefutationTime = absl::Seconds(3);

  DnsCatalog(const std::string& node_name, std::string address, MonotonicTime now);

  // From any thread.
  const Published<registry::Snapshot>& published() const { return published_; }
  void OnMember(const gossip::MemberEvent& event, MonotonicTime now);
  // To be called regularly, with the time at which the catalog was last current.
  void OnCurrentAt(MonotonicTime current_at, MonotonicTime now);

  // The rest on the thread that makes the catalog's snapshots.
  void Set(const registry::Snapshot& catalog, MonotonicTime now);
  // Calls Set before each publication.
  Subscription Follow(const Published<registry::Snapshot>& catalog);
  // To be called regularly. Returns whether it has published.
  bool Refresh(const Published<registry::Snapshot>& catalog, MonotonicTime now);
  // What is published, if that differs from the catalog. Otherwise null.
  const std::shared_ptr<const registry::Snapshot>& revived() const { return revived_; }

 private:
  struct Neighbor {
    std::string address;
    MonotonicTime alive_until;
  };

  std::vector<std::string> FindMisjudged(const registry::Snapshot& catalog,
                                         MonotonicTime now) const;

  const std::string lower_name_, address_;
  const MonotonicTime started_;
  mutable Mutex mutex_;
  std::map<std::string, Neighbor> neighbors_ ABSL_GUARDED_BY(mutex_);  // By lower-case name.
  MonotonicTime outage_at_ ABSL_GUARDED_BY(mutex_) = MonotonicTime::InfinitePast();

  std::vector<std::string> misjudged_;
  MonotonicTime refresh_at_;
  std::shared_ptr<const registry::Snapshot> revived_;
  Published<registry::Snapshot> published_{std::make_unique<const registry::Snapshot>()};
};

}  // namespace pharos::cluster
