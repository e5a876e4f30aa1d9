// Changes of a server's own node that no leader can commit. They take effect on this server alone,
// as on a client agent, so that its DNS follows its checks during an outage. On the raft thread.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "cluster/raft/state/state_machine.h"
#include "proto/catalog.pb.h"

namespace pharos::cluster {

class OwnChanges {
 public:
  explicit OwnChanges(std::string node_id) : node_id_(std::move(node_id)) {}

  bool IsOwn(const catalog::v1::Command& command) const;
  void Add(const catalog::v1::Command& command) { waiting_.push_back(command); }
  bool has_waiting() const { return !waiting_.empty(); }
  void DropWaiting() { waiting_.clear(); }
  void ApplyWaiting(StateMachine& state);
  // Takes back what was applied. Returns false if there was nothing.
  bool Discard(StateMachine& state);

 private:
  const std::string node_id_;
  std::vector<catalog::v1::Command> waiting_;
  bool applied_ = false;
};

}  // namespace pharos::cluster
