#include "dns/forward/forwarder.h"

#include <algorithm>
#include <array>

#include "dns/forward/special_names.h"

namespace pharos::dns {
namespace {

uint64_t Seed(const Forwarder::FillRandom& fill_random) {
  std::array<uint8_t, 8> octets;
  fill_random(octets);
  return uint64_t{LoadU32(octets.data())} << 32 | LoadU32(&octets[4]);
}

void DeliverTo(Resolver::Done waiter, UpstreamAnswer answer, ForwarderOutput& out) {
  out.deliveries.emplace_back(std::move(answer)).waiters.push_back(std::move(waiter));
}

constexpr size_t kSparesMax = 256;
// So many questions in a row without an answer are not the names' fault.
constexpr int kFailuresOfNetwork = 3;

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

static_assert(kProbingLasts >= kStaleRecheck, "a recovery must end the stale answers");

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
  liveness_.WatchOnly(upstreams_.all());
  const auto is_outdated = [&](const Name& qname, RrType qtype) {
    return !before.AsksTheSame(upstreams_, qname, qtype);
  };
  cache_.ForgetOutage();
  cache_.FlushIf(is_outdated);
  for (Flight& flight : flights_) {
    if (!is_outdated(flight.question.qname, flight.question.qtype)) continue;
    flight.cacheable = false;
    StopJoining(flight);
  }
  // Without probes nobody would find out that a loop has ended.
  if (!loops_.probe().enabled()) {
    for (const UpstreamHandle& upstream : upstreams_.all()) upstream->ForgetLoops();
  }
  cache_.SetOctetsMax(options.cache_octets);
}

void Forwarder::Ask(const UpstreamQuestion& question, MonotonicTime now, Resolver::Done done,
                    ForwarderOutput& out, bool if_up) {
  UpstreamAnswer answer;
  const CacheResult cached = cache_.Find(question, now, answer);
  if (cached == CacheResult::kMiss) return AskUpstreams(question, now, std::move(done), out, if_up);
  if (cached == CacheResult::kPopular) WantRenewal(question);
  DeliverTo(std::move(done), std::move(answer), out);
}

void Forwarder::AskUpstreams(const UpstreamQuestion& question, MonotonicTime now,
                             Resolver::Done done, ForwarderOutput& out, bool if_up) {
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
  Step step{now, out, context_};
  WaitingClients::Client client{std::move(done), now + context_.deadline, if_up};
  const QuestionKey key(question);
  if (const auto same = by_question_.find(key); same != by_question_.end()) {
    return Join(*same->second, question, std::move(client), step);
  }
  if (loops_.probe().IsOwn(question)) {
    return DeliverTo(std::move(client.done), loops_.probe().MakeAnswer(question), out);
  }
  if (flights_.size() >= kInFlightMax) {
    Flight& oldest = flights_.front();
    Finish(oldest, MakeOverflow(oldest.question, "too many queries in flight", now), step);
  }
  Start(key, std::move(client), step);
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
  if (flights_.size() >= kInFlightMax) return;
  context_.counters.renewed.Add();
  Start(key, {nullptr, step.now + context_.deadline}, step);
}

void Forwarder::Start(const QuestionKey& key, WaitingClients::Client&& client, Step& step) {
  const UpstreamQuestion& question = *key.question;
  UpstreamPlan plan = upstreams_.Plan(question.qname, question.qtype, step.now);
  for (const UpstreamHandle& upstream : plan.looping)
    loops_.Recheck(upstream, question.qname, step);
  if (plan.usable.empty()) {
    if (client.done == nullptr) return;
    return DeliverTo(std::move(client.done), MakeFallback(question, nullptr, step.now), step.out);
  }
  if (spare_flights_.empty()) spare_flights_.emplace_back();
  Flight& flight = spare_flights_.front();
  flight.place = spare_flights_.begin();
  flights_.splice(flights_.end(), spare_flights_, flight.place);
  context_.counters.in_flight.Set(flights_.size());
  flight.question = question;
  flight.question_hash = key.hash;
  flight.number = context_.next_number++;
  flight.race.Begin(&flight, flight.question, std::move(plan));
  flight.started = step.now;
  flight.asks_until = client.deadline;
  flight.ends = client.deadline + kLateAnswers;
  flight.joinable = flight.cacheable = true;
  flight.failed = false;
  by_question_.emplace(QuestionKey(flight.question, key.hash), &flight);
  if (client.done) flight.clients.Add(std::move(client));
  Advance(flight, step);
}

void Forwarder::Join(Flight& flight, const UpstreamQuestion& question,
                     WaitingClients::Client&& client, Step& step) {
  const auto is_own = [&question](const Attempt& each) { return each.HasSpelling(question.qname); };
  if (std::ranges::any_of(flight.race.attempts(), is_own)) {
    // It would wait for itself. SERVFAIL goes back the way it came, so that each server in the loop
    // can try another.
    context_.counters.loops.Add();
    UpstreamAnswer answer;
    answer.extended_error = {InfoCode::kOther, "forwarding loop detected"};
    return DeliverTo(std::move(client.done), std::move(answer), step.out);
  }
  if (flight.clients.full()) {
    return DeliverTo(std::move(client.done),
                     MakeOverflow(question, "too many pending queries", step.now), step.out);
  }
  context_.counters.coalesced.Add();
  // In an outage the name is not to blame, so it is asked for as long as anybody waits.
  if (!flight.race.IsAnyUp()) flight.ends = client.deadline + kLateAnswers;
  flight.asks_until = client.deadline;
  flight.clients.Add(std::move(client));
  Advance(flight, step);
}

void Forwarder::Advance(Flight& flight, Step& step) {
  const MonotonicTime now = step.now;
  UpstreamRace& race = flight.race;
  WaitingClients& clients = flight.clients;
  const auto deadline = [&] {
    return clients.empty() ? flight.asks_until : clients.next_deadline();
  };
  if (now < flight.asks_until) {
    race.Ask(step);
    ProbeUpstreams(flight, step);
  }
  if (Attempt* const winner = race.Winner(deadline(), step)) return Succeed(flight, *winner, step);
  if (!flight.failed && (now >= flight.ends || race.IsHopeless(now))) Fail(flight, step);
  // A reply that is still due is cached for the next client.
  if (flight.failed) flight.ends = race.RepliesDueBy(step);
  if (now >= flight.ends) return Finish(flight, UpstreamAnswer(), step);

  MonotonicTime wake = flight.ends;
  if (!clients.empty()) {
    const MonotonicTime stale_time = StaleTime(flight, now);
    if (now >= stale_time) {
      GiveStale(flight, step);
    } else {
      wake = std::min(wake, stale_time);
    }
    if (ForwarderOutput::Waiters gone = clients.TakeImpatient(now, race.IsAnyUp()); !gone.empty()) {
      context_.counters.unanswered.Add();
      step.out.deliveries.emplace_back(MakeFallback(flight.question, &race, now)).waiters =
          std::move(gone);
    }
    if (!clients.empty()) wake = std::min(wake, clients.next_deadline());
  }
  if (now < flight.asks_until) wake = std::min(wake, race.NextTime(deadline(), step));
  SetWake(flight, wake);
}

void Forwarder::ProbeUpstreams(Flight& flight, Step& step) {
  for (const Attempt& attempt : flight.race.attempts()) {
    const UpstreamHandle& upstream = attempt.upstream();
    if (upstream->down()) liveness_.Watch(upstream, step);
    if (!attempt.IsStalled(step.now)) continue;
    loops_.Suspect(upstream, step);
    liveness_.Suspect(upstream, attempt.started(), step);
    const bool answers_others = !upstream->down() && upstream->last_reply() > attempt.started();
    if (answers_others && step.now - attempt.late_at() >= attempt.late_at() - attempt.started()) {
      loops_.SuspectDomains(upstream, flight.question.qname, step);
    }
  }
}

MonotonicTime Forwarder::StaleTime(const Flight& flight, MonotonicTime now) {
  if (!flight.race.AreAllDown()) return flight.started + kStalePatience;
  // After a time without queries, the upstreams may be back.
  return flight.race.IsOutageKnown(now) ? now : flight.started + kReturnPatience;
}

void Forwarder::GiveStale(Flight& flight, Step& step) {
  UpstreamAnswer answer;
  if (!cache_.FindStale(flight.question, step.now, answer)) return;
  // Later clients get it from the cache, until an upstream answers or recovers.
  if (flight.cacheable) cache_.InsertFailure(flight.question, UpstreamAnswer(), step.now);
  flight.clients.Answer(std::move(answer), step.out);
}

void Forwarder::Succeed(Flight& flight, Attempt& winner, Step& step) {
  UpstreamAnswer& answer = winner.answer();
  LimitNegativeTtl(negative_ttl_max_, answer);
  const bool stands_in = flight.race.StandsIn(winner);
  // A fallback upstream may not know internal names, so its denial does not replace records from
  // the preferred one.
  if (stands_in && IsDenial(answer) && cache_.HasPreferredRecords(flight.question, step.now)) {
    if (!flight.clients.empty()) GiveStale(flight, step);
    return Finish(flight, UpstreamAnswer(), step);
  }
  // The cache ignores case. A recursor that does not may know the name in another spelling.
  const Name& qname = flight.question.qname;
  const bool denies_spelling =
      winner.client_spelling() && IsDenial(answer) &&
      (!context_.randomize_case || winner.upstream()->case_sensitivity().IsSensitive(step.now)) &&
      AsText(qname.wire()) != AsText(qname.Lower().wire());
  if (flight.cacheable && !denies_spelling) {
    cache_.Insert(flight.question, answer, step.now, stands_in);
  }
  if (failed_in_row_ >= kFailuresOfNetwork) cache_.ForgetOutage();
  failed_in_row_ = 0;
  Finish(flight, std::move(answer), step);
}

void Forwarder::Fail(Flight& flight, Step& step) {
  const UpstreamRace& race = flight.race;
  // In an outage the name is not to blame.
  const bool name_failed =
      race.IsAnyUp() && race.Truncated() == nullptr && race.UncheckedDenial() == nullptr &&
      !upstreams_.IsOursAlone(flight.question.qname, flight.question.qtype, step.now);
  if (!flight.clients.empty()) {
    context_.counters.unanswered.Add();
    flight.clients.Answer(MakeFallback(flight.question, &race, step.now), step.out);
  }
  if (name_failed && flight.cacheable) {
    const UpstreamAnswer* const error = race.Error();
    cache_.InsertFailure(flight.question, error != nullptr ? *error : UpstreamAnswer(), step.now);
  }
  ++failed_in_row_;
  flight.failed = true;
  flight.asks_until = step.now;
  StopJoining(flight);
}

UpstreamAnswer Forwarder::MakeFallback(const UpstreamQuestion& question, const UpstreamRace* race,
                                       MonotonicTime now) {
  const UpstreamAnswer* const truncated = race != nullptr ? race->Truncated() : nullptr;
  if (truncated != nullptr && !truncated->answer.empty()) return *truncated;
  UpstreamAnswer answer;
  if (cache_.FindStale(question, now, answer)) return answer;
  if (upstreams_.IsOursAlone(question.qname, question.qtype, now)) {
    return MakeDenial(question.qname, false, 0);
  }
  if (race == nullptr) {
    answer.extended_error = {InfoCode::kNoReachableAuthority, "no recursor available"};
    return answer;
  }
  if (truncated != nullptr) return *truncated;
  const UpstreamAnswer* const denial = race->UncheckedDenial();
  if (denial == nullptr) return MakeServFail(race->Error());
  answer = *denial;
  LimitNegativeTtl(absl::ZeroDuration(), answer);
  return answer;
}

UpstreamAnswer Forwarder::MakeOverflow(const UpstreamQuestion& question, std::string_view reason,
                                       MonotonicTime now) {
  context_.counters.dropped.Add();
  UpstreamAnswer answer;
  answer.extended_error = {InfoCode::kOther, reason};
  cache_.FindStale(question, now, answer);
  return answer;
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
  const ProbeResult result = liveness_.Has(exchange) ? liveness_.OnSocketError(exchange, step)
                                                     : loops_.OnSocketError(exchange, step);
  OnNews(result.upstream, result.news, nullptr, step);
}

void Forwarder::OnNews(const UpstreamHandle& upstream, UpstreamNews news, Flight* flight,
                       Step& step) {
  if (news.case_sensitive) cache_.FlushDenials();
  if (news.failed) loops_.Suspect(upstream, step);
  if (!news.went_down && !news.recovered && !news.loops) {
    if (flight != nullptr) Advance(*flight, step);
    return;
  }
  if (news.recovered) cache_.ForgetOutage();
  // The handle may belong to a flight that ends here.
  const std::shared_ptr<const UpstreamHealth> kept = upstream;
  for (auto next = flights_.begin(); next != flights_.end();) {
    Flight& each = *next++;
    Attempt* const attempt = each.race.AttemptAt(*kept);
    if (attempt == nullptr) continue;
    if (news.recovered) attempt->OnRecovery(step.now);
    if (news.loops && kept->LoopsFor(each.question.qname, step.now)) attempt->Stop(step);
    Advance(each, step);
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
    const ProbeResult result = liveness_.OnTimer(step);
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

void Forwarder::Finish(Flight& flight, UpstreamAnswer&& answer, Step& step) {
  // First, since the answer may belong to the race.
  flight.clients.Answer(std::move(answer), step.out);
  flight.race.End(step);
  StopJoining(flight);
  SetWake(flight, MonotonicTime::InfiniteFuture());
  spare_flights_.splice(spare_flights_.begin(), flights_, flight.place);
  if (spare_flights_.size() > kSparesMax) spare_flights_.pop_back();
  context_.counters.in_flight.Set(flights_.size());
}

void Forwarder::Abandon(ForwarderOutput& out) {
  Step step{MonotonicTime::InfinitePast(), out, context_};
  while (!flights_.empty()) Finish(flights_.front(), UpstreamAnswer(), step);
  liveness_.Stop(step);
  loops_.Stop(step);
}

}  // namespace pharos::dns
