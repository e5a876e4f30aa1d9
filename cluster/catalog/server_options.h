// The settings of a server's part in the cluster.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "acl/access_control.h"
#include "base/sockets/ip_address.h"
#include "cluster/members/inherited_acls.h"
#include "cluster/peer/byte_limits.h"
#include "cluster/peer/peer_tls.h"
#include "cluster/raft/engine/raft_engine.h"
#include "cluster/raft/servers/autopilot.h"

namespace pharos::cluster {

class DnsCatalog;

struct ServerCatalogOptions {
  std::string datacenter;
  std::string data_dir;  // Empty: everything is in memory.
  std::string node_name;
  std::string node_id;
  uint64_t node_key = 0;              // As in cluster/members/node_contacts.h.
  DnsCatalog* dns = nullptr;          // Borrowed; may be null.
  bool is_node_id_temporary = false;  // The log then counts as another node's, and stays closed.
  std::string address;                // Where other servers find this one: IP:PORT.
  std::string listen;                 // Where it listens for them, IP:PORT; empty: nowhere.
  std::vector<std::string> join;      // Where it looks for them, HOST:PORT.
  PeerTls tls;
  std::string closed;  // Not empty: why the server port refuses every call.
  // Who may connect to it, by the address; null: everybody. Any thread.
  std::function<bool(const IpAddress&)> admits = nullptr;
  size_t connections_per_client_max = 0;  // As PeerService has them.
  absl::Duration handshake_timeout;
  // For `tls.issues`: the key of `tls.issuer`, and how long a certificate is valid.
  std::string issuer_key;
  absl::Duration issued_lifetime;
  std::string version;
  // It takes no others in: it listens for agents of other datacenters alone, if it can.
  bool alone = false;
  bool bootstrap = true;                   // A server without state begins a cluster of its own.
  int bootstrap_expect = 0;                // So many servers begin one together.
  absl::Duration hold = absl::Seconds(7);  // That proposals and reads wait for a leader.
  // DNS does not answer from a catalog that no leader has confirmed for longer.
  absl::Duration max_stale = absl::InfiniteDuration();
  uint32_t election_timeout_ms = 500;
  uint32_t heartbeat_ms = 100;
  uint32_t snapshot_entries = 16384;
  uint32_t trailing_entries = 8192;
  uint64_t snapshot_bytes = RaftEngineOptions().snapshot_bytes;
  uint64_t trailing_bytes = RaftEngineOptions().trailing_bytes;
  uint64_t inflight_bytes = RaftEngineOptions().inflight_bytes;
  uint64_t queue_bytes = kDefaultQueueBytes;
  uint64_t incoming_snapshot_bytes = kDefaultIncomingSnapshotBytes;
  uint64_t state_bytes_max = 0;  // 0: derived from the memory and the disk.
  // Whether it is of use to its node even if nothing of a damaged log can be read.
  bool runs_without_data = false;
  AutopilotOptions autopilot;
  // Who may change what. Borrowed; null: everybody everything.
  const acl::AccessControl* access = nullptr;
  // Applies them to `access`, on the raft thread. May be null.
  std::function<void(const InheritedAcls&)> inherit_acls = nullptr;
  // False: the server has not stored its policy yet, so it takes an unstated one from the others.
  bool has_stored_acls = true;
};

}  // namespace pharos::cluster
