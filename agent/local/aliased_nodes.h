// On an on-demand agent, keeps the other nodes that alias checks mirror in its cache.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "agent/checks/runner.h"
#include "agent/local/state/state.h"
#include "cluster/parts/part_watcher.h"

namespace pharos::cluster {
class PartCache;
}

namespace pharos::agent {

// On the control loop.
class AliasedNodes {
 public:
  // `cache` is borrowed. `changed` is called on its loop when one of the nodes has changed.
  AliasedNodes(cluster::PartCache& cache, std::string datacenter, std::function<void()> changed)
      : cache_(cache), datacenter_(std::move(datacenter)), changed_(std::move(changed)) {}

  // As JudgeAlias, and watches the check's node from now on. The result is a warning while that is
  // not known: a critical one would end sessions and deregister services after a crash.
  AliasResult Judge(const CheckDefinition& alias, bool has_acls);
  // Stops watching the nodes that no check mirrors any longer.
  void DropUnused(const LocalState& state);

 private:
  cluster::PartCache& cache_;
  const std::string datacenter_;
  const std::function<void()> changed_;
  std::map<std::string, std::unique_ptr<cluster::PartWatcher>> watchers_;  // By node.
};

}  // namespace pharos::agent
