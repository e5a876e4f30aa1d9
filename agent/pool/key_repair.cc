#include "agent/pool/key_repair.h"

#include <algorithm>
#include <utility>

#include "base/log/log.h"

namespace pharos::agent {
namespace {

// So many names of 128 bytes fit into a query.
constexpr size_t kNodesInQueryMax = 5;

void LogFailedRepair(const gossip::KeyOutcome& outcome) {
  if (outcome.status().ok()) return;
  PHAROS_LOG(kWarn, "agent.server", "Cannot update the gossip keys of a node that has joined: %s",
             std::string(outcome.status().message()));
}

}  // namespace

std::vector<KeyRepair> PlanKeyRepairs(
    const gossip::Keyring& own, bool is_leader,
    const std::map<std::string, std::vector<std::string>>& theirs) {
  std::vector<KeyRepair> repairs;
  const auto add = [&repairs](gossip::KeyOperation operation, const std::string& key,
                              const std::string& node) {
    const auto open = std::ranges::find_if(repairs, [&key](const KeyRepair& repair) {
      return repair.key == key && repair.nodes.size() < kNodesInQueryMax;
    });
    if (open == repairs.end()) return repairs.push_back({operation, key, {node}});
    open->nodes.push_back(node);
  };
  for (const auto& [node, listed] : theirs) {
    for (const std::string& base64 : listed) {
      const std::string key = gossip::ParseKey(base64).value_or("");
      if (own.WasRemoved(key) && std::ranges::count(own.keys(), key) == 0)
        add(gossip::KeyOperation::kRemove, key, node);
    }
    if (!is_leader) continue;
    for (const std::string& key : own.keys()) {
      if (std::ranges::count(listed, gossip::FormatKey(key)) == 0)
        add(gossip::KeyOperation::kInstall, key, node);
    }
  }
  return repairs;
}

void RepairKeys(gossip::Pool& pool, const std::set<std::string>& joined, bool is_leader,
                const std::shared_ptr<LoopMailbox>& mailbox) {
  const gossip::Keyring& own = pool.keyring();
  if (joined.empty() || (own.removed().empty() && (!is_leader || own.keys().size() < 2))) return;
  const auto on_list = [&pool, joined, is_leader, mailbox](const gossip::KeyOutcome& listed) {
    auto theirs = listed.keys_by_node;
    std::erase_if(theirs, [&joined](const auto& node) { return !joined.contains(node.first); });
    // Not from within the call that ends a query.
    LoopMailbox::Post(mailbox, [&pool, is_leader, theirs = std::move(theirs)] {
      for (const KeyRepair& repair : PlanKeyRepairs(pool.keyring(), is_leader, theirs)) {
        pool.Run([&repair](gossip::Serf& serf, MonotonicTime now) {
          serf.StartKeyOperation(repair.operation, repair.key, 0, LogFailedRepair, now,
                                 repair.nodes);
        });
      }
    });
  };
  std::vector<std::string> only;
  if (joined.size() <= kNodesInQueryMax) only.assign(joined.begin(), joined.end());
  pool.Run([&](gossip::Serf& serf, MonotonicTime now) {
    serf.StartKeyOperation(gossip::KeyOperation::kList, "", 0, on_list, now, only);
  });
}

}  // namespace pharos::agent
