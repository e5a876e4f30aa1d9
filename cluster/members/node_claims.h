// Who may speak for a node of the catalog: the one rule for what names, ids and addresses can do to
// each other, so that nobody loses a service because of another machine.
//
// * A name is that of the machine which has it in the pool, for as long as that lives. Whoever else
//   claims it is refused: a clone, or a machine that was given a name by mistake.
// * A node is its id: who comes with another name is renamed, and the old name goes with all that
//   was registered there. While the old name lives there are two machines with one id (a copied
//   disk), and both stay.
//
// A server asks for each change that it proposes, and what it makes of a change are commands that
// every version knows: so all servers apply the same. Who speaks is told by the node
// of a registration; an agent that removes something puts one of its own node behind it, with
// skip_node_update and nothing else, which goes no further.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "base/mutex.h"
#include "base/sockets/ip_address.h"
#include "base/times.h"
#include "cluster/gossip/serf.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot/changes.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

inline constexpr const char* kSerfHealth = "serfHealth";
// What its check says of a node that is in the pool, and of one that has left it in silence.
inline constexpr const char* kAliveOutput = "Agent alive and reachable";
inline constexpr const char* kFailedOutput = "Agent not live or unreachable";
// Of a node that nobody in the pool has heard of.
inline constexpr const char* kUnknownOutput =
    "Agent not in the gossip pool of the servers: it is down, or cannot join because of its gossip "
    "key (encrypt), gossip port (serf_lan, TCP and UDP) or node name; check its log";
// Of a failed node, for as long as its agent talks to a server.
inline constexpr const char* kUnreachableOutput =
    "Agent is running, but nobody reaches its advertised address any more; check advertise_addr "
    "and the firewall";
inline constexpr const char* kWrongKeyOutput =
    "Agent is running, but does not have the gossip key of this cluster; check encrypt and "
    "retry_join";
inline bool SaysAgentIsRunning(const registry::HealthCheck& check) {
  return check.output.get() == kUnreachableOutput || check.output.get() == kWrongKeyOutput;
}

// The check of the node itself by which the pool judges it; null where it has none, as nodes have
// that were registered by hand.
const registry::HealthCheck* FindSerfHealth(const registry::NodeEntry& entry);
// Sets only that check.
catalog::v1::Command SerfHealthCommand(const std::string& node, bool is_alive);

class NodeClaims {
 public:
  // After its start a server hears of the pool's members little by little; until then nobody whom
  // the catalog has as alive counts as gone.
  static constexpr absl::Duration kSettling = absl::Seconds(15);

  // From any thread: what becomes of a member of the datacenter's pool. Without any call there is
  // no pool, and ids alone count.
  void OnMember(const gossip::MemberEvent& event, MonotonicTime now);

  // From any thread: such calls will come, but gossip has not started yet.
  void ExpectPool() { expects_pool_ = true; }

  // Whether the node is alive in the pool, or there is none; any thread, as the next.
  bool Lives(const std::string& name, const std::string& id) const;
  size_t living_count() const;

  // On the catalog's thread. Aborted, in words that name both machines, for a change by one that
  // may not speak for the node. May add to the command what a renaming needs. `catalog` is the
  // newest that is published. A former name stays unless `may_remove` (null: always) allows it.
  using MayRemove = std::function<bool(const catalog::v1::Command& removal)>;
  absl::Status Admit(const registry::Snapshot& catalog, MonotonicTime now,
                     catalog::v1::Command& command, const MayRemove& may_remove = nullptr);
  // On the catalog's thread, after each publication.
  void OnPublished(const registry::Snapshot& catalog, const registry::Changes& changes);

 private:
  struct Holder {
    std::string name, id;
    IpAddress ip;
  };
  struct Renaming {
    std::string former;
    catalog::v1::Node node;
  };

  absl::Status AdmitOne(const registry::Snapshot& catalog, const catalog::v1::Command& command,
                        std::vector<Renaming>& renamed);
  absl::Status AdmitRegistration(const registry::Snapshot& catalog,
                                 const catalog::v1::Register& change,
                                 std::vector<Renaming>& renamed);
  // Whether the machine had another name before: that.
  std::optional<std::string> FormerName(const registry::Snapshot& catalog,
                                        const catalog::v1::Node& node, const std::string& key);
  // Who has the name (in lower case) in the pool, if that lives; of several the one whom the
  // catalog has as `entry`, which may be null.
  std::optional<Holder> FindHolder(const std::string& key, const registry::NodeEntry* entry);
  void Index(const registry::Snapshot& catalog);
  void IndexOne(const registry::NodeEntry& entry);

  mutable Mutex mutex_;
  // By lower-case name: "app" and "APP" are two members of the pool and one name in the catalog.
  absl::flat_hash_map<std::string, std::vector<Holder>> living_ ABSL_GUARDED_BY(mutex_);
  MonotonicTime pool_since_ ABSL_GUARDED_BY(mutex_) = MonotonicTime::InfiniteFuture();

  std::atomic<bool> expects_pool_{false};

  // Of the present call.
  bool has_pool_ = false, settled_ = false;
  // By id, the names that may have it in the catalog; made when it is first needed. Names that are
  // gone stay until they are as many as the others.
  absl::flat_hash_map<std::string, std::vector<std::string>> names_;
  size_t names_count_ = 0;
};

}  // namespace pharos::cluster
