// The living agents of the datacenter's pool whose release ignores resolvers and splitters. No new
// entry is accepted while there are any, since a switch would reach only some of the clients.
#pragma once

#include <map>
#include <string>

#include "absl/status/status.h"
#include "base/mutex.h"
#include "cluster/gossip/serf.h"

namespace pharos::cluster {

// Any thread.
class UnsteeredAgents {
 public:
  void OnMember(const gossip::MemberEvent& event);
  // FailedPrecondition that names some of them.
  absl::Status CheckNone() const;

 private:
  mutable Mutex mutex_;
  std::map<std::string, std::string> versions_ ABSL_GUARDED_BY(mutex_);  // By name.
};

}  // namespace pharos::cluster
