#include "dns/forward/forwarder.h"

#include <algorithm>
#include <array>
#include <iterator>

#include "base/log/log.h"
#include "dns/forward/special_names.h"

namespace pharos::dns {
namespace {

uint64_t Seed(const Forwarder::FillRandom& fill_random) {
  std::array<uint8_t, 8> octets;
  fill_random(octets);
  return uint64_t{LoadU32(octets.data())} << 32 | LoadU32(&octets[4]);
}

void DeliverTo(Resolver::Done waiter, UpstreamAnswer answer, ForwarderOutput& out) {
  out.deliveries.emplace_back(std::move(answer)).waiters.push_back({std::move(waiter), out.caller});
}

constexpr size_t kSparesMax = 256;

// A zone transfer is many messages, and nothing a recursor serves.
bool IsTransfer(RrType type) { return type == RrType::kAxfr || type == RrType::kIxfr; }

// A negative answer is cached, here and by clients, no longer than the TTL of its SOA record
// (RFC 2308 section 5).
void LimitNegativeTtl(absl::Duration limit, UpstreamAnswer& answer) {
  for (Record& record : answer.authority) {
    if (record.type != RrType::kSoa) continue;
    record.ttl_s = std::min(record.ttl_s, static_cast<uint32_t>(absl::ToInt64Seconds(limit)));
  }
}

// SERVFAIL, with the reason that the upstreams gave or that fits their error.
UpstreamAnswer MakeServFail(const UpstreamAnswer* error) {
  UpstreamAnswer answer;
  if (error == nullptr) {
    answer.extended_error = {InfoCode::kNoReachableAuthority, "no recursor answered"};
  } else if (error->extended_error) {
    answer.extended_error = error->extended_error;
    answer.error_text = error->error_text;
  } else if (error->rcode == Rcode::kRefused) {
    answer.extended_error = {InfoCode::kOther, "recursors refused the query"};
  } else {
    answer.extended_error = {InfoCode::kOther, "the recursors reported a failure"};
  }
  return answer;
}

void LimitTtls(absl::Duration limit, UpstreamAnswer& answer) {
  const auto limit_s = static_cast<uint32_t>(absl::ToInt64Seconds(limit));
  for (std::vector<Record>* section : {&answer.answer, &answer.authority, &answer.additional}) {
    for (Record& record : *section) record.ttl_s = std::min(record.ttl_s, limit_s);
  }
}

}  // namespace

Forwarder::QuestionKey::QuestionKey(const UpstreamQuestion& asked)
    : question(&asked), hash(CacheKey::Of(asked, asked.qname.Lower()).hash) {}

Forwarder::Forwarder(const ResolverOptions& options, FillRandom fill_random)
    : upstreams_(Seed(fill_random)), cache_(options.cache_octets), loops_(options.loop_token) {
  context_.fill_random = std::move(fill_random);
  Configure(options);
}

void Forwarder::Configure(const ResolverOptions& options) {
  if ((context_.randomize_case && !options.randomize_case) ||
      options.negative_ttl_max < negative_ttl_max_) {
    cache_.FlushDenials();
  }
  context_.timeout = options.upstream_timeout;
  context_.deadline = options.deadline;
  context_.randomize_case = options.randomize_case;
  negative_ttl_max_ = options.negative_ttl_max;
  loops_.SetToken(options.loop_token);
  const UpstreamList before = upstreams_;
  upstreams_.Set(options.upstreams, options.forward_zones, options.strategy);
  ForgetFailures();
  // That reads the whole cache, while other threads may be waiting.
  if (recursors_ != options.upstreams || forward_zones_ != options.forward_zones)
    DropOutdated(before, forward_zones_ != options.forward_zones);
  recursors_ = options.upstreams;
  forward_zones_ = options.forward_zones;
  // Without probes nobody would find out that a loop has ended.
  if (!loops_.probe().enabled()) {
    for (const UpstreamHandle& upstream : upstreams_.all()) upstream->ForgetLoops();
  }
  cache_.SetOctetsMax(options.cache_octets);
}

void Forwarder::DropOutdated(const UpstreamList& before, bool zones_changed) {
  zone_failures_ = {};
  const auto is_outdated = [&](const Name& qname, RrType qtype) {
    return !before.AsksTheSame(upstreams_, qname, qtype);
  };
  cache_.FlushIf([&](const CacheEntry& entry) {
    const UpstreamQuestion question{*Name::FromWire(entry.qname()), entry.key().qtype()};
    if (is_outdated(question.qname, question.qtype)) return true;
    return zones_changed && entry.AnyAliasTarget([&](const Name& target) {
      return upstreams_.HasOtherZone(target, question) && !before.HasOtherZone(target, question);
    });
  });
  for (Flight* const flight : ListFlights()) {
    if (!is_outdated(flight->question.qname, flight->question.qtype)) continue;
    flight->cacheable = false;
    StopJoining(*flight);
  }
}

void Forwarder::Ask(const UpstreamQuestion& question, MonotonicTime now, Resolver::Done done,
                    ForwarderOutput& out, bool optional) {
  const Name lower = question.qname.Lower();
  const CacheKey cache_key = CacheKey::Of(question, lower);
  if (cache_.FindFresh(cache_key, now) != nullptr) {
    UpstreamAnswer answer;
    if (cache_.Find(question, now, answer) == CacheResult::kPopular) WantRenewal(question);
    return DeliverTo(std::move(done), std::move(answer), out);
  }
  if (IsTransfer(question.qtype)) {
    UpstreamAnswer answer;
    answer.rcode = Rcode::kNotImp;
    return DeliverTo(std::move(done), std::move(answer), out);
  }
  if (!upstreams_.HasZone(question.qname)) {
    if (std::optional<UpstreamAnswer> special = AnswerSpecialName(question)) {
      return DeliverTo(std::move(done), *std::move(special), out);
    }
  }
  if (loops_.probe().IsOwn(question)) {
    return DeliverTo(std::move(done), loops_.probe().MakeAnswer(question), out);
  }
  Step step{now, out, context_};
  MakeRoom(step);
  const QuestionKey key(question, cache_key.hash);
  const auto same = by_question_.find(key);
  const bool joins = same != by_question_.end();
  Flight& flight = joins ? *same->second : Start(key, step);
  if (joins) {
    for (Attempt& attempt : flight.race.attempts()) attempt.OnSameQuestion(question.qname, step);
    const auto is_own = [&](const Attempt& each) { return each.HasSpelling(question.qname); };
    if (std::ranges::any_of(flight.race.attempts(), is_own)) {
      // It would wait for itself. SERVFAIL goes back the way it came, so that each server in the
      // loop can try another.
      context_.counters.loops.Add();
      UpstreamAnswer answer;
      answer.extended_error = {InfoCode::kOther, "forwarding loop detected"};
      return DeliverTo(std::move(done), std::move(answer), out);
    }
    context_.counters.coalesced.Add();
    RepeatIfDue(flight, step);
  }
  AddClient(flight, {std::move(done), out.caller}, optional);
  Advance(flight, step);
}

void Forwarder::WantRenewal(const UpstreamQuestion& question) {
  const MonotonicTime when = cache_.RenewalTime(question);
  const bool worth_while =
      when != MonotonicTime::InfiniteFuture() && renewals_.size() < kRenewalsMax;
  if (worth_while) renewals_.emplace(when, question);
}

void Forwarder::Renew(const UpstreamQuestion& question, Step& step) {
  // It may have been renewed already, or be gone.
  const QuestionKey key(question);
  if (cache_.RenewalTime(question) > step.now || by_question_.contains(key)) return;
  // An upstream that loops would get the answer from our cache, and return it as its own.
  const UpstreamPlan plan = Plan(question, step);
  if (!plan.looping.empty() && (!plan.ordered || plan.looping.front() == plan.usable.front()))
    return;
  MakeRoom(step);
  context_.counters.renewed.Add();
  Advance(Start(key, step), step);
}

void Forwarder::MakeRoom(Step& step) {
  if (client_count_ >= kWaitersMax || awaited_.size() >= kInFlightMax) {
    Flight& oldest = awaited_.front();
    if (context_.counters.dropped.value() % kInFlightMax == 0) {
      PHAROS_LOG(kWarn, "agent.dns",
                 "Too many queries are waiting for recursors, giving up on the oldest");
    }
    context_.counters.dropped.Add();
    UpstreamAnswer answer;
    answer.extended_error = {InfoCode::kOther, "too many queries in flight"};
    cache_.FindStale(oldest.question, step.now, answer);
    AnswerClients(oldest, std::move(answer), step);
  }
  if (in_flight() >= kInFlightMax) Finish(background_.front(), step);
}

UpstreamPlan Forwarder::Plan(const UpstreamQuestion& question, Step& step) {
  UpstreamPlan plan = upstreams_.Plan(question.qname, question.qtype, step.now);
  if (plan.looping.empty()) return plan;
  for (const UpstreamHandle& upstream : plan.looping)
    loops_.Recheck(upstream, question.qname, step);
  // This name has looped before.
  if (plan.ordered && plan.usable.size() > 1 && plan.usable.front() == plan.looping.front() &&
      cache_.IsKnownToFallback(question)) {
    plan.usable.erase(plan.usable.begin());
    plan.skips_preferred = true;
  }
  return plan;
}

Flight& Forwarder::Start(const QuestionKey& key, Step& step) {
  if (spare_flights_.empty()) spare_flights_.emplace_back();
  Flight& flight = spare_flights_.front();
  flight.place = spare_flights_.begin();
  background_.splice(background_.end(), spare_flights_, flight.place);
  context_.counters.in_flight.Set(in_flight());
  flight.question = *key.question;
  flight.question_hash = key.hash;
  flight.number = context_.next_number++;
  flight.race.Begin(&flight, flight.question, Plan(flight.question, step), step);
  flight.started = flight.asked = step.now;
  flight.failed_until = MonotonicTime::InfinitePast();
  flight.failed = flight.hopeless = flight.answered = false;
  flight.joinable = flight.cacheable = true;
  by_question_.emplace(QuestionKey(flight.question, key.hash), &flight);
  return flight;
}

void Forwarder::RepeatIfDue(Flight& flight, Step& step) {
  if (!flight.failed || step.now < flight.asked + kRepeatAfter) return;
  // Otherwise new clients could keep the attempts from ever timing out.
  if (flight.has_clients() &&
      (step.now < flight.asked + context_.timeout || step.now >= flight.race.GivesUpAt(step)))
    return;
  Repeat(flight, step);
}

void Forwarder::Repeat(Flight& flight, Step& step) {
  flight.failed = false;
  flight.asked = step.now;
  flight.race.Repeat(&flight, flight.question, Plan(flight.question, step), step);
}

void Forwarder::AddClient(Flight& flight, ForwarderOutput::Waiter&& client, bool optional) {
  if (!flight.has_clients()) {
    flight.deadline = flight.asked + context_.deadline;
    awaited_.splice(awaited_.end(), background_, flight.place);
  }
  (optional ? flight.optional_clients : flight.clients).push_back(std::move(client));
  ++client_count_;
}

void Forwarder::AnswerClients(Flight& flight, UpstreamAnswer&& answer, Step& step,
                              bool only_optional) {
  if (!flight.has_clients()) return;
  ForwarderOutput::Waiters& waiters = step.out.deliveries.emplace_back(std::move(answer)).waiters;
  const auto take = [&waiters](ForwarderOutput::Waiters& clients) {
    std::ranges::move(clients, std::back_inserter(waiters));
    clients.clear();
  };
  take(flight.optional_clients);
  if (!only_optional) take(flight.clients);
  client_count_ -= waiters.size();
  if (!flight.has_clients()) background_.splice(background_.end(), awaited_, flight.place);
}

void Forwarder::Advance(Flight& flight, Step& step) {
  const MonotonicTime now = step.now;
  UpstreamRace& race = flight.race;
  const auto recheck_at = [&] {
    return flight.asked + std::max(kRecheckInterval, context_.timeout);
  };
  if (flight.IsRechecked(now) && flight.failed && now >= recheck_at()) Repeat(flight, step);
  const MonotonicTime asks_until = flight.asked + context_.deadline;
  if (!flight.answered && now < asks_until) {
    race.Ask(step);
    ProbeUpstreams(flight, step);
  }
  const bool urgent = now >= (flight.has_clients() ? flight.deadline : asks_until);
  if (Attempt* const winner = race.Winner(urgent, step)) Accept(flight, *winner, step);
  if (flight.answered && race.attempts().empty()) return Finish(flight, step);
  if (!flight.answered) HandleFailure(flight, step);

  MonotonicTime wake = flight.has_clients() ? flight.deadline : EndTime(flight, step);
  if (flight.IsRechecked(now) && flight.failed && !flight.has_clients())
    wake = std::max(recheck_at(), now + kRepeatPatience);
  if (now >= wake) return Finish(flight, step);
  if (!flight.answered && now < asks_until) {
    wake = std::min({wake, asks_until, race.NextTime(step)});
    if (flight.has_clients()) wake = std::min(wake, NextFallbackTime(flight, step));
  }
  SetWake(flight, wake);
}

MonotonicTime Forwarder::NextFallbackTime(const Flight& flight, const Step& step) const {
  const auto if_ahead = [&step](MonotonicTime time) {
    return time > step.now ? time : MonotonicTime::InfiniteFuture();
  };
  if (flight.failed) return if_ahead(flight.race.GivesUpAt(step));
  return if_ahead(flight.HasFailedRecently(step.now) ? flight.asked + kRepeatPatience
                                                     : StaleTime(flight, step.now));
}

MonotonicTime Forwarder::StaleTime(const Flight& flight, MonotonicTime now) const {
  const MonotonicTime usual = flight.asked + kStalePatience;
  if (now < usual || !cache_.IsDenied(flight.question)) return usual;
  // A stale denial would fail a lookup that may yet succeed, so its wait grows with the timeout.
  return std::max(usual, flight.asked + context_.timeout * 9 / 10);
}

MonotonicTime Forwarder::EndTime(const Flight& flight, const Step& step) {
  // A reply that is still due is cached for the next client.
  const MonotonicTime replies_due = flight.race.RepliesDueBy(step);
  const MonotonicTime asks_until = flight.asked + step.context.deadline;
  if (!flight.joinable) {
    const bool may_be_slow = replies_due != MonotonicTime::InfinitePast() && flight.race.IsAnyUp();
    return may_be_slow ? std::max(replies_due, asks_until) : replies_due;
  }
  if (flight.failed && flight.hopeless) return std::max(flight.failed_until, replies_due);
  return asks_until + kLateAnswers;
}

void Forwarder::ProbeUpstreams(Flight& flight, Step& step) {
  for (const Attempt& attempt : flight.race.attempts()) {
    if (!attempt.IsStalled(step.now)) continue;
    const UpstreamHandle& upstream = attempt.upstream();
    loops_.Suspect(upstream, step);
    if (upstream->last_reply() <= std::max(attempt.started(), step.now - kProbeInterval)) {
      liveness_.Watch(upstream, step);
    }
    const bool answers_others = !upstream->down() && upstream->last_reply() > attempt.started();
    if (answers_others && step.now - attempt.late_at() >= attempt.late_at() - attempt.started()) {
      const UpstreamQuestion& question = flight.question;
      loops_.SuspectDomains(upstream, question.qname,
                            upstreams_.ZoneOf(question.qname, question.qtype), step);
    }
  }
}

void Forwarder::Accept(Flight& flight, Attempt& winner, Step& step) {
  const UpstreamQuestion& question = flight.question;
  UpstreamAnswer& answer = winner.answer();
  LimitNegativeTtl(negative_ttl_max_, answer);
  const bool was_denial = IsDenial(answer);
  CutAlias(question, answer,
           [&](const Name& target) { return upstreams_.HasOtherZone(target, question); });
  std::optional<MonotonicTime> fallback_until;
  zone_failures_.NoteAnswer(question, upstreams_);
  flight.race.NoteSparedBy(winner, step.now);
  if (flight.race.IsFallback(winner)) {
    // A fallback upstream may not know internal names, so its denial counts as a failure.
    // An alias whose target it denies may replace another alias, but no addresses.
    const bool denies =
        IsDenial(answer) || (was_denial && cache_.HasPreferredAddresses(question, step.now));
    if (denies && cache_.HasPreferredRecords(question, step.now)) {
      return flight.race.KeepAheadOf(winner, step);
    }
    KeepNameIfKnown(question, answer, step.now);
    fallback_until = std::max(flight.asked + kFailureLifetime, step.now + absl::Seconds(1));
  }
  // The cache ignores case. A recursor that does not may know the name in another spelling.
  const bool denies_spelling =
      winner.client_spelling() && IsDenial(answer) &&
      (!context_.randomize_case || winner.upstream()->case_sensitivity().IsSensitive(step.now)) &&
      AsText(question.qname.wire()) != AsText(question.qname.Lower().wire());
  // A recursor that loops may have these records from us. In our cache they would outlive the name.
  const bool may_be_echo = winner.loops() && !answer.authoritative && !was_denial;
  if (flight.cacheable && !denies_spelling && !may_be_echo) {
    cache_.Insert(question, answer, step.now, fallback_until,
                  fallback_until && flight.race.attempts().front().Disowns());
  }
  if (fallback_until) LimitTtls(*fallback_until - step.now, answer);
  AnswerClients(flight, std::move(answer), step);
  flight.race.KeepAheadOf(winner, step);
  flight.answered = true;
  StopJoining(flight);
}

void Forwarder::KeepNameIfKnown(const UpstreamQuestion& question, UpstreamAnswer& answer,
                                MonotonicTime now) const {
  if (answer.rcode != Rcode::kNxDomain || !cache_.HasPreferredAddresses(question, now)) return;
  answer.rcode = Rcode::kNoError;
  answer.authentic_data = false;
}

void Forwarder::HandleFailure(Flight& flight, Step& step) {
  const MonotonicTime now = step.now;
  const UpstreamRace& race = flight.race;
  const bool was_hopeless = flight.hopeless && now < flight.failed_until;
  flight.failed = now >= std::min(race.FailsAt(step), flight.asked + context_.deadline);
  if (flight.failed) {
    flight.failed_until = std::max(flight.asked, race.AllAskedAt()) + kFailureLifetime;
    // An upstream that is slow or restarting is worth waiting for, but a dead name is not.
    flight.hopeless = race.IsHopeless(now) ||
                      (race.IsAnyUp() && now >= flight.started + context_.deadline +
                                                    std::min(kLateAnswers, context_.deadline));
    // These are not cached as failures: a client repeats a truncated query over TCP at once.
    if (race.attempts().empty() || race.Truncated() != nullptr) StopJoining(flight);
  }
  if (!flight.has_clients()) return;
  const bool is_late = now >= flight.deadline;
  const bool fails_again = flight.HasFailedRecently(now) && now >= flight.asked + kRepeatPatience;
  if (!flight.failed && !fails_again && !is_late) {
    if (now >= StaleTime(flight, now)) AnswerStale(flight, step);
    return;
  }

  UpstreamAnswer answer = MakeFallback(flight, now);
  const bool gives_up =
      flight.failed && !flight.hopeless && !answer.stale && now >= race.GivesUpAt(step);
  const bool ends_waiting = answer.stale || flight.hopeless || gives_up || is_late;
  if (!ends_waiting && flight.optional_clients.empty()) return;
  if (was_hopeless && answer.rcode == Rcode::kServFail) {
    context_.counters.cached_failures.Add();
    if (race.Error() == nullptr || !race.Error()->extended_error) {
      answer.extended_error = {InfoCode::kCachedError, "cached recursor failure"};
    }
  } else if (!race.attempts().empty()) {
    context_.counters.unanswered.Add();
  }
  if (answer.stale) KeepRechecking(flight, now);
  if (!answer.truncated) zone_failures_.NoteFailure(flight.question, upstreams_, now);
  // The name is not to blame, so the next client must find an upstream that has just returned.
  if (gives_up && !race.IsAnyUp() && !flight.clients.empty()) {
    StopJoining(flight);
    flight.answered = true;
  }
  AnswerClients(flight, std::move(answer), step, /*only_optional=*/!ends_waiting);
}

void Forwarder::AnswerStale(Flight& flight, Step& step) {
  const UpstreamQuestion& question = flight.question;
  const UpstreamAnswer* const held = flight.race.HeldAnswer();
  if (held != nullptr && cache_.IsChangedBy(question, *held, step.now)) return;
  UpstreamAnswer answer;
  const MonotonicTime fails_since = flight.race.PreferredFailsSince(question.qname, step.now);
  if (!cache_.FindStale(question, step.now, answer, fails_since)) return;
  if (held == nullptr) {
    context_.counters.unanswered.Add();
    zone_failures_.NoteFailure(question, upstreams_, step.now);
  }
  KeepRechecking(flight, step.now);
  AnswerClients(flight, std::move(answer), step);
}

void Forwarder::KeepRechecking(Flight& flight, MonotonicTime now) {
  // Clients do not wait long for errors, or for upstreams that are down.
  if (!flight.race.IsAnyUp() || flight.race.IsHopeless(now)) return;
  if (!flight.rechecked_until) {
    if (recheck_count_ == kRechecksMax) return;
    ++recheck_count_;
  }
  flight.rechecked_until = now + kRecheckFor;
}

UpstreamAnswer Forwarder::MakeFallback(const Flight& flight, MonotonicTime now) {
  const UpstreamQuestion& question = flight.question;
  const UpstreamRace& race = flight.race;
  const UpstreamAnswer* const truncated = race.Truncated();
  if (truncated != nullptr && !truncated->answer.empty()) return *truncated;
  UpstreamAnswer answer;
  if (cache_.FindStale(question, now, answer, race.PreferredFailsSince(question.qname, now)))
    return answer;
  if (upstreams_.IsOursAlone(question.qname, question.qtype, now)) {
    answer = MakeDenial(question.qname, false, 0);
    KeepNameIfKnown(question, answer, now);
    return answer;
  }
  if (race.attempts().empty()) {
    answer.extended_error = {InfoCode::kNoReachableAuthority, "no recursor available"};
    return answer;
  }
  if (truncated != nullptr) return *truncated;
  const UpstreamAnswer* const denial = race.UncheckedDenial();
  if (denial == nullptr) return MakeServFail(race.Error());
  answer = *denial;
  LimitNegativeTtl(absl::ZeroDuration(), answer);
  return answer;
}

void Forwarder::ForgetFailures() {
  for (Flight* const flight : ListFlights()) {
    if (flight->failed_until != MonotonicTime::InfinitePast()) StopJoining(*flight);
  }
}

std::vector<Flight*> Forwarder::ListFlights() {
  std::vector<Flight*> all;
  for (std::list<Flight>* const flights : {&awaited_, &background_}) {
    for (Flight& flight : *flights) all.push_back(&flight);
  }
  return all;
}

void Forwarder::OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                        MonotonicTime now, ForwarderOutput& out) {
  const auto owner = context_.open.find(exchange);
  if (owner == context_.open.end()) return;
  Step step{now, out, context_};
  if (Flight* const flight = owner->second) {
    Attempt& attempt = *flight->race.AttemptWith(exchange);
    return OnNews(attempt.upstream(), attempt.OnReply(exchange, source, message, step), flight,
                  step);
  }
  const ProbeResult result = liveness_.Has(exchange)
                                 ? liveness_.OnReply(exchange, source, message, step)
                                 : loops_.OnReply(exchange, source, message, step);
  OnNews(result.upstream, result.news, nullptr, step);
}

