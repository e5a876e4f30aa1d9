#include "cluster/raft/confirm_rounds.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace pharos::cluster {

void ConfirmRounds::Start(uint64_t number, MonotonicTime now, Reads reads) {
  if (!rounds_.empty()) reads.merge(std::exchange(rounds_.rbegin()->second.reads, {}));
  while (rounds_.size() >= kRoundsMax) rounds_.erase(rounds_.begin());
  rounds_[number] = {.started = now, .reads = std::move(reads), .heard = {}};
}

ConfirmRounds::Reads ConfirmRounds::OnFollower(uint64_t number, uint64_t from,
                                               absl::Duration silence, uint64_t self,
                                               const std::set<uint64_t>& voters) {
  const auto found = rounds_.find(number);
  if (found == rounds_.end()) return {};
  Round& round = found->second;
  round.heard[from] = round.started - silence;
  size_t votes = voters.count(self);
  MonotonicTime earliest = round.started;
  for (const auto& [id, heard] : round.heard) {
    if (id == self || !voters.contains(id)) continue;
    ++votes;
    earliest = std::min(earliest, heard);
  }
  if (votes <= voters.size() / 2) return {};
  confirmed_at_ = std::max(confirmed_at_, earliest);
  Reads reads = std::move(round.reads);
  rounds_.erase(rounds_.begin(), std::next(found));
  return reads;
}

}  // namespace pharos::cluster
