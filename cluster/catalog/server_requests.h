// A client agent's writes and reads, sent in batches to the server that it follows. Each is
// answered once the local copy has reached its index. On the replica's thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "cluster/catalog/proposal_queue.h"
#include "cluster/catalog/server_link.h"
#include "cluster/raft/pending_requests.h"

namespace pharos::cluster {

class ServerRequests {
 public:
  // Calls with changes that are in progress, and the size of each.
  static constexpr size_t kCallsMax = 8;
  static constexpr size_t kCallCommandsMax = 512;
  static constexpr size_t kCallBytesMax = size_t{1} << 20;

  struct Parts {
    net::CallLoop& loop;
    PeerCalls& calls;
    const ServerLink& link;
    ConsensusCounters& counters;
    ReplicaCounters& replica_counters;
    absl::Duration hold;  // How long a request waits for a server with a leader.
    // After each answer of the server.
    std::function<void()> on_answer;
    // The leader's commit index, as a consistent read has found it during the present stream.
    std::function<void(uint64_t)> on_commit_index;
  };

  explicit ServerRequests(Parts parts) : parts_(std::move(parts)) {}

  void Write(ProposalQueue::Proposal proposal);
  void Read(ReadMode mode, PendingRequests::Done done);
  // These send what waits.
  void SendWrites(const peer::v1::Pulse& pulse);
  void SendReads();
  void SendHeartbeatIfDue(const peer::v1::Pulse& pulse);
  // Offers the writes that wait to `take`, until it has returned true for them.
  void OfferWaiting(const std::function<bool(const catalog::v1::Command&)>& take);
  void OnApplied(uint64_t index) { pending_.OnApplied(index); }
  // On each tick.
  void Expire();
  // After the calls have ended.
  void Close();
  bool is_idle() const { return waiting_.empty() && pending_.empty() && !reads_wait_for_tick_; }
  MonotonicTime NextHeartbeat(const peer::v1::Pulse& pulse) const {
    return pulse.heartbeat_ms() == 0 ? MonotonicTime::InfiniteFuture()
                                     : heartbeat_at_ + absl::Milliseconds(pulse.heartbeat_ms());
  }

 private:
  struct Waiting {
    ProposalQueue::Proposal proposal;
    MonotonicTime deadline;
    bool is_taken = false;  // By OfferWaiting.
  };

  // Calls `method` of the server, and then `done` on the loop. False after PeerCalls::Stop.
  template <typename Result, typename Request, typename Method, typename Done>
  bool Call(const Request& request, MonotonicTime deadline, Method method, Done done);
  void OnWritten(std::vector<Waiting>& batch, const absl::StatusOr<peer::v1::WriteResult>& result);
  void SendReads(ReadMode mode);

  const Parts parts_;
  std::deque<Waiting> waiting_;
  size_t calls_ = 0;
  MonotonicTime heartbeat_at_ = MonotonicTime::Now();
  PendingRequests pending_;
  std::set<ReadMode> asking_;         // A call for reads of this mode is in progress.
  bool reads_wait_for_tick_ = false;  // The last such call failed.
};

}  // namespace pharos::cluster