void Forwarder::OnFailure(uint64_t exchange, MonotonicTime now, ForwarderOutput& out) {
  const auto owner = context_.open.find(exchange);
  if (owner == context_.open.end()) return;
  Step step{now, out, context_};
  if (Flight* const flight = owner->second) {
    Attempt& attempt = *flight->race.AttemptWith(exchange);
    return OnNews(attempt.upstream(), attempt.OnSocketError(exchange, step), flight, step);
  }
  if (liveness_.Has(exchange)) return liveness_.OnSocketError(exchange, step);
  loops_.OnSocketError(exchange, step);
}

void Forwarder::OnNews(const UpstreamHandle& upstream, UpstreamNews news, Flight* flight,
                       Step& step) {
  if (news.case_sensitive) cache_.FlushDenials();
  if (news.failed) loops_.Suspect(upstream, step);
  if (news.refused) liveness_.Watch(upstream, step);
  if (!news.went_down && !news.recovered && !news.loops) {
    if (flight != nullptr) Advance(*flight, step);
    return;
  }
  if (news.recovered) zone_failures_.NoteRecovery(upstream, upstreams_);
  // The handle may belong to a flight that ends here.
  const std::shared_ptr<const UpstreamHealth> kept = upstream;
  for (Flight* const each : ListFlights()) {
    Attempt* const attempt = each->race.AttemptAt(*kept);
    if (attempt == nullptr) continue;
    const bool is_asking = !each->answered && step.now < each->asked + context_.deadline;
    if (news.recovered && is_asking) attempt->OnRecovery(step);
    const Name& qname = each->question.qname;
    if (news.loops &&
        kept->LoopsFor(qname, upstreams_.ZoneOf(qname, each->question.qtype), step.now))
      attempt->OnLoop(step);
    Advance(*each, step);
  }
}

