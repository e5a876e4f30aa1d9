// Decides which upstreams are asked one question, and whose answer is accepted. The next upstream
// is asked when the previous one takes longer than usual. An answer is accepted once those ahead of
// it in the list have failed, have had their time, or are down. One thread.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "dns/forward/attempt.h"

namespace pharos::dns {

// How long a probe of an upstream that is down holds back stale answers and others' denials.
inline constexpr absl::Duration kReturnPatience = absl::Milliseconds(100);

// NXDOMAIN, or no records.
inline bool IsDenial(const UpstreamAnswer& answer) {
  return answer.rcode == Rcode::kNxDomain || answer.answer.empty();
}

class UpstreamRace {
 public:
  // The question is borrowed until End.
  void Begin(Flight* flight, const UpstreamQuestion& question, UpstreamPlan&& plan);
  // Closes all exchanges. Begin may follow.
  void End(Step& step);

  // Runs the attempts' timers, and asks the next upstream if it is time.
  void Ask(Step& step);
  // Null if there is no answer to accept yet. A client needs one by `deadline`.
  Attempt* Winner(MonotonicTime deadline, const Step& step);
  // Whether the winner replaces an upstream ahead of it, which may have another answer.
  bool StandsIn(const Attempt& winner) const {
    return ordered_ && (skips_preferred_ || &winner != attempts_.data());
  }
  // An upstream has answered with an error, and no other is likely to answer.
  bool IsHopeless(MonotonicTime now) const;
  // When Ask, Winner or IsHopeless can next change without a reply.
  MonotonicTime NextTime(MonotonicTime deadline, const Step& step) const;
  // When the last reply that is still due would be overdue.
  MonotonicTime RepliesDueBy(const Step& step) const;

  // Whether an upstream is reachable, so that the name is to blame for a missing answer.
  bool IsAnyUp() const;
  bool AreAllDown() const;
  // All are down, and recent probes confirm it.
  bool IsOutageKnown(MonotonicTime now) const;

  // What there is to say without a winner; each may be null. See Attempt.
  const UpstreamAnswer* UncheckedDenial() const;
  const UpstreamAnswer* Truncated() const;
  const UpstreamAnswer* Error() const;

  std::span<Attempt> attempts() { return attempts_; }
  // Null if there is none.
  Attempt* AttemptWith(uint64_t exchange);
  Attempt* AttemptAt(const UpstreamHealth& upstream);

 private:
  std::vector<Attempt> attempts_;  // In the order of preference.
  bool ordered_ = true;
  bool skips_preferred_ = false;
};

}  // namespace pharos::dns
