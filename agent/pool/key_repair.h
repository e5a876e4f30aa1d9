// Brings the gossip keys of members that were away up to date. The leader gives them the keys that
// they lack, and every server removes those that the pool has removed, so that this also reaches a
// member that returns as the leader.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/gossip/pool.h"

namespace pharos::agent {

struct KeyRepair {
  gossip::KeyOperation operation;
  std::string key;
  std::vector<std::string> nodes;
};

// `theirs` has the keys of each node, in base64.
std::vector<KeyRepair> PlanKeyRepairs(
    const gossip::Keyring& own, bool is_leader,
    const std::map<std::string, std::vector<std::string>>& theirs);

// On the pool's thread. `mailbox` leads there, and is closed before the pool ends.
void RepairKeys(gossip::Pool& pool, const std::set<std::string>& joined, bool is_leader,
                const std::shared_ptr<LoopMailbox>& mailbox);

}  // namespace pharos::agent
