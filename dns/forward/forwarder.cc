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
// Probes leave room for questions.
constexpr size_t kProbesInFlightMax = kInFlightMax / 2;
// Room for what a stand-in denied to be given in time.
constexpr absl::Duration kDeadlineReserve = absl::Milliseconds(500);
// So many questions in a row without an answer are not the names' fault.
constexpr int kFailuresOfNetwork = 3;

// A zone transfer is many messages, and nothing a recursor serves.
bool IsTransfer(RrType type) { return type == RrType::kAxfr || type == RrType::kIxfr; }

bool IsDenial(const UpstreamAnswer& answer) {
  return answer.rcode == Rcode::kNxDomain || answer.answer.empty();
}

// A negative answer is cached, here and by clients, no longer than the TTL of its SOA record
// (RFC 2308 section 5).
void LimitNegativeTtl(absl::Duration limit, UpstreamAnswer& answer) {
  for (Record& record : answer.authority) {
    if (record.type != RrType::kSoa) continue;
    record.ttl_s = std::min(record.ttl_s, static_cast<uint32_t>(absl::ToInt64Seconds(limit)));
  }
}

}  // namespace

Forwarder::QuestionKey::QuestionKey(const UpstreamQuestion& asked)
    : question(&asked), hash(CacheKey::Of(asked, asked.qname.Lower()).hash) {}

Forwarder::Forwarder(const ResolverOptions& options, FillRandom fill_random)
    : fill_random_(std::move(fill_random)),
      upstream_timeout_(options.upstream_timeout),
      deadline_(options.deadline),
      randomize_case_(options.randomize_case),
      negative_ttl_max_(options.negative_ttl_max),
      loop_probe_(options.loop_token),
      upstreams_(Seed(fill_random_)),
      cache_(options.cache_octets) {
  upstreams_.Set(options.upstreams, options.forward_zones, options.strategy);
}

