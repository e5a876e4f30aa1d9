// Faults and reads that are aimed at the leader's lease, and what default reads may return.

#include <algorithm>

#include "tests/sim/server.h"

namespace pharos::sim {
namespace {

// Long enough for the others to elect a leader and commit a write.
constexpr uint64_t kLeaseFaultMs = 1'500;
// Half an election timeout on the slowest clock, which counts whole milliseconds.
constexpr uint64_t kLeaseMaxUs = (kElectionMs / 2 + 1) * kMs * 100 / kClockPercentMin;

}  // namespace

void Cluster::ScheduleLeaseFault() {
  At(random_.Below((options_.has_operator ? 20'000 : 2'000) * kMs), [this] {
    if (peace_) return;
    if (Server* const leader = Leader(); leader != nullptr && leader->is_running() && !is_calm_)
      DoLeaseFault(*leader);
    At(kLeaseFaultMs * kMs, [this] {
      lease_cuts_.clear();
      for (const auto& server : servers_) server->SetClockRate(100);
      ScheduleLeaseFault();
    });
  });
}

void Cluster::DoLeaseFault(Server& leader) {
  const auto cut = [this, &leader](bool to_leader, bool from_leader) {
    for (const auto& other : servers_) {
      if (to_leader) lease_cuts_.insert({other->number(), leader.number()});
      if (from_leader) lease_cuts_.insert({leader.number(), other->number()});
    }
  };
  if (random_.Below(2) == 0) {
    ++report_.counts["leaders with a slow clock"];
    for (const auto& server : servers_) server->SetClockRate(kClockPercentMax);
    leader.SetClockRate(kClockPercentMin);
  }
  switch (random_.Below(5)) {
    case 0:
      ++report_.counts["leaders isolated"];
      return cut(true, true);
    case 1: {
      ++report_.counts["leaders cut off one way"];
      const bool to_leader = random_.Below(2) == 0;
      return cut(to_leader, !to_leader);
    }
    case 2: {
      ++report_.counts["leaders paused"];
      const uint64_t pause_us = random_.Below(3'000 * kMs);
      leader.Pause(pause_us);
      // The second read comes before the leader has seen a message or a tick.
      for (const uint64_t delay_us : {uint64_t{random_.Below(300 * kMs)}, pause_us}) {
        At(delay_us, [this, &leader] { Probe(leader, kProbedKey, Operation::Kind::kRead); });
      }
      return;
    }
    case 3: {
      ++report_.counts["transfers begun"];
      peer::v1::MembershipRequest request;
      request.set_transfer_to(0);
      leader.node().ChangeMembership(request, [](const absl::Status&) {});
      leader.node().Settle();
      // It may not hear of its successor.
      return cut(random_.Below(4) != 0, false);
    }
    default: {
      // One server campaigns, and clients wait so that its log stays complete. Then the others
      // restart, and so forget their leader.
      clients_wait_until_us_ = now_us_ + 1'000 * kMs;
      const Server& candidate = AnyOf(Wanted());
      lease_cuts_.insert({leader.number(), candidate.number()});
      At(1'000 * kMs, [this, &leader, &candidate, cut] {
        if (peace_) return;
        ++report_.counts["voters restarted at once"];
        for (Server* server : Wanted()) {
          if (server == &leader || server == &candidate || !server->is_up()) continue;
          Crash(*server);
          StartServer(*server);
        }
        cut(true, true);
      });
    }
  }
}

// A new leader must have all that was acknowledged, and its first write outdates the others.
void Cluster::ProbeNewLeader(Server& leader) {
  Probe(leader, random_.Below(kLockKey + 1), Operation::Kind::kRead);
  Probe(leader, kProbedKey, Operation::Kind::kWrite);
}

void Cluster::ProbeDeposedLeaders(size_t key) {
  const std::map<uint64_t, uint64_t>& terms = records_[cluster_id_].leader_of_term;
  for (const auto& server : servers_) {
    if (server->is_up() && server->node().engine().is_leader() && !terms.empty() &&
        server->node().engine().term() < terms.rbegin()->first) {
      ++report_.counts["reads sent to a deposed leader"];
      Probe(*server, key, Operation::Kind::kRead);
    }
  }
}

// A follower accepts a later term from the target of a transfer, and from a late answer.
void Cluster::NoteEarlyVote(const cluster::RaftEngine& receiver, const peer::v1::Raft& message) {
  if (receiver.is_leader() || receiver.leader() == 0 || message.term() <= receiver.term()) return;
  if (message.has_request_vote() ? message.request_vote().disrupt_leader()
                                 : !message.has_append_entries()) {
    early_vote_us_ = now_us_;
  }
}

// The lease relies on followers that vote for nobody else within an election timeout. While they
// keep to that, default reads are linearizable. When one may have voted earlier, what remains is
// the promise of docs/reference/http-api.md: a read is at most one lease out of date. A leader that
// is transferring leadership expects early votes.
uint64_t Cluster::StalenessAllowed(Server& server, uint64_t begun_us) const {
  if (server.node().engine().transferring() || early_vote_us_ + kLeaseMaxUs < begun_us) return 0;
  return std::min(kLeaseMaxUs, begun_us);
}

}  // namespace pharos::sim
