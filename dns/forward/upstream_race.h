// Asks the upstreams one question, and accepts the answer that asking in order would give. To save
// time, the next upstream is asked as soon as the previous one takes longer than usual, but its
// answer is held until those ahead of it have failed. One thread.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "dns/forward/attempt.h"

namespace pharos::dns {

// NXDOMAIN, or no records.
inline bool IsDenial(const UpstreamAnswer& answer) {
  return answer.rcode == Rcode::kNxDomain || answer.answer.empty();
}

class UpstreamRace {
 public:
  // The question is borrowed until End.
  void Begin(Flight* flight, const UpstreamQuestion& question, UpstreamPlan&& plan, Step& step);
  // Begins again, with all upstreams at once. Replies to the earlier queries still count.
  void Repeat(Flight* flight, const UpstreamQuestion& question, UpstreamPlan&& plan, Step& step);
  // Tells the upstreams that were not asked about the winner's answer (ErrorRun::NoteSpared).
  void NoteSparedBy(const Attempt& winner, MonotonicTime now);
  // Ends the winner's attempt, and all others that cannot give a better answer.
  void KeepAheadOf(const Attempt& winner, Step& step);
  // Closes all exchanges. Begin may follow.
  void End(Step& step) { KeepFirst(0, step); }

  // Runs the attempts' timers, and asks the next upstream if it is time.
  void Ask(Step& step);
  // Null if there is no answer to accept yet. With `urgent`, none is held.
  Attempt* Winner(bool urgent, const Step& step);
  // The answer that waits for an upstream ahead of its own; null if there is none.
  const UpstreamAnswer* HeldAnswer() const;
  // Whether the winner replaces an upstream ahead of it, which may have another answer.
  bool IsFallback(const Attempt& winner) const {
    return ordered_ && (skips_preferred_ || &winner != attempts_.data());
  }
  // When each upstream will have failed or timed out.
  MonotonicTime FailsAt(const Step& step) const;
  // When no upstream is worth waiting for any more (Attempt::GivesUpAt).
  MonotonicTime GivesUpAt(const Step& step) const;
  // An upstream has answered with an error, and so have all others that are up.
  bool IsHopeless(MonotonicTime now) const;
  // When Ask, Winner or IsHopeless can next change without a reply, or FailsAt is reached.
  MonotonicTime NextTime(const Step& step) const;
  // When the last reply that is still due would be overdue.
  MonotonicTime RepliesDueBy(const Step& step) const;

  // Each upstream has an unanswered query of this time or later; otherwise the infinite past.
  MonotonicTime AllAskedAt() const;
  // Since when the first upstream has not answered for the name's domain. The infinite past if it
  // does not serve the name.
  MonotonicTime PreferredFailsSince(const Name& qname, MonotonicTime now) const;

  // Whether an upstream is reachable, so that the name is to blame for a missing answer.
  bool IsAnyUp() const;

  // What there is to say without a winner; each may be null. See Attempt.
  const UpstreamAnswer* UncheckedDenial() const;
  const UpstreamAnswer* Truncated() const;
  const UpstreamAnswer* Error() const;

  std::span<const Attempt> attempts() const { return attempts_; }
  std::span<Attempt> attempts() { return attempts_; }
  // Null if there is none.
  Attempt* AttemptWith(uint64_t exchange);
  Attempt* AttemptAt(const UpstreamHealth& upstream);

 private:
  void KeepFirst(size_t count, Step& step);
  // An upstream that loops may answer from its cache what it got from us, which would then never
  // change. So its answer must be authoritative records, or say more than another upstream's.
  // (Caches deny private zones authoritatively by default.) False until that one has answered or
  // failed. A PTR record must be authoritative, as it may come from our own catalog.
  bool DiscardEchoes(const Step& step);

  std::vector<Attempt> attempts_;  // In the order of preference.
  bool ordered_ = true;
  bool skips_preferred_ = false;
};

}  // namespace pharos::dns
