#include "cluster/raft/read_index.h"

#include <algorithm>

#include "cluster/raft/peer_status.h"

namespace pharos::cluster {

void ReadIndex::Read(ReadMode mode, StatusDone done) {
  if (mode == ReadMode::kStale) return done(absl::OkStatus());
  node_.pending.AddRead(
      {mode, node_.HoldDeadline()},
      [done = std::move(done)](const absl::StatusOr<uint64_t>& index) { done(index.status()); });
}

MonotonicTime ReadIndex::lease_end() const {
  if (node_.engine.has_final_state()) return MonotonicTime::InfiniteFuture();
  if (!node_.may_confirm_reads() || node_.engine.transferring())
    return MonotonicTime::InfinitePast();
  const std::set<uint64_t> voters = node_.Voters();
  if (voters.size() == 1 && voters.contains(node_.engine.id()))
    return MonotonicTime::InfiniteFuture();
  // A follower votes for nobody else within an election timeout. Half of it allows for clock drift.
  return rounds_.confirmed_at() + node_.election_timeout() / 2;
}

void ReadIndex::Pump() {
  if (node_.pending.unasked().empty()) return;
  const uint64_t leader = node_.engine.leader();
  if (node_.may_confirm_reads() || node_.engine.has_final_state()) {
    PumpAsLeader();
  } else if (leader != 0 && leader != node_.engine.id()) {
    AskLeader(leader);
  }
}

void ReadIndex::PumpAsLeader() {
  const MonotonicTime end = lease_end();
  const auto now = [time = node_.Now()] { return time; };
  std::vector<uint64_t> covered;
  for (const auto& [id, read] : node_.pending.unasked()) {
    if (IsCoveredByLease(read.mode, end, now)) covered.push_back(id);
  }
  for (const uint64_t id : covered) node_.pending.SetIndex(id, node_.engine.commit_index());
  // One round at a time carries reads; those that come meanwhile share the next.
  if (!node_.pending.unasked().empty() && !rounds_.has_reads()) StartRound(Asked::kQuickest);
  node_.pending.OnApplied(node_.engine.last_applied());
}

void ReadIndex::AskLeader(uint64_t leader) {
  while (!node_.pending.unasked().empty()) {
    const auto [id, read] = *node_.pending.unasked().begin();
    if (read.from_peer) {
      node_.pending.Fail(id, NoLeader());
      continue;
    }
    peer::v1::Message message;
    message.mutable_read_index()->set_id(id);
    message.mutable_read_index()->set_consistent(read.mode == ReadMode::kConsistent);
    if (!node_.host.SendTo(leader, std::move(message))) return;
    node_.pending.MarkAsked(id);
  }
}

void ReadIndex::StartRound(Asked asked) {
  if (node_.led_term == 0) return;
  ConfirmRounds::Reads reads;
  while (node_.may_confirm_reads() && !node_.pending.unasked().empty()) {
    const uint64_t id = node_.pending.unasked().begin()->first;
    reads[id] = node_.engine.commit_index();
    node_.pending.MarkAsked(id);
  }
  rounds_.Start(++last_round_, node_.Now(), std::move(reads));
  peer::v1::Message message;
  message.mutable_confirm()->set_number(last_round_);
  message.mutable_confirm()->set_term(node_.led_term);
  extend_(*message.mutable_confirm());
  const auto send = [&](uint64_t to) { return node_.host.SendTo(to, message); };
  const std::vector<uint64_t>& quickest = rounds_.quickest();
  if (asked == Asked::kQuickest && !quickest.empty() && std::ranges::all_of(quickest, send)) return;
  for (const RaftServer& server : node_.engine.configuration()) {
    if (server.id != node_.engine.id()) send(server.id);
  }
}

void ReadIndex::OnLeadershipChanged() {
  rounds_ = {};
  node_.pending.AskAllAgain();
}

void ReadIndex::OnRequest(uint64_t from, const peer::v1::ReadIndexRequest& request) {
  const auto answer = [this, from, id = request.id()](const absl::StatusOr<uint64_t>& index) {
    peer::v1::Message message;
    peer::v1::ReadIndexResult& result = *message.mutable_read_index_result();
    result.set_id(id);
    *result.mutable_status() = ToProto(index.status());
    if (index.ok()) result.set_index(*index);
    node_.host.SendTo(from, std::move(message));
  };
  if (!node_.engine.is_leader()) return answer(NoLeader());
  const ReadMode mode = request.consistent() ? ReadMode::kConsistent : ReadMode::kDefault;
  node_.pending.AddRead({.mode = mode, .deadline = node_.HoldDeadline(), .from_peer = true},
                        answer);
}

void ReadIndex::OnResult(const peer::v1::ReadIndexResult& result) {
  const absl::Status status = FromProto(result.status());
  if (status.ok()) return node_.pending.SetIndex(result.id(), result.index());
  // A leader that is stopping or deposed leaves the read to the next one.
  if (!absl::IsUnavailable(status)) return node_.pending.Fail(result.id(), status);
  refused_.insert(result.id());
}

void ReadIndex::RetryRefused() {
  for (const uint64_t id : std::exchange(refused_, {})) node_.pending.AskAgain(id);
}

bool ReadIndex::OnConfirmResult(uint64_t from, const peer::v1::ConfirmResult& result) {
  if (!rounds_.Has(result.number())) return false;
  if (result.term() != node_.led_term || !node_.engine.is_leader()) return true;
  for (const auto& [id, index] :
       rounds_.OnFollower(result.number(), from, absl::Milliseconds(result.heard_ms_ago()),
                          node_.engine.id(), node_.Voters())) {
    node_.pending.SetIndex(id, index);
  }
  return true;
}

}  // namespace pharos::cluster
