#include "cluster/raft/confirm_rounds.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace pharos::cluster {

void ConfirmRounds::Start(uint64_t number, MonotonicTime now, Reads reads) {
  for (; rounds_.size() >= kRoundsMax; rounds_.erase(rounds_.begin())) {
    Reads& next = std::next(rounds_.begin())->second.reads;
    Reads& oldest = rounds_.begin()->second.reads;
    if (oldest.size() > next.size()) oldest.swap(next);
    next.merge(oldest);
  }
  rounds_[number] = {.started = now, .reads = std::move(reads), .heard = {}};
}

bool ConfirmRounds::has_reads() const {
  return std::ranges::any_of(rounds_, [](const auto& each) { return !each.second.reads.empty(); });
}

ConfirmRounds::Reads ConfirmRounds::OnFollower(uint64_t number, uint64_t from,
                                               absl::Duration silence, uint64_t self,
                                               const std::set<uint64_t>& voters) {
  const auto found = rounds_.find(number);
  if (found == rounds_.end()) return {};
  Round& round = found->second;
  round.heard[from] = round.started - silence;
  std::vector<uint64_t> followers;
  MonotonicTime earliest = round.started;
  for (const auto& [id, heard] : round.heard) {
    if (id == self || !voters.contains(id)) continue;
    followers.push_back(id);
    earliest = std::min(earliest, heard);
  }
  if (followers.size() + voters.count(self) <= voters.size() / 2) return {};
  quickest_ = std::move(followers);
  confirmed_at_ = std::max(confirmed_at_, earliest);
  Reads reads = std::move(round.reads);
  for (auto earlier = rounds_.begin(); earlier != found; ++earlier)
    reads.merge(earlier->second.reads);
  rounds_.erase(rounds_.begin(), std::next(found));
  return reads;
}

}  // namespace pharos::cluster
