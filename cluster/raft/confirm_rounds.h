// A leader's proof that it still leads (Ongaro's thesis, section 6.4). In each round it asks the
// other servers whether they follow it. Once a majority of the voters has said so, the reads that
// began before the round are linearizable, and no other leader can be elected for a while.
//
// It does no I/O and reads no clock. It is for one term.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "base/times.h"

namespace pharos::cluster {

class ConfirmRounds {
 public:
  // Answers to older rounds are ignored.
  static constexpr size_t kRoundsMax = 8;

  using Reads = std::map<uint64_t, uint64_t>;  // The commit index when each began, by its ID.

  // `number` grows from call to call. Reads stay in their round, whose answers may take longer than
  // the next start. A later round confirms them too.
  void Start(uint64_t number, MonotonicTime now, Reads reads);
  bool Has(uint64_t number) const { return rounds_.contains(number); }
  bool has_reads() const;

  // The server `from` follows, and had last heard from this leader `silence` before it answered.
  // Returns the reads that are confirmed by that. `voters` may include `self`.
  Reads OnFollower(uint64_t number, uint64_t from, absl::Duration silence, uint64_t self,
                   const std::set<uint64_t>& voters);
  // A majority of the voters has heard from this leader at this time or later.
  MonotonicTime confirmed_at() const { return confirmed_at_; }
  // The followers whose answers made the last majority.
  const std::vector<uint64_t>& quickest() const { return quickest_; }

 private:
  struct Round {
    MonotonicTime started;
    Reads reads;
    std::map<uint64_t, MonotonicTime> heard;  // By each follower, at the earliest.
  };

  std::map<uint64_t, Round> rounds_;  // By number.
  MonotonicTime confirmed_at_ = MonotonicTime::InfinitePast();
  std::vector<uint64_t> quickest_;
};

}  // namespace pharos::cluster
