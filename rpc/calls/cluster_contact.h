// Whether this agent is cut off from its cluster, as streams and the health service report it.
#pragma once

#include <string>

#include "absl/time/time.h"
#include "base/mutex.h"
#include "base/times.h"
#include "cluster/catalog/catalog_access.h"
#include "proto/discovery.pb.h"

namespace pharos::rpc {

class ClusterContact {
 public:
  // Longer than an election, and than a client agent needs to replace a silent server.
  static constexpr absl::Duration kCutOffAfter = absl::Seconds(7);

  // `catalog` is borrowed.
  explicit ClusterContact(const cluster::CatalogAccess& catalog) : catalog_(catalog) {}

  // Call it periodically, from one thread. `why` is empty while the cluster considers this node
  // healthy.
  void SetNodeFault(const std::string& why, MonotonicTime now);

  // From any thread. A watcher depends on contact with a leader. A holder also depends on a healthy
  // node, because DNS excludes the instances of a failed one.
  discovery::v1::AgentState ForWatchers() const;
  discovery::v1::AgentState ForHolders() const;

 private:
  const cluster::CatalogAccess& catalog_;
  MonotonicTime report_fault_at_ = MonotonicTime::InfiniteFuture();
  mutable Mutex mutex_;
  std::string node_fault_ ABSL_GUARDED_BY(mutex_);  // Empty until it has lasted long enough.
};

// Whether two states differ in more than their wording.
bool Differ(const discovery::v1::AgentState& a, const discovery::v1::AgentState& b);

}  // namespace pharos::rpc
