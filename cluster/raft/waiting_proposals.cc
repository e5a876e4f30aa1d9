#include "cluster/raft/waiting_proposals.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "cluster/raft/peer_status.h"
#include "kv/writer.h"

namespace pharos::cluster {

absl::Status ResultTooLarge() {
  return absl::InternalError(
      "the transaction was applied, but other writes have made its result too large for the "
      "server's memory; read the keys in a separate request");
}

void WaitingProposals::Add(Proposal proposal) {
  if (is_closed_) return proposal.done(Stopping());
  if (waiting_.size() >= kProposalsMax) {
    return proposal.done(
        absl::ResourceExhaustedError("too many pending changes; nothing was changed, try again"));
  }
  waiting_.push_back(std::move(proposal));
}

ProposalBatch WaitingProposals::TakeBatch() {
  ProposalBatch batch;
  size_t bytes = 0;
  kv::SharedIndex shared_index;
  while (!waiting_.empty() && batch.size() < kBatchCommandsMax) {
    Proposal& next = waiting_.front();
    // An entry of its own travels alone.
    if (next.entry && !batch.empty()) break;
    const bool of_keys = next.keys != nullptr;
    if (!batch.empty() && of_keys != (batch.front().keys != nullptr)) break;
    // A forwarded batch names the readers of all its requests, or of none.
    if (!batch.empty() && of_keys &&
        next.keys->reader.has_value() != batch.front().keys->reader.has_value())
      break;
    if (of_keys && !shared_index.Add(next.keys->request)) break;
    bytes += of_keys ? next.keys->request.ByteSizeLong() : next.command.ByteSizeLong();
    if (!batch.empty() && bytes > kBatchBytesMax) break;
    const bool alone = next.entry.has_value();
    batch.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
    if (alone) break;
  }
  return batch;
}

void WaitingProposals::PutBack(ProposalBatch batch) {
  waiting_.insert(waiting_.begin(), std::make_move_iterator(batch.begin()),
                  std::make_move_iterator(batch.end()));
}

void WaitingProposals::OnLost(ProposalBatch batch) {
  for (Proposal& proposal : batch) {
    if (!is_closed_ && proposal.is_renewal()) {
      waiting_.push_front(std::move(proposal));
    } else {
      ++unknown_outcomes_;
      proposal.done(OutcomeUnknown());
    }
  }
}

void WaitingProposals::ReturnToPeers() {
  const auto first = std::stable_partition(waiting_.begin(), waiting_.end(),
                                           [](const Proposal& each) { return !each.from_peer; });
  const ProposalBatch returned(std::make_move_iterator(first),
                               std::make_move_iterator(waiting_.end()));
  waiting_.erase(first, waiting_.end());
  for (const Proposal& proposal : returned) proposal.done(NoLeader());
}

// All wait equally long, so the order of arrival is that of the deadlines.
void WaitingProposals::Expire(MonotonicTime now) {
  while (!waiting_.empty() && waiting_.front().deadline <= now) {
    const Proposal::Done done = std::move(waiting_.front().done);
    waiting_.pop_front();
    done(NoLeader());
  }
}

void WaitingProposals::Close() {
  is_closed_ = true;
  for (const Proposal& proposal : std::exchange(waiting_, {})) proposal.done(Stopping());
}

}  // namespace pharos::cluster
