// Puts batches of proposals into the leader's log, and passes on their outcomes when they are
// applied. Also takes the batches that followers forward.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "absl/functional/function_ref.h"
#include "cluster/raft/read_index.h"
#include "cluster/raft/server_health.h"
#include "cluster/raft/session_timers.h"
#include "cluster/raft/state_limit.h"
#include "cluster/raft/waiting_proposals.h"

namespace pharos::cluster {

class LeaderWrites {
 public:
  struct Parts {
    WaitingProposals& waiting;
    const ServerHealth& servers;
    ReadIndex& reads;
    SessionTimers& sessions;
    StateLimit& limit;
  };

  LeaderWrites(NodeContext& node, const Parts& parts) : node_(node), parts_(parts) {}

  // Checks a proposal of this or another server, and adds it to those that wait.
  void Accept(Proposal proposal);
  void OnForwarded(uint64_t from, peer::v1::WriteRequest request);
  // Proposes what waits. For the leader.
  void Pump();
  // For KeyEffects::records, before the entry is applied. Empty if nobody here waits for records.
  std::vector<kv::Records> PrepareRecords(const log::v1::Entry& entry);
  void OnApplied(uint64_t index, const log::v1::Entry& entry,
                 const std::vector<absl::Status>& outcomes, KeyEffects& effects);
  bool is_idle() const { return inflight_.empty(); }
  void Close();

 private:
  // Whether somebody here waits for the outcomes of this entry.
  bool IsAwaited(const log::v1::Entry& entry) const {
    return entry.proposer() == node_.engine.id() && inflight_.contains(entry.batch());
  }
  void HoldDependentChanges(ProposalBatch& batch);
  // Puts the batch back from the first proposal that `reads` state which is not final yet: one
  // before it `writes` that state and is not applied, or the log of an earlier term is not.
  using Predicate = absl::FunctionRef<bool(const Proposal&)>;
  void HoldBehind(Predicate writes, Predicate reads, ProposalBatch& batch);
  void AnswerRenewals(ProposalBatch& batch);
  absl::Status CheckReaders(const Proposal& proposal) const;
  absl::Status CheckAclVersion(const Proposal& proposal) const;
  void RefuseInadmissible(ProposalBatch& batch);
  void ProposeBatch(ProposalBatch batch);

  NodeContext& node_;
  const Parts parts_;
  uint64_t batches_ = 0;
  kv::Records::Room room_;                      // Of the results that are not handed over yet.
  std::map<uint64_t, ProposalBatch> inflight_;  // By the batch number in their entry.
};

}  // namespace pharos::cluster