void Forwarder::Configure(const ResolverOptions& options) {
  upstream_timeout_ = options.upstream_timeout;
  deadline_ = options.deadline;
  if ((randomize_case_ && !options.randomize_case) ||
      options.negative_ttl_max < negative_ttl_max_) {
    cache_.FlushDenials();
  }
  randomize_case_ = options.randomize_case;
  negative_ttl_max_ = options.negative_ttl_max;
  loop_probe_ = LoopProbe(options.loop_token);
  const UpstreamList before = upstreams_;
  upstreams_.Set(options.upstreams, options.forward_zones, options.strategy);
  const auto is_outdated = [&](const Name& qname, RrType qtype) {
    return !before.AsksTheSame(upstreams_, qname, qtype);
  };
  cache_.ForgetOutage();
  cache_.FlushIf(is_outdated);
  for (Flight& flight : flights_) {
    if (flight.purpose != Purpose::kAnswer || flight.outdated) continue;
    if (!is_outdated(flight.question.qname, flight.question.qtype)) continue;
    flight.outdated = true;
    by_question_.erase({flight.question, flight.question_hash});
  }
  // Without probes nobody would find out that a circle has ended.
  if (!loop_probe_.enabled()) {
    for (const UpstreamHandle& upstream : upstreams_.all()) upstream->NoteLoop(false);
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
  Waiter waiter{.done = std::move(done), .until = now + deadline_, .if_up = if_up};
  const QuestionKey key(question);
  if (const auto same = by_question_.find(key); same != by_question_.end()) {
    return Join(same->second, question, std::move(waiter), now, out);
  }
  if (loop_probe_.IsOwn(question)) {
    return DeliverTo(std::move(waiter.done), loop_probe_.MakeAnswer(question), out);
  }
  if (flights_.size() >= kInFlightMax) DropOldest(now, out);
  Start(key, std::move(waiter), now, out);
}

void Forwarder::WantRenewal(const UpstreamQuestion& question) {
  const MonotonicTime when = cache_.RenewalTime(question);
  const bool worth_while =
      when != MonotonicTime::InfiniteFuture() && renewals_.size() < kRenewalsMax;
  if (worth_while) renewals_.emplace(when, question);
}

void Forwarder::Renew(const UpstreamQuestion& question, MonotonicTime now, ForwarderOutput& out) {
  // It may have been renewed already, or be gone.
  const QuestionKey key(question);
  if (cache_.RenewalTime(question) > now || by_question_.contains(key)) return;
  if (flights_.size() >= kInFlightMax) return;
  counters_.renewed.Add();
  Start(key, Waiter{.done = nullptr, .until = now + deadline_}, now, out);
}

void Forwarder::Join(FlightAt flight, const UpstreamQuestion& question, Waiter waiter,
                     MonotonicTime now, ForwarderOutput& out) {
  const bool is_own = std::ranges::any_of(flight->tries, [&question](const Try& each) {
    return each.exchange && each.exchange->random_case &&
           IsOwnSpelling(each.exchange->query.spelled, question.qname);
  });
  if (is_own) {
    // It would wait for itself. SERVFAIL goes back the way it came, so that each of the circle may
    // ask somebody else.
    counters_.loops.Add();
    UpstreamAnswer answer;
    answer.extended_error = {InfoCode::kOther, "forwarding loop detected"};
    return DeliverTo(std::move(waiter.done), std::move(answer), out);
  }
  if (flight->waiters.size() >= kWaitersMax) {
    counters_.dropped.Add();
    return DeliverTo(std::move(waiter.done), UpstreamAnswer(), out);
  }
  counters_.coalesced.Add();
  // Where nobody is there, it is no fault of the name: it is asked for as long as anybody waits.
  if (!IsAnyUp(*flight)) flight->ends = waiter.until + kLateAnswers;
  flight->asks_until = waiter.until;
  flight->waiters.push_back(std::move(waiter));
  Advance(flight, now, out);
}

Forwarder::FlightAt Forwarder::AddFlight(const UpstreamQuestion& question, Purpose purpose,
                                         UpstreamPlan plan, MonotonicTime ends) {
  if (spare_flights_.empty()) spare_flights_.emplace_back();
  const FlightAt flight = spare_flights_.begin();
  flights_.splice(flights_.end(), spare_flights_, flight);
  flight->stale_at = MonotonicTime::InfiniteFuture();
  flight->outdated = false;
  flight->number = next_number_++;
  flight->question = question;
  flight->purpose = purpose;
  flight->asks_until = flight->ends = ends;
  flight->tries.reserve(plan.size());
  for (UpstreamHandle& upstream : plan) flight->tries.emplace_back(std::move(upstream));
  counters_.in_flight.Set(flights_.size());
  return flight;
}

void Forwarder::Start(const QuestionKey& key, Waiter waiter, MonotonicTime now,
                      ForwarderOutput& out) {
  const UpstreamQuestion& question = *key.question;
  if (UpstreamHandle looping = upstreams_.TakeLoopProbe(question.qname, question.qtype, now)) {
    StartLoopProbe(looping, LoopProbe::AnyDomain(), now, out);
  }
  UpstreamPlan plan = upstreams_.Plan(question.qname, question.qtype, now);
  if (plan.empty()) return AnswerAlone(question, std::move(waiter), now, out);
  const FlightAt flight = AddFlight(question, Purpose::kAnswer, std::move(plan), waiter.until);
  flight->ends = waiter.until + kLateAnswers;
  flight->question_hash = key.hash;
  by_question_.emplace(QuestionKey(flight->question, key.hash), flight);
  if (waiter.done) {
    flight->waiters.push_back(std::move(waiter));
    // Where nobody has answered for a while, nobody is waited for any longer than to see that.
    flight->stale_at = now + (IsAnyUp(*flight) ? kStalePatience : kReturnPatience);
  }
  Advance(flight, now, out);
}

void Forwarder::AnswerAlone(const UpstreamQuestion& question, Waiter waiter, MonotonicTime now,
                            ForwarderOutput& out) {
  if (waiter.done == nullptr) return;
  if (upstreams_.IsOursAlone(question.qname, question.qtype, now)) {
    return DeliverTo(std::move(waiter.done), MakeDenial(question.qname, false, 0), out);
  }
  UpstreamAnswer answer;
  answer.extended_error = {InfoCode::kNoReachableAuthority, "no recursor available"};
  cache_.FindStale(question, now, answer);
  DeliverTo(std::move(waiter.done), std::move(answer), out);
}

void Forwarder::Advance(FlightAt flight, MonotonicTime now, ForwarderOutput& out) {
  if (flight->purpose != Purpose::kAnswer) return AdvanceProbe(flight, now, out);
  if (now < flight->asks_until) {
    for (Try& each : flight->tries) {
      if (now >= each.again_at) AskAgain(flight, each, now, out);
      if (each.upstream->TakeProbe(now)) StartProbe(each.upstream, now, out);
    }
    AskNext(flight, now, out);
  }
  if (Try* const believed = FindBelieved(*flight, now)) {
    return Succeed(flight, *believed, now, out);
  }
  if (IsHopeless(*flight, now) || now >= flight->ends) return Fail(flight, now, out);
  if (now >= flight->stale_at) GiveStale(flight, now, out);
  GiveUpWaiting(flight, now, out);
  SetWake(flight, NextWake(*flight, now));
}

void Forwarder::AskNext(FlightAt flight, MonotonicTime now, ForwarderOutput& out) {
  // Those that are down are asked when no other has an answer.
  for (const bool down : {false, true}) {
    for (Try& each : flight->tries) {
      if (each.upstream->down() != down) continue;
      if (each.state == Try::kAnswered) return;
      if (each.state == Try::kNotAsked) {
        each.state = Try::kAsked;
        each.since = now;
        each.again_after = kRetryAfterMin;
        StartExchange(flight, each,
                      each.upstream->upstream().tls ? Transport::kTcp : Transport::kUdp, now, out);
      }
      if (each.state != Try::kAsked) continue;
      if (now == each.since || now < each.since + each.upstream->Usual()) return;
      Suspect(*flight, each, now, out);
    }
  }
}

MonotonicTime Forwarder::HoldsBackUntil(const Flight& flight, const Try& each, bool denied) const {
  if (each.state != Try::kAsked && each.state != Try::kNotAsked)
    return MonotonicTime::InfinitePast();
  if (each.upstream->down()) {
    return denied ? each.upstream->probed() + kReturnPatience : MonotonicTime::InfinitePast();
  }
  if (each.state == Try::kNotAsked) return MonotonicTime::InfinitePast();
  // Who is there and takes long is waited for: it alone may know the name.
  const MonotonicTime latest =
      (flight.waiters.empty() ? flight.asks_until : flight.waiters.front().until) -
      kDeadlineReserve;
  return denied ? latest : std::min(each.since + upstream_timeout_, latest);
}

Forwarder::Try* Forwarder::FindBelieved(Flight& flight, MonotonicTime now) {
  const auto answered = std::ranges::find(flight.tries, Try::kAnswered, &Try::state);
  if (answered == flight.tries.end()) return nullptr;
  if (upstreams_.equal()) return &*answered;
  const bool denied = IsDenial(*answered->answer);
  const bool held = std::any_of(flight.tries.begin(), answered, [&](const Try& ahead) {
    return now < HoldsBackUntil(flight, ahead, denied);
  });
  return held ? nullptr : &*answered;
}

bool Forwarder::IsAnyUp(const Flight& flight) {
  return std::ranges::any_of(flight.tries, [](const Try& each) {
    return each.state != Try::kAway && !each.upstream->down();
  });
}

bool Forwarder::IsHopeless(const Flight& flight, MonotonicTime now) {
  bool refused = false;
  for (const Try& each : flight.tries) {
    if (each.state == Try::kAnswered) return false;
    refused = refused || each.state == Try::kUseless;
    const bool may_answer = each.state != Try::kUseless && !each.upstream->down();
    if (may_answer) return false;
    if (each.state == Try::kAsked && now < each.since + each.upstream->Usual()) return false;
  }
  return refused;
}

MonotonicTime Forwarder::NextWake(const Flight& flight, MonotonicTime now) const {
  MonotonicTime wake = std::min(flight.ends, flight.stale_at);
  const auto consider = [&](MonotonicTime time) {
    if (time > now) wake = std::min(wake, time);
  };
  if (!flight.waiters.empty()) consider(flight.waiters.front().until);
  if (now >= flight.asks_until) return wake;
  for (const Try& each : flight.tries) {
    consider(each.again_at);
    if (each.upstream->down()) consider(each.upstream->next_probe());
    // The last one holds nobody's answer back.
    if (&each != &flight.tries.back()) {
      for (const bool denied : {false, true}) consider(HoldsBackUntil(flight, each, denied));
    }
    if (each.state != Try::kAsked) continue;
    const MonotonicTime late = each.since + each.upstream->Usual();
    consider(late > now ? late : late + each.upstream->Usual());
  }
  return wake;
}

void Forwarder::SetWake(FlightAt flight, MonotonicTime wake) {
  if (wake == flight->wake) return;
  if (std::exchange(flight->wake, wake) != MonotonicTime::InfiniteFuture()) {
    Deadlines::node_type node = deadlines_.extract(flight->wake_at);
    if (spare_deadlines_.size() < kSparesMax) spare_deadlines_.push_back(std::move(node));
  }
  if (wake == MonotonicTime::InfiniteFuture()) return;
  const std::pair key(wake, flight->number);
  // A new deadline is usually the latest.
  if (spare_deadlines_.empty()) {
    flight->wake_at = deadlines_.emplace_hint(deadlines_.end(), key, flight);
    return;
  }
  Deadlines::node_type& node = spare_deadlines_.back();
  node.key() = key;
  node.mapped() = flight;
  flight->wake_at = deadlines_.insert(deadlines_.end(), std::move(node));
  spare_deadlines_.pop_back();
}

void Forwarder::GiveUpWaiting(FlightAt flight, MonotonicTime now, ForwarderOutput& out) {
  const bool any_up = IsAnyUp(*flight);
  if (flight->waiters.empty() || (any_up && now < flight->waiters.front().until)) return;
  ForwarderOutput::Waiters gone;
  const auto stayed =
      std::remove_if(flight->waiters.begin(), flight->waiters.end(), [&](Waiter& waiter) {
        if (now < waiter.until && (any_up || !waiter.if_up)) return false;
        gone.push_back(std::move(waiter.done));
        return true;
      });
  if (gone.empty()) return;
  flight->waiters.erase(stayed, flight->waiters.end());
  counters_.unanswered.Add();
  out.deliveries.emplace_back(MakeFailure(*flight, now)).waiters = std::move(gone);
}

void Forwarder::Suspect(const Flight& flight, const Try& each, MonotonicTime now,
                        ForwarderOutput& out) {
  const UpstreamHandle& upstream = each.upstream;
  if (loop_probe_.enabled() && upstream->TakeLoopProbe(now)) {
    StartLoopProbe(upstream, LoopProbe::AnyDomain(), now, out);
  }
  if (upstream->last_reply() <= each.since) {
    if (!upstream->down() && upstream->probed() < each.since) StartProbe(upstream, now, out);
    return;
  }
  // It is there, and silent about this name alone.
  const bool long_since = now >= each.since + upstream->Usual() * 2;
  if (!loop_probe_.enabled() || !long_since || !upstream->TakeZoneProbe(now)) return;
  for (const Name& domain : DomainsThatMayLoop(flight.question.qname)) {
    StartLoopProbe(upstream, domain, now, out);
  }
}

void Forwarder::StartProbe(const UpstreamHandle& upstream, MonotonicTime now,
                           ForwarderOutput& out) {
  if (flights_.size() >= kProbesInFlightMax) return;
  upstream->SetProbed(now);
  const bool tls = upstream->upstream().tls;
  const FlightAt flight = AddFlight(upstream->KnownQuestion(), Purpose::kProbe, {upstream},
                                    now + (tls ? kTlsPatience : kProbePatience));
  Try& each = flight->tries.front();
  each.since = now;
  StartExchange(flight, each, tls ? Transport::kTcp : Transport::kUdp, now, out);
  // Silence may be its answer to EDNS.
  const bool unknown = each.exchange->query.edns && !upstream->KnowsEdns() && !tls;
  if (unknown) Send(each, false, out);
  AdvanceProbe(flight, now, out);
}

void Forwarder::StartLoopProbe(const UpstreamHandle& upstream, const Name& domain,
                               MonotonicTime now, ForwarderOutput& out) {
  if (flights_.size() >= kProbesInFlightMax) return;
  std::array<uint8_t, LoopProbe::kNonceOctets> nonce;
  fill_random_(nonce);
  const FlightAt flight = AddFlight(loop_probe_.MakeQuestion(nonce, domain), Purpose::kLoopProbe,
                                    {upstream}, now + upstream_timeout_);
  const bool tls = upstream->upstream().tls;
  StartExchange(flight, flight->tries.front(), tls ? Transport::kTcp : Transport::kUdp, now, out);
  AdvanceProbe(flight, now, out);
}

void Forwarder::AdvanceProbe(FlightAt flight, MonotonicTime now, ForwarderOutput& out) {
  Try& each = flight->tries.front();
  // Without an exchange all that came was no reply to it, and there is no other way to ask.
  if (now >= flight->ends || !each.exchange) {
    const UpstreamHandle upstream = each.upstream;
    const bool for_loop = flight->purpose == Purpose::kLoopProbe;
    const bool silent = upstream->last_reply() <= each.since;
    // One that no longer answers does not lead back to us.
    if (for_loop && flight->question.qname.IsAtOrBelow(LoopProbe::AnyDomain())) {
      upstream->NoteLoop(false);
    }
    Finish(flight, UpstreamAnswer(), out);
    if (!for_loop && silent && upstream->NoteSilence(now)) Reconsider(upstream, now, out);
    return;
  }
  if (now >= each.again_at) {
    each.again_at = MonotonicTime::InfiniteFuture();
    if (each.exchange->transport == Transport::kUdp) Send(each, each.exchange->query.edns, out);
  }
  SetWake(flight, std::min(flight->ends, each.again_at));
}

void Forwarder::OnLoopProbe(FlightAt flight, const UpstreamAnswer& answer, MonotonicTime now,
                            ForwarderOutput& out) {
  const bool looping = loop_probe_.IsOwnAnswer(answer);
  const UpstreamHandle upstream = flight->tries.front().upstream;
  const Name domain = flight->question.qname.Parent().Parent();
  if (domain == LoopProbe::AnyDomain()) {
    upstream->NoteLoop(looping);
  } else if (looping) {
    upstream->NoteLoopingZone(domain, now);
  }
  Finish(flight, UpstreamAnswer(), out);
  if (!looping) return;
  counters_.loops.Add();
  // What waits for it waits for itself.
  for (const FlightAt caught : FlightsOf(upstream)) {
    if (!upstream->looping() && !upstream->LoopsFor(caught->question.qname, now)) continue;
    for (Try& each : caught->tries) {
      if (each.upstream != upstream) continue;
      EndExchange(each, out);
      each.state = Try::kUseless;
    }
    Advance(caught, now, out);
  }
}

std::vector<Forwarder::FlightAt> Forwarder::FlightsOf(const UpstreamHandle& upstream) {
  std::vector<FlightAt> found;
  for (FlightAt at = flights_.begin(); at != flights_.end(); ++at) {
    const bool with_it = std::ranges::any_of(
        at->tries, [&upstream](const Try& each) { return each.upstream == upstream; });
    if (at->purpose == Purpose::kAnswer && with_it) found.push_back(at);
  }
  return found;
}

void Forwarder::Reconsider(const UpstreamHandle& upstream, MonotonicTime now,
                           ForwarderOutput& out) {
  for (const FlightAt flight : FlightsOf(upstream)) {
    const bool waiting = flight->stale_at != MonotonicTime::InfiniteFuture();
    if (waiting && !IsAnyUp(*flight)) flight->stale_at = now;
    Advance(flight, now, out);
  }
}

void Forwarder::OnReturn(const UpstreamHandle& upstream, MonotonicTime now, ForwarderOutput& out) {
  cache_.ForgetOutage();
  for (const FlightAt flight : FlightsOf(upstream)) {
    for (Try& each : flight->tries) {
      const bool lost = each.state == Try::kAway ||
                        (each.state == Try::kAsked && now >= each.since + upstream->Usual());
      if (each.upstream != upstream || !lost) continue;
      EndExchange(each, out);
      each.state = Try::kNotAsked;
    }
    Advance(flight, now, out);
  }
}

MonotonicTime Forwarder::NextDeadline() const {
  const MonotonicTime wake =
      deadlines_.empty() ? MonotonicTime::InfiniteFuture() : deadlines_.begin()->first.first;
  return renewals_.empty() ? wake : std::min(wake, renewals_.begin()->first);
}

void Forwarder::OnTime(MonotonicTime now, ForwarderOutput& out) {
  while (!renewals_.empty() && renewals_.begin()->first <= now) {
    const UpstreamQuestion question = renewals_.begin()->second;
    renewals_.erase(renewals_.begin());
    Renew(question, now, out);
  }
  while (!deadlines_.empty() && deadlines_.begin()->first.first <= now) {
    Advance(deadlines_.begin()->second, now, out);
  }
}

void Forwarder::GiveStale(FlightAt flight, MonotonicTime now, ForwarderOutput& out) {
  flight->stale_at = MonotonicTime::InfiniteFuture();
  UpstreamAnswer answer;
  if (flight->waiters.empty() || !cache_.FindStale(flight->question, now, answer)) return;
  // Who asks from now on gets it at once, until the upstreams have answered.
  cache_.InsertFailure(flight->question, UpstreamAnswer(), now);
  Deliver(*flight, std::move(answer), out);
}

void Forwarder::Succeed(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out) {
  CountTimeouts(*flight, now);
  UpstreamAnswer& answer = *each.answer;
  LimitNegativeTtl(negative_ttl_max_, answer);
  // Those ahead of it may have another answer once they are there again.
  const bool stands_in = !upstreams_.equal() && &each != flight->tries.data();
  // The cache ignores case. A recursor that does not may know the name in another spelling.
  const Name& qname = flight->question.qname;
  const bool denies_spelling =
      each.client_spelling && IsDenial(answer) &&
      (!randomize_case_ || each.upstream->case_sensitivity().IsSensitive(now)) &&
      AsText(qname.wire()) != AsText(qname.Lower().wire());
  if (!flight->outdated && !denies_spelling)
    cache_.Insert(flight->question, answer, now, stands_in);
  if (failed_in_row_ >= kFailuresOfNetwork) cache_.ForgetOutage();
  failed_in_row_ = 0;
  Finish(flight, std::move(answer), out);
}

void Forwarder::CountTimeouts(const Flight& flight, MonotonicTime now) {
  for (const Try& each : flight.tries) {
    if (each.state != Try::kAsked || now < each.since + upstream_timeout_) continue;
    counters_.timeouts.Add();
    each.upstream->NoteTimeout();
  }
}

UpstreamAnswer Forwarder::MakeFailure(const Flight& flight, MonotonicTime now) {
  if (upstreams_.IsOursAlone(flight.question.qname, flight.question.qtype, now)) {
    return MakeDenial(flight.question.qname, false, 0);
  }
  if (flight.truncated != nullptr && !flight.truncated->answer.empty()) return *flight.truncated;
  UpstreamAnswer answer;
  if (cache_.FindStale(flight.question, now, answer)) return answer;
  if (flight.truncated != nullptr) return *flight.truncated;
  if (flight.failure == nullptr) {
    answer.extended_error = {InfoCode::kNoReachableAuthority, "no recursor answered"};
  } else if (flight.failure->extended_error) {
    answer.extended_error = flight.failure->extended_error;
    answer.error_text = flight.failure->error_text;
  } else if (flight.failure->rcode == Rcode::kRefused) {
    answer.extended_error = {InfoCode::kOther, "recursors refused the query"};
  } else {
    answer.extended_error = {InfoCode::kOther, "the recursors reported a failure"};
  }
  return answer;
}

void Forwarder::Fail(FlightAt flight, MonotonicTime now, ForwarderOutput& out) {
  CountTimeouts(*flight, now);
  UpstreamAnswer answer = MakeFailure(*flight, now);
  // Where nobody is there, it is not the name that failed.
  const bool of_name = IsAnyUp(*flight) && answer.rcode == Rcode::kServFail;
  if (of_name || answer.stale) {
    const bool told = flight->failure != nullptr && flight->failure->extended_error;
    const UpstreamAnswer& why = told ? *flight->failure : UpstreamAnswer();
    if (!flight->outdated) cache_.InsertFailure(flight->question, why, now);
  }
  if (!flight->waiters.empty()) counters_.unanswered.Add();
  ++failed_in_row_;
  Finish(flight, std::move(answer), out);
}

void Forwarder::DropOldest(MonotonicTime now, ForwarderOutput& out) {
  counters_.dropped.Add();
  const FlightAt oldest = flights_.begin();
  UpstreamAnswer answer;
  answer.extended_error = {InfoCode::kOther, "too many queries in flight"};
  if (!oldest->waiters.empty()) cache_.FindStale(oldest->question, now, answer);
  Finish(oldest, std::move(answer), out);
}

void Forwarder::Deliver(Flight& flight, UpstreamAnswer&& answer, ForwarderOutput& out) {
  ForwarderOutput::Delivery& delivery = out.deliveries.emplace_back(std::move(answer));
  for (Waiter& waiter : flight.waiters) delivery.waiters.push_back(std::move(waiter.done));
  flight.waiters.clear();
}

void Forwarder::Finish(FlightAt flight, UpstreamAnswer&& answer, ForwarderOutput& out) {
  for (Try& each : flight->tries) EndExchange(each, out);
  if (!flight->waiters.empty()) {
    Deliver(*flight, std::move(answer), out);
  }
  if (flight->purpose == Purpose::kAnswer && !flight->outdated) {
    by_question_.erase({flight->question, flight->question_hash});
  }
  SetWake(flight, MonotonicTime::InfiniteFuture());
  flight->tries.clear();
  flight->truncated.reset();
  flight->failure.reset();
  spare_flights_.splice(spare_flights_.begin(), flights_, flight);
  if (spare_flights_.size() > kSparesMax) spare_flights_.pop_back();
  counters_.in_flight.Set(flights_.size());
}

void Forwarder::Abandon(ForwarderOutput& out) {
  while (!flights_.empty()) Finish(flights_.begin(), UpstreamAnswer(), out);
}

}  // namespace pharos::dns
