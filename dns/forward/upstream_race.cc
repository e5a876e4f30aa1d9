#include "dns/forward/upstream_race.h"

#include <algorithm>
#include <utility>

namespace pharos::dns {
namespace {

using AttemptState = Attempt::State;

}  // namespace

void UpstreamRace::Begin(Flight* flight, const UpstreamQuestion& question, UpstreamPlan&& plan,
                         Step& step) {
  ordered_ = plan.ordered;
  skips_preferred_ = plan.skips_preferred;
  attempts_.reserve(plan.usable.size());
  for (UpstreamHandle& upstream : plan.usable) {
    attempts_.emplace_back(flight, question, std::move(upstream));
  }
  for (const UpstreamHandle& upstream : plan.looping) {
    if (Attempt* const attempt = AttemptAt(*upstream)) attempt->OnLoop(step);
  }
}

void UpstreamRace::Repeat(Flight* flight, const UpstreamQuestion& question, UpstreamPlan&& plan,
                          Step& step) {
  UpstreamRace before = std::exchange(*this, {});
  Begin(flight, question, std::move(plan), step);
  for (Attempt& attempt : attempts_) {
    if (Attempt* const earlier = before.AttemptAt(*attempt.upstream())) attempt.Adopt(*earlier);
    attempt.Start(step);
  }
  before.End(step);
}

void UpstreamRace::NoteSparedBy(const Attempt& winner, MonotonicTime now) {
  if (!ordered_) return;
  for (const Attempt& attempt : attempts_) {
    if (attempt.state() != AttemptState::kNotAsked) continue;
    attempt.upstream()->errors().NoteSpared(winner.upstream()->errors(), winner.question().qname,
                                            now);
  }
}

void UpstreamRace::KeepAheadOf(const Attempt& winner, Step& step) {
  KeepFirst(ordered_ ? static_cast<size_t>(&winner - attempts_.data()) : 0, step);
}

void UpstreamRace::KeepFirst(size_t count, Step& step) {
  for (; attempts_.size() > count; attempts_.pop_back()) {
    attempts_.back().CountTimeout(step);
    attempts_.back().Stop(step);
  }
}

void UpstreamRace::Ask(Step& step) {
  for (Attempt& attempt : attempts_) {
    attempt.CountTimeout(step);
    if (step.now >= attempt.timer()) attempt.OnTimer(step);
  }
  for (Attempt& attempt : attempts_) {
    if (attempt.state() == AttemptState::kAnswered) return;
    if (attempt.state() == AttemptState::kNotAsked) attempt.Start(step);
    if (attempt.IsDue(step.now) && !attempt.loops()) return;
  }
}

bool UpstreamRace::DiscardEchoes(const Step& step) {
  for (Attempt& attempt : attempts_) {
    if (!attempt.loops() || attempt.state() != AttemptState::kAnswered) continue;
    const UpstreamAnswer& answer = attempt.answer();
    if (!IsDenial(answer) && answer.authoritative) continue;
    const bool is_pointer = !IsDenial(answer) && attempt.question().qtype == RrType::kPtr;
    // Any other upstream's answer says at least as much.
    const bool is_bare_denial = answer.rcode == Rcode::kNxDomain && answer.answer.empty();
    if (is_pointer || (is_bare_denial && !std::ranges::all_of(attempts_, &Attempt::loops))) {
      attempt.Discard();
      continue;
    }
    for (const Attempt& other : attempts_) {
      if (other.loops()) continue;
      if (other.state() == AttemptState::kAnswered) {
        if (!CaseSensitivity::Differs(other.answer(), answer)) attempt.Discard();
        break;
      }
      if (other.state() == AttemptState::kAsked && step.now < other.FailsAt(step)) return false;
    }
  }
  return true;
}

Attempt* UpstreamRace::Winner(bool urgent, const Step& step) {
  if (!DiscardEchoes(step) && !urgent) return nullptr;
  const auto answered = std::ranges::find(attempts_, AttemptState::kAnswered, &Attempt::state);
  if (answered == attempts_.end()) return nullptr;
  const auto holds_back = [&](const Attempt& ahead) { return step.now < ahead.FailsAt(step); };
  return ordered_ && !urgent && std::ranges::any_of(attempts_.begin(), answered, holds_back)
             ? nullptr
             : &*answered;
}

const UpstreamAnswer* UpstreamRace::HeldAnswer() const {
  const auto answered = std::ranges::find(attempts_, AttemptState::kAnswered, &Attempt::state);
  return answered == attempts_.end() ? nullptr : &answered->answer();
}

MonotonicTime UpstreamRace::GivesUpAt(const Step& step) const {
  MonotonicTime last = MonotonicTime::InfinitePast();
  for (const Attempt& attempt : attempts_) last = std::max(last, attempt.GivesUpAt(step));
  return last;
}

MonotonicTime UpstreamRace::FailsAt(const Step& step) const {
  MonotonicTime last = MonotonicTime::InfinitePast();
  for (const Attempt& attempt : attempts_) last = std::max(last, attempt.FailsAt(step));
  return last;
}

bool UpstreamRace::IsHopeless(MonotonicTime now) const {
  bool failed = std::ranges::all_of(attempts_, &Attempt::loops);
  for (const Attempt& attempt : attempts_) {
    if (now >= attempt.hopeless_at()) {
      failed = failed || !attempt.loops();
    } else if (!attempt.upstream()->down()) {
      return false;
    }
  }
  return failed;
}

MonotonicTime UpstreamRace::NextTime(const Step& step) const {
  MonotonicTime next = MonotonicTime::InfiniteFuture();
  const auto consider = [&](MonotonicTime time) {
    if (time > step.now) next = std::min(next, time);
  };
  for (const Attempt& attempt : attempts_) {
    consider(attempt.timer());
    consider(attempt.FailsAt(step));
    if (attempt.state() != AttemptState::kAsked) continue;
    // The second time is for LoopDetector::Suspect.
    const MonotonicTime late = attempt.late_at();
    consider(late > step.now ? late : late + (late - attempt.started()));
  }
  return next;
}

MonotonicTime UpstreamRace::RepliesDueBy(const Step& step) const {
  MonotonicTime sent = MonotonicTime::InfinitePast();
  for (const Attempt& attempt : attempts_) sent = std::max(sent, attempt.last_sent());
  return sent + step.context.timeout;
}

MonotonicTime UpstreamRace::AllAskedAt() const {
  MonotonicTime first = MonotonicTime::InfiniteFuture();
  for (const Attempt& attempt : attempts_) first = std::min(first, attempt.last_sent());
  return attempts_.empty() ? MonotonicTime::InfinitePast() : first;
}

MonotonicTime UpstreamRace::PreferredFailsSince(const Name& qname, MonotonicTime now) const {
  if (attempts_.empty() || skips_preferred_ || attempts_[0].Disowns())
    return MonotonicTime::InfinitePast();
  UpstreamHealth& preferred = *attempts_[0].upstream();
  return std::min(preferred.last_answer(), preferred.ignored().FailingSince(qname, now));
}

bool UpstreamRace::IsAnyUp() const {
  return std::ranges::any_of(attempts_, [](const Attempt& attempt) {
    return attempt.state() != AttemptState::kRefused && !attempt.upstream()->down() &&
           !attempt.loops();
  });
}

const UpstreamAnswer* UpstreamRace::UncheckedDenial() const {
  for (const Attempt& attempt : attempts_) {
    if (const UpstreamAnswer* const denial = attempt.unchecked_denial()) return denial;
  }
  return nullptr;
}

const UpstreamAnswer* UpstreamRace::Truncated() const {
  const UpstreamAnswer* longest = nullptr;
  for (const Attempt& attempt : attempts_) {
    const UpstreamAnswer* const part = attempt.truncated();
    if (part == nullptr) continue;
    if (longest == nullptr || longest->answer.size() < part->answer.size()) longest = part;
  }
  return longest;
}

const UpstreamAnswer* UpstreamRace::Error() const {
  const UpstreamAnswer* error = nullptr;
  for (const Attempt& attempt : attempts_) {
    if (attempt.error() == nullptr) continue;
    error = attempt.error();
    if (error->extended_error) break;  // It gives a reason.
  }
  return error;
}

Attempt* UpstreamRace::AttemptWith(uint64_t exchange) {
  const auto found = std::ranges::find_if(
      attempts_, [exchange](const Attempt& attempt) { return attempt.Has(exchange); });
  return found == attempts_.end() ? nullptr : &*found;
}

Attempt* UpstreamRace::AttemptAt(const UpstreamHealth& upstream) {
  const auto found = std::ranges::find_if(attempts_, [&upstream](const Attempt& attempt) {
    return attempt.upstream().get() == &upstream;
  });
  return found == attempts_.end() ? nullptr : &*found;
}

}  // namespace pharos::dns
