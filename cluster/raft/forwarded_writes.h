// A follower's proposals on their way to the leader. A batch that gets no answer is never sent
// again, because the leader may have committed it.
#pragma once

#include <cstdint>

#include "cluster/raft/node_context.h"
#include "cluster/raft/server_health.h"
#include "cluster/raft/waiting_proposals.h"

namespace pharos::cluster {

class ForwardedWrites {
 public:
  ForwardedWrites(NodeContext& node, WaitingProposals& waiting, const ServerHealth& servers)
      : node_(node), waiting_(waiting), servers_(servers) {}

  // Sends what waits. For a server that does not lead.
  void Pump();
  void OnResult(const peer::v1::WriteResult& result);
  // A former leader answers as soon as it learns of the new one. If it is down or cut off, it
  // never will, so it gets only one more election timeout.
  void OnNewLeader(uint64_t leader);
  void OnConnectionLost(uint64_t server);
  void Expire(MonotonicTime now);
  // Proposals sent since the start.
  uint64_t count() const { return count_; }

 private:
  struct Sent {
    uint64_t leader = 0;
    ProposalBatch batch;
  };

  void RefuseUnreadable(uint64_t leader, ProposalBatch& batch) const;
  // False if sending failed; the batch then waits again.
  bool Forward(uint64_t leader, ProposalBatch batch);

  NodeContext& node_;
  WaitingProposals& waiting_;
  const ServerHealth& servers_;
  DeadlineQueue<uint64_t, Sent> sent_;  // By request ID.
  uint64_t count_ = 0;
};

}  // namespace pharos::cluster
