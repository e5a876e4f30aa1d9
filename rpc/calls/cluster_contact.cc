#include "rpc/calls/cluster_contact.h"

#include <algorithm>

#include "base/text/utf8.h"

namespace pharos::rpc {

void ClusterContact::SetNodeFault(const std::string& why, MonotonicTime now) {
  if (ForWatchers().cut_off()) {
    // After a partition, holders should not return before the node is healthy again.
    report_fault_at_ = now;
  } else if (why.empty()) {
    report_fault_at_ = MonotonicTime::InfiniteFuture();
  } else {
    report_fault_at_ = std::min(report_fault_at_, now + kCutOffAfter);
  }
  const MutexLock lock(mutex_);
  node_fault_ = now >= report_fault_at_ ? ToUtf8(why) : "";
}

discovery::v1::AgentState ClusterContact::ForWatchers() const {
  discovery::v1::AgentState state;
  if (catalog_.last_contact() < kCutOffAfter) return state;
  state.set_cut_off(true);
  state.set_reason("the agent has no contact with a cluster leader");
  return state;
}

discovery::v1::AgentState ClusterContact::ForHolders() const {
  discovery::v1::AgentState state = ForWatchers();
  const MutexLock lock(mutex_);
  if (state.cut_off() || node_fault_.empty()) return state;
  state.set_cut_off(true);
  state.set_reason("the cluster excludes the agent's node from DNS: " + node_fault_);
  return state;
}

bool Differ(const discovery::v1::AgentState& a, const discovery::v1::AgentState& b) {
  return a.cut_off() != b.cut_off() || a.datacenter_unreachable() != b.datacenter_unreachable();
}

}  // namespace pharos::rpc
