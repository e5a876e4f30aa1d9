#include "cluster/raft/forwarded_writes.h"

#include <optional>
#include <utility>

#include "cluster/raft/peer_status.h"

namespace pharos::cluster {

void ForwardedWrites::Pump() {
  waiting_.ReturnToPeers();  // What another server has forwarded is not forwarded again.
  const uint64_t leader = node_.engine.leader();
  if (leader == 0 || leader == node_.engine.id()) return;
  // Nothing is queued for a connection that is not up: it can still go to the next leader.
  while (!waiting_.empty() && sent_.size() < WaitingProposals::kInflightMax &&
         node_.host.Reaches(leader)) {
    ProposalBatch batch = waiting_.TakeBatch();
    RefuseUnreadable(leader, batch);
    if (!batch.empty() && !Forward(leader, std::move(batch))) return;
  }
}

// An older leader would put a field that it does not know into the log.
void ForwardedWrites::RefuseUnreadable(uint64_t leader, ProposalBatch& batch) const {
  std::erase_if(batch, [&](const Proposal& proposal) {
    if (proposal.log_version <= kLogVersionMin) return false;
    const absl::Status readable =
        CheckReads(servers_.Find(leader).value_or(peer::v1::Server()), proposal.log_version);
    if (!readable.ok()) proposal.done(readable);
    return !readable.ok();
  });
}

bool ForwardedWrites::Forward(uint64_t leader, ProposalBatch batch) {
  peer::v1::Message message;
  peer::v1::WriteRequest& request = *message.mutable_write();
  const uint64_t id = node_.next_request_id++;
  request.set_id(id);
  // A batch is of one kind: a single whole entry, key-value requests, or catalog commands.
  if (batch.front().entry) {
    *request.mutable_entry() = *batch.front().entry;
    request.set_log_version(batch.front().log_version);
  } else if (batch.front().keys != nullptr) {
    for (const Proposal& proposal : batch) {
      *request.add_requests() = proposal.keys->request;
      if (proposal.keys->reader) *request.add_authors() = *proposal.keys->reader;
    }
  } else {
    for (const Proposal& proposal : batch) *request.add_commands() = proposal.command;
  }
  if (!node_.host.SendTo(leader, std::move(message))) {
    waiting_.PutBack(std::move(batch));
    return false;
  }
  count_ += batch.size();
  // The leader waits as long for a majority; the extra second is for its answer to arrive.
  sent_.Set(id, node_.HoldDeadline() + absl::Seconds(1), {leader, std::move(batch)});
  return true;
}

void ForwardedWrites::OnResult(const peer::v1::WriteResult& result) {
  std::optional<Sent> sent = sent_.Take(result.id());
  if (!sent) return;
  ProposalBatch& batch = sent->batch;
  ProposalBatch again;
  for (size_t i = 0; i < batch.size(); ++i) {
    if (i >= static_cast<size_t>(result.outcomes_size())) {
      batch[i].done(OutcomeUnknown());
      continue;
    }
    const auto& outcome = result.outcomes(static_cast<int>(i));
    const absl::Status status = FromProto(outcome.status());
    if (status == NoLeader()) {
      again.push_back(std::move(batch[i]));  // Not executed, so it is safe to send again.
    } else if (!status.ok()) {
      batch[i].done(status);
    } else {
      if (batch[i].keys != nullptr) batch[i].keys->result = outcome.result();
      node_.pending.AddWrite(outcome.index(), outcome.index(), node_.HoldDeadline(),
                             std::move(batch[i].done));
    }
  }
  waiting_.PutBack(std::move(again));
}

void ForwardedWrites::OnNewLeader(uint64_t leader) {
  const auto is_former = [leader](uint64_t, const Sent& sent) { return sent.leader != leader; };
  for (const uint64_t id : sent_.KeysIf(is_former))
    sent_.Shorten(id, node_.Now() + node_.election_timeout());
}

void ForwardedWrites::OnConnectionLost(uint64_t server) {
  const auto is_lost = [server](uint64_t, const Sent& sent) { return sent.leader == server; };
  for (const uint64_t id : sent_.KeysIf(is_lost)) waiting_.OnLost(sent_.Take(id)->batch);
}

void ForwardedWrites::Expire(MonotonicTime now) {
  for (auto& [id, sent] : sent_.TakeDue(now)) waiting_.OnLost(std::move(sent.batch));
}

}  // namespace pharos::cluster
