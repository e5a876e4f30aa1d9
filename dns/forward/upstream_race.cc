#include "dns/forward/upstream_race.h"

#include <algorithm>
#include <utility>

namespace pharos::dns {
namespace {

using AttemptState = Attempt::State;

// A held answer is released this long before the client's deadline.
constexpr absl::Duration kDeadlineReserve = absl::Milliseconds(500);

// Until when this attempt holds back the answer of an upstream behind it. A denial is held longer,
// since the upstream ahead may be the only one that knows the name.
MonotonicTime HoldsBackUntil(const Attempt& ahead, bool denial, MonotonicTime deadline,
                             const Step& step) {
  const UpstreamHealth& upstream = *ahead.upstream();
  const MonotonicTime latest = std::min(deadline - kDeadlineReserve, ahead.hopeless_at());
  if (ahead.state() == AttemptState::kRefused) return MonotonicTime::InfinitePast();
  if (upstream.down()) {
    if (!denial) return MonotonicTime::InfinitePast();
    return std::min(std::max(upstream.probed() + kReturnPatience, upstream.given_up_at()), latest);
  }
  if (denial) return latest;
  if (ahead.state() != AttemptState::kAsked) return MonotonicTime::InfinitePast();
  return std::min(ahead.started() + step.context.timeout, latest);
}

}  // namespace

void UpstreamRace::Begin(Flight* flight, const UpstreamQuestion& question, UpstreamPlan&& plan) {
  ordered_ = plan.ordered;
  skips_preferred_ = plan.skips_preferred;
  attempts_.reserve(plan.usable.size());
  for (UpstreamHandle& upstream : plan.usable) {
    attempts_.emplace_back(flight, question, std::move(upstream));
  }
}

void UpstreamRace::End(Step& step) {
  for (Attempt& attempt : attempts_) {
    if (attempt.state() == AttemptState::kAsked &&
        step.now >= attempt.started() + step.context.timeout) {
      step.context.counters.timeouts.Add();
      attempt.upstream()->NoteTimeout();
    }
    attempt.Stop(step);
  }
  attempts_.clear();
}

void UpstreamRace::Ask(Step& step) {
  for (Attempt& attempt : attempts_) {
    if (step.now >= attempt.timer()) attempt.OnTimer(step);
  }
  // Those that are down are asked last.
  for (const bool down : {false, true}) {
    for (Attempt& attempt : attempts_) {
      if (attempt.upstream()->down() != down) continue;
      if (attempt.state() == AttemptState::kAnswered) return;
      if (attempt.state() == AttemptState::kNotAsked) attempt.Start(step);
      if (attempt.state() == AttemptState::kAsked && step.now < attempt.late_at()) return;
    }
  }
}

Attempt* UpstreamRace::Winner(MonotonicTime deadline, const Step& step) {
  const auto answered = std::ranges::find(attempts_, AttemptState::kAnswered, &Attempt::state);
  if (answered == attempts_.end()) return nullptr;
  const auto holds_back = [&](const Attempt& ahead) {
    return step.now < HoldsBackUntil(ahead, IsDenial(answered->answer()), deadline, step);
  };
  return ordered_ && std::any_of(attempts_.begin(), answered, holds_back) ? nullptr : &*answered;
}

bool UpstreamRace::IsHopeless(MonotonicTime now) const {
  bool failed = false;
  for (const Attempt& attempt : attempts_) {
    if (attempt.state() == AttemptState::kAnswered) return false;
    if (now >= attempt.hopeless_at()) {
      failed = true;
      continue;
    }
    const UpstreamHealth& upstream = *attempt.upstream();
    if (!upstream.down() || now < upstream.given_up_at()) return false;
    if (attempt.state() == AttemptState::kAsked && now < attempt.late_at()) return false;
  }
  return failed;
}

MonotonicTime UpstreamRace::NextTime(MonotonicTime deadline, const Step& step) const {
  MonotonicTime next = MonotonicTime::InfiniteFuture();
  const auto consider = [&](MonotonicTime time) {
    if (time > step.now) next = std::min(next, time);
  };
  const bool answered =
      std::ranges::find(attempts_, AttemptState::kAnswered, &Attempt::state) != attempts_.end();
  for (const Attempt& attempt : attempts_) {
    consider(attempt.timer());
    consider(attempt.hopeless_at());
    if (attempt.upstream()->down()) consider(attempt.upstream()->given_up_at());
    if (answered) {
      for (const bool denial : {false, true}) {
        consider(HoldsBackUntil(attempt, denial, deadline, step));
      }
    }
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

bool UpstreamRace::IsAnyUp() const {
  return std::ranges::any_of(attempts_, [](const Attempt& attempt) {
    return attempt.state() != AttemptState::kRefused && !attempt.upstream()->down();
  });
}

bool UpstreamRace::AreAllDown() const {
  return std::ranges::all_of(attempts_,
                             [](const Attempt& attempt) { return attempt.upstream()->down(); });
}

bool UpstreamRace::IsOutageKnown(MonotonicTime now) const {
  return std::ranges::all_of(
      attempts_, [now](const Attempt& attempt) { return attempt.upstream()->IsKnownDown(now); });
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
