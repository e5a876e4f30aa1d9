// Which nodes talk to a server (docs/decisions/0059-when-a-node-is-alive.md). Each server reports
// itself and its client agents to the leader. It does no I/O and reads no clock.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "base/mutex.h"
#include "base/times.h"
#include "cluster/peer/contact.h"
#include "proto/peer.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

// A machine that shares only some of the three with a node does not keep that node alive.
uint64_t NodeKey(std::string_view name, std::string_view id, std::string_view address);

// An agent registers its node as alive. This makes that check critical if `contact_keys` show that
// the agent is unreachable or has the wrong key, unless the node is alive already.
void CorrectSerfHealth(const registry::Snapshot& catalog,
                       const std::function<std::vector<uint64_t>()>& contact_keys,
                       catalog::v1::Command& command);

struct Contacts {
  using ServerIds = std::map<std::string, std::string>;  // Node IDs, by lower-case name.

  absl::flat_hash_set<uint64_t> nodes;  // By ContactKey.
  ServerIds servers;                    // The members of Raft.
  bool is_complete = false;             // The other servers have had time to report to this leader.
};

// On the raft thread, except for contacts().
class NodeContacts {
 public:
  static constexpr absl::Duration kReportInterval = absl::Milliseconds(400);
  // It bridges a lost report, or an agent's move to another server.
  static constexpr absl::Duration kRememberedFor = absl::Milliseconds(1500);

  // Whether this server is to report to that leader now.
  bool TakeReportTurn(uint64_t leader, MonotonicTime now);
  void OnReport(const peer::v1::ContactReport& report, MonotonicTime now);
  // On the leader, after its own report.
  void Update(Contacts::ServerIds servers, MonotonicTime now);

  // Never null. It is another object after each change.
  std::shared_ptr<const Contacts> contacts() const;

 private:
  void Publish(Contacts contacts);

  uint64_t leader_ = 0;
  MonotonicTime leader_since_, report_at_;
  absl::flat_hash_map<uint64_t, MonotonicTime> heard_;
  bool has_changed_ = false;
  mutable Mutex mutex_;
  std::shared_ptr<const Contacts> contacts_ ABSL_GUARDED_BY(mutex_) = std::make_shared<Contacts>();
};

}  // namespace pharos::cluster