MonotonicTime Forwarder::NextDeadline() const {
  MonotonicTime next = std::min(liveness_.NextTime(), loops_.NextTime());
  if (!timers_.empty()) next = std::min(next, timers_.begin()->first.first);
  return renewals_.empty() ? next : std::min(next, renewals_.begin()->first);
}

void Forwarder::OnTime(MonotonicTime now, ForwarderOutput& out) {
  Step step{now, out, context_};
  while (!renewals_.empty() && renewals_.begin()->first <= now) {
    const UpstreamQuestion question = renewals_.begin()->second;
    renewals_.erase(renewals_.begin());
    Renew(question, step);
  }
  while (liveness_.NextTime() <= now) {
    const ProbeResult result = liveness_.OnTimer(upstreams_.all(), step);
    OnNews(result.upstream, result.news, nullptr, step);
  }
  while (loops_.NextTime() <= now) loops_.OnTimer(step);
  while (!timers_.empty() && timers_.begin()->first.first <= now) {
    Advance(*timers_.begin()->second, step);
  }
}

void Forwarder::SetWake(Flight& flight, MonotonicTime wake) {
  if (wake == flight.wake) return;
  if (std::exchange(flight.wake, wake) != MonotonicTime::InfiniteFuture()) {
    Flight::Timers::node_type node = timers_.extract(flight.timer);
    if (spare_timers_.size() < kSparesMax) spare_timers_.push_back(std::move(node));
  }
  if (wake == MonotonicTime::InfiniteFuture()) return;
  const std::pair key(wake, flight.number);
  // A new deadline is usually the latest.
  if (spare_timers_.empty()) {
    flight.timer = timers_.emplace_hint(timers_.end(), key, &flight);
    return;
  }
  Flight::Timers::node_type& node = spare_timers_.back();
  node.key() = key;
  node.mapped() = &flight;
  flight.timer = timers_.insert(timers_.end(), std::move(node));
  spare_timers_.pop_back();
}

void Forwarder::StopJoining(Flight& flight) {
  if (std::exchange(flight.joinable, false)) {
    by_question_.erase({flight.question, flight.question_hash});
  }
}

void Forwarder::Finish(Flight& flight, Step& step) {
  flight.race.End(step);
  if (std::exchange(flight.rechecked_until, std::nullopt)) --recheck_count_;
  StopJoining(flight);
  SetWake(flight, MonotonicTime::InfiniteFuture());
  spare_flights_.splice(spare_flights_.begin(), background_, flight.place);
  if (spare_flights_.size() > kSparesMax) spare_flights_.pop_back();
  context_.counters.in_flight.Set(in_flight());
}

void Forwarder::Abandon(ForwarderOutput& out) {
  Step step{MonotonicTime::InfinitePast(), out, context_};
  for (Flight* const flight : ListFlights()) {
    AnswerClients(*flight, UpstreamAnswer(), step);
    Finish(*flight, step);
  }
  liveness_.Stop(step);
  loops_.Stop(step);
}

}  // namespace pharos::dns
