// What RaftNode and its parts share: the options, the host that does their I/O, and the state of
// the leadership.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>

#include "cluster/raft/engine/raft_engine.h"
#include "cluster/raft/pending_requests.h"
#include "cluster/raft/servers/autopilot.h"
#include "cluster/raft/state/state_machine.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

struct RaftNodeOptions {
  peer::v1::Server self;
  RaftEngineOptions engine;
  // How long proposals and reads wait for a leader.
  absl::Duration hold = absl::Seconds(7);
  AutopilotOptions autopilot;
  uint32_t peak_size = 0;  // What peak_size() was when this server last ran.
  // Where ids of requests begin: an answer to an earlier life of this server must fit none.
  uint64_t seed = 1;
  // If off, snapshots are empty while the server is alone, and only shorten the log.
  bool makes_images = true;
};

class RaftNodeHost {
 public:
  virtual ~RaftNodeHost() = default;
  // To another server; may be lost. False: it never leaves this one.
  virtual bool SendTo(uint64_t to, peer::v1::Message message) = 0;
  // Whether what is sent now goes over a connection that is known to work. When there is none, one
  // is begun, and a Settle follows once it works.
  virtual bool Reaches(uint64_t to) = 0;
  // As SendTo; RaftNode::SnapshotSent is called at its end.
  virtual void SendSnapshotTo(uint64_t to, peer::v1::InstallSnapshot info,
                              std::shared_ptr<const Blob> image) = 0;
  virtual void RunElsewhere(std::function<void()> work, std::function<void()> done) = 0;
  // A publication changed something. Those who proposed the changes are answered after it.
  virtual void OnPublished(const registry::Changes& changes) = 0;
  virtual void OnKeysPublished(const kv::Changes& /*changes*/) {}
  // The cluster's id is known from now on; it is to be kept.
  virtual void OnClusterId(const std::string& cluster_id) = 0;
  virtual std::string NewClusterId() = 0;
  // The leader refuses a forwarded command with this error: something would undo it.
  virtual absl::Status CheckIsKept(const catalog::v1::Command& /*command*/) {
    return absl::OkStatus();
  }
  // What the author of a transaction may read, by the entries that were applied so far.
  virtual kv::Records::Sees VisibilityOf(const acl::v1::Author& /*author*/) { return nullptr; }
  // An entry was applied; for who checks that all servers apply the same, and who passes it on.
  virtual void OnApplied(uint64_t /*index*/, Octets /*entry*/) {}
  // The catalog was replaced as a whole by one in which `index` was applied last.
  virtual void OnRestored(uint64_t /*index*/) {}
  // After OnRestored at the start: the entries that led to that catalog.
  virtual void OnEarlierEntries(const EarlierEntries& /*earlier*/) {}
  // A majority of the voters has another state at `index`. The engine has stopped. Once the feed
  // has brought the leader's state, the host is to reset the node with an empty log and a new ID.
  virtual void OnDiverged(uint64_t index) = 0;
  virtual void OnContacts(const peer::v1::ContactReport& /*report*/) {}
  // This server cannot go on without doing harm.
  [[noreturn]] virtual void OnFatal(const std::string& why) = 0;
};

using StatusDone = std::function<void(absl::Status)>;

struct NodeContext {
  MonotonicTime Now() const { return engine.Now(); }
  MonotonicTime HoldDeadline() const { return Now() + options.hold; }
  absl::Duration election_timeout() const {
    return absl::Milliseconds(options.engine.election_timeout_ms);
  }
  // It leads, and has applied all that was acknowledged before it did.
  bool is_ready_leader() const {
    return led_term != 0 && engine.is_leader() && engine.term() == led_term &&
           engine.last_applied() >= ready_index;
  }
  bool may_confirm_reads() const { return is_ready_leader() && !is_forming; }
  std::set<uint64_t> Voters() const {
    std::set<uint64_t> voters;
    for (const RaftServer& server : engine.configuration()) {
      if (server.role == RaftRole::kVoter) voters.insert(server.id);
    }
    return voters;
  }

  const RaftNodeOptions& options;
  RaftNodeHost& host;
  RaftEngine& engine;
  StateMachine& state;
  PendingRequests pending{options.seed};
  uint64_t next_request_id = options.seed;
  uint64_t led_term = 0;     // 0: this server does not lead.
  uint64_t ready_index = 0;  // The end of the log when that term began.
  // It leads a new cluster whose other servers do not vote yet. Reads and writes wait.
  bool is_forming = false;
  bool is_stopping = false;
};

}  // namespace pharos::cluster
