#include "dns/forward/attempt.h"

#include <algorithm>

#include "dns/forward/loop_detection.h"

namespace pharos::dns {
namespace {

bool IsGood(Rcode rcode) { return rcode == Rcode::kNoError || rcode == Rcode::kNxDomain; }

// Whether a reply has records, or the SOA record of a denial.
bool SaysSomething(const UpstreamAnswer& answer) {
  return !answer.answer.empty() || !answer.authority.empty();
}

// Whether the server only names others to ask, because it does not recurse for us (RFC 2308 section
// 2.2).
bool IsReferral(const UpstreamAnswer& answer) {
  const auto has = [&answer](RrType type) {
    return std::ranges::count(answer.authority, type, &Record::type) > 0;
  };
  return answer.answer.empty() && answer.rcode == Rcode::kNoError && !answer.authoritative &&
         has(RrType::kNs) && !has(RrType::kSoa);
}

// The replies of servers without EDNS: the standard one (RFC 6891 section 7) and those seen in use.
bool MayDislikeEdns(const UpstreamAnswer& answer, bool knows_edns) {
  if (answer.rcode == Rcode::kFormErr || answer.rcode == Rcode::kNotImp) return true;
  return !knows_edns && (!IsGood(answer.rcode) || !SaysSomething(answer));
}

}  // namespace

void Attempt::Start(Step& step) {
  started_ = waiting_since_ = step.now;
  retry_after_ = kRetryAfterMin;
  late_at_ = step.now + std::min(upstream_->Usual(), step.context.timeout);
  transmissions_ = 1;
  Open(StyleFor(Transport::kUdp, step), step);
}

void Attempt::Adopt(Attempt& earlier) {
  exchange_ = std::exchange(earlier.exchange_, std::nullopt);
  earlier_ = std::exchange(earlier.earlier_, {});
}

MonotonicTime Attempt::FailsAt(const Step& step) const {
  if (state_ == State::kAnswered) return MonotonicTime::InfiniteFuture();
  return std::min(hopeless_at(), waiting_since_ + upstream_->Patience(step.context.timeout));
}

MonotonicTime Attempt::GivesUpAt(const Step& step) const {
  // A stub resolver tries twice, so no longer failure can be bridged.
  const absl::Duration bridged = step.context.deadline * 2;
  const absl::Duration timeout = step.context.timeout;
  const Name& qname = question_->qname;
  const IgnoredDomains& ignored = upstream_->ignored();
  MonotonicTime fails_since = upstream_->silent_since();
  // A refusal shows that the upstream restarts, which says nothing about the domain.
  if (state_ != State::kRefused && waiting_since_ != MonotonicTime::InfinitePast())
    fails_since = std::min(fails_since, ignored.FailingSince(qname, step.now));
  // Ignored probes alone are no reason for an early SERVFAIL.
  const bool has_just_failed = ignored.Contains(qname, step.now - kFailureLifetime);
  const absl::Duration patience = has_just_failed ? upstream_->Patience(timeout) : timeout;
  return std::min(hopeless_at(), std::max(fails_since + bridged, waiting_since_ + patience));
}

void Attempt::Restart(Transport transport, Step& step) {
  CloseAll(step);
  transmissions_ = 1;
  mismatches_ = 0;
  silent_to_edns_ = false;
  Open(StyleFor(transport, step), step);
}

Exchange::Style Attempt::StyleFor(Transport transport, const Step& step) {
  const Exchange::Style usual = Exchange::UsualStyle(*upstream_, step);
  client_spelling_ = client_spelling_ || usual.client_spelling;
  return {.transport = transport,
          .edns = usual.edns && !without_edns_,
          .client_spelling = client_spelling_};
}

void Attempt::Open(Exchange::Style style, Step& step) {
  if (exchange_) {
    if (earlier_.size() == kEarlierMax) {
      earlier_.front().Close(step);
      earlier_.erase(earlier_.begin());
    }
    earlier_.push_back(*exchange_);
  }
  state_ = State::kAsked;
  const Exchange& exchange = exchange_.emplace(flight_, *upstream_, *question_, style, step);
  hopeless_at_ = MonotonicTime::InfiniteFuture();
  if (loops_ && !exchange.IsTcpFallback()) {
    timer_ = step.now + upstream_->PatienceInLoop(step.context.timeout, step.now);
  } else if (exchange.transport == Transport::kUdp) {
    timer_ = step.now + upstream_->Usual();
  } else if (!exchange.IsTcpFallback()) {
    timer_ = step.now + std::max(upstream_->Usual(), kTlsRetransmitAfter);
  } else {
    const MonotonicTime soon = step.now + std::min(upstream_->Usual() * 2, step.context.timeout);
    timer_ = edns_suspected_ ? soon : step.now + step.context.timeout;
    if (upstream_->LacksTcp(step.now) && !edns_suspected_) hopeless_at_ = soon;
  }
}

void Attempt::OnTimer(Step& step) {
  timer_ = MonotonicTime::InfiniteFuture();
  // Without a reply to the check, the first reply stands.
  if (checked_ != nullptr) return Settle(std::move(*checked_), step);
  if (loops_) {
    if (state_ == State::kAsked && !has_returned_) upstream_->NoteHiddenLoop(step.now);
    return Stop(step);
  }
  if (state_ == State::kRefused) return Restart(Transport::kUdp, step);
  if (state_ != State::kAsked) return;
  if (exchange_->IsTcpFallback()) return OnTcpFailure(step);
  // During an outage, the connection is replaced again and again, and OnRecovery follows.
  const bool replaced =
      exchange_->connection != upstream_->connection() && !upstream_->HasOutage(step.now);
  if (transmissions_ < kTransmissionsMax || replaced) return Retransmit(step);
  if (upstream_->upstream().tls) timer_ = step.now + kTlsRetransmitAfter;
}

void Attempt::Retransmit(Step& step) {
  const bool last = ++transmissions_ == kTransmissionsMax;
  Exchange::Style style = StyleFor(Transport::kUdp, step);
  if (upstream_->upstream().tls) return Open(style, step);
  // Silence may be its answer to EDNS.
  if (style.edns && !upstream_->KnowsEdns() && (last || !question_->dnssec_ok)) {
    silent_to_edns_ = true;
    style.edns = false;
  }
  if (!last) {
    exchange_->query.edns = style.edns;
    exchange_->Send(step);
    timer_ = std::max(step.now + upstream_->Usual() * 2,
                      started_ + std::min(step.context.timeout, step.context.deadline / 3));
    return;
  }
  // Silence may also be its answer to random letter case. The last datagram leaves from a new port,
  // since a NAT or a load balancer may misroute all that leaves from the first one.
  const bool respell = exchange_->random_case && !upstream_->case_sensitivity().has_answered();
  style.client_spelling = style.client_spelling || respell;
  Open(style, step);
  if (respell) respelled_ = exchange_->number;
}

void Attempt::OnRecovery(Step& step) {
  if (state_ == State::kRefused || IsStalled(step.now)) Open(StyleFor(Transport::kUdp, step), step);
}

void Attempt::OnLoop(Step& step) {
  loops_ = true;
  if (state_ != State::kAsked || checked_ != nullptr) return;
  timer_ = started_ + upstream_->PatienceInLoop(step.context.timeout, step.now);
  if (has_returned_) return Stop(step);
  if (step.now >= timer_) OnTimer(step);
}

void Attempt::OnSameQuestion(const Name& qname, Step& step) {
  const auto is_spelled_as = [&qname](const Name& other) {
    return AsText(qname.wire()) == AsText(other.wire());
  };
  if (!exchange_ || !is_spelled_as(exchange_->query.spelled)) return;
  const bool may_be_a_client = is_spelled_as(question_->qname) || is_spelled_as(qname.Lower());
  if (may_be_a_client && !loops_) return;
  has_returned_ = true;
  if (may_be_a_client) {
    timer_ = std::min(timer_, exchange_->sent + upstream_->ShortPatience(step.context.timeout));
  } else if (loops_) {
    Stop(step);
  }
}

void Attempt::CountTimeout(Step& step) {
  if (state_ != State::kAsked || timed_out_ || step.now < started_ + step.context.timeout) return;
  timed_out_ = true;
  step.context.counters.timeouts.Add();
  upstream_->NoteTimeout();
  if (IsStalled(step.now)) upstream_->ignored().NoteTimeout(question_->qname, started_);
}

void Attempt::Stop(Step& step) {
  CloseAll(step);
  checked_.reset();
  if (state_ != State::kAnswered) state_ = State::kFailed;
}

void Attempt::CloseAll(Step& step) {
  timer_ = MonotonicTime::InfiniteFuture();
  if (!exchange_) return;
  exchange_->Close(step);
  exchange_.reset();
  for (const Exchange& exchange : earlier_) exchange.Close(step);
  earlier_.clear();
}

bool Attempt::Has(uint64_t exchange) const {
  return (exchange_ && exchange_->number == exchange) ||
         std::ranges::find(earlier_, exchange, &Exchange::number) != earlier_.end();
}

void Attempt::Select(uint64_t exchange) {
  if (exchange_->number == exchange) return;
  std::swap(*exchange_, *std::ranges::find(earlier_, exchange, &Exchange::number));
}

bool Attempt::HasSpelling(const Name& qname) const {
  const auto matches = [&qname](const Exchange& exchange) {
    return exchange.random_case && IsOwnSpelling(exchange.query.spelled, qname);
  };
  return (exchange_ && matches(*exchange_)) || std::ranges::any_of(earlier_, matches);
}

bool Attempt::IsStalled(MonotonicTime now) const {
  return state_ == State::kAsked && now >= late_at_ && checked_ == nullptr &&
         !exchange_->IsTcpFallback();
}

const UpstreamAnswer* Attempt::unchecked_denial() const {
  return checked_ != nullptr && IsGood(checked_->rcode) ? checked_.get() : nullptr;
}

UpstreamNews Attempt::OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                              Step& step) {
  UpstreamNews news;
  Select(exchange);
  UpstreamAnswer answer;
  ReplyTraits traits;
  ReplyKind kind = exchange_->Read(source, message, answer, traits, step);
  if (kind == ReplyKind::kMismatch) {
    OnMismatch(step);
    return news;
  }
  waiting_since_ = step.now;
  news.recovered = exchange_->NoteReply(step.now);
  if (kind == ReplyKind::kWrongCase) {
    step.context.counters.wrong_case.Add();
    // One such reply may be forged. A second, with the right ID and port, is the upstream's.
    if (std::exchange(lost_case_, true)) {
      upstream_->NoteLosesCase();
      exchange_->query.any_case = true;
      kind = ReadUpstreamReply(exchange_->query, exchange_->transport, message, answer, &traits);
    }
  }
  if (kind == ReplyKind::kWrongCase) {
    Restart(Transport::kUdp, step);
  } else if (kind == ReplyKind::kTruncated) {
    OnTruncated(std::move(answer), step, news);
  } else if (kind == ReplyKind::kMalformed) {
    OnMalformed(step, news);
  } else {
    OnAnswer(std::move(answer), traits.edns, step, news);
  }
  news.failed = state_ == State::kFailed;
  return news;
}

void Attempt::OnMismatch(Step& step) {
  if (exchange_->transport == Transport::kTcp) return Stop(step);
  if (++mismatches_ >= kMismatchesMax) Restart(Transport::kTcp, step);
}

void Attempt::OnTruncated(UpstreamAnswer&& part, Step& step, UpstreamNews& news) {
  truncated_ = std::make_unique<UpstreamAnswer>(std::move(part));
  // A truncated reply has records, so it overrules a denial that was being checked.
  if (std::exchange(checked_, nullptr) != nullptr) {
    news.case_sensitive = upstream_->NoteCaseDifference(step.now);
  }
  Restart(Transport::kTcp, step);
}

void Attempt::OnMalformed(Step& step, UpstreamNews& news) {
  step.context.counters.malformed.Add();
  UpstreamAnswer error;
  error.extended_error = {InfoCode::kOther, "malformed recursor response"};
  if (exchange_->transport == Transport::kTcp) return OnAnswer(std::move(error), false, step, news);
  error_ = std::make_unique<UpstreamAnswer>(std::move(error));
  edns_suspected_ = exchange_->query.edns && !upstream_->KnowsEdns();
  Restart(Transport::kTcp, step);
}

void Attempt::OnTcpFailure(Step& step) {
  upstream_->NoteTcpFailure(step.now);
  if (!std::exchange(edns_suspected_, false)) return Stop(step);
  without_edns_ = true;
  Restart(Transport::kUdp, step);
}

void Attempt::OnAnswer(UpstreamAnswer&& answer, bool has_edns, Step& step, UpstreamNews& news) {
  const Exchange& exchange = *exchange_;
  UpstreamHealth& upstream = *upstream_;
  if (has_edns) upstream.NoteEdns();
  if (question_->recursion_desired && IsReferral(answer)) {
    answer = {};
    answer.rcode = Rcode::kRefused;
    answer.extended_error = {InfoCode::kOther, "recursor sent a referral"};
  }
  if (exchange.query.edns && MayDislikeEdns(answer, upstream.KnowsEdns())) {
    without_edns_ = true;
    return Restart(exchange.transport, step);
  }
  if (IsGood(answer.rcode)) {
    // Without an uplink it also recovers with each internal name, but not with one that it has
    // ignored.
    if (news.recovered &&
        upstream.ignored().Contains(question_->qname, MonotonicTime::InfinitePast()))
      upstream.ignored().Clear();
    upstream.NoteAnswer(question_->qname, exchange.sent, step.now);
    if (exchange.query.edns) upstream.NoteAcceptedEdns();
    if (silent_to_edns_ && !has_edns) upstream.NoteSilentToEdns(step.now);
  }
  if (checked_ != nullptr) {
    if (!CaseSensitivity::Differs(*checked_, answer)) return Settle(std::move(*checked_), step);
    news.case_sensitive = upstream.NoteCaseDifference(step.now);
  } else if (exchange.number == respelled_) {
    // At the end of an outage, all queries that were waiting look like this, so they count once.
    if (IsGood(answer.rcode) && !upstream.case_sensitivity().HasDifferedSince(started_))
      news.case_sensitive = upstream.NoteCaseDifference(step.now);
  } else if (!client_spelling_ &&
             AsText(exchange.query.spelled.wire()) != AsText(question_->qname.wire())) {
    CaseSensitivity& sensitivity = upstream.case_sensitivity();
    if (!answer.answer.empty()) {
      sensitivity.NoteAnswered();
    } else if (sensitivity.TakeCheck(*question_, answer, step.now)) {
      return CheckSpelling(std::move(answer), step);
    }
  }
  Settle(std::move(answer), step);
}

void Attempt::CheckSpelling(UpstreamAnswer&& denial, Step& step) {
  // A slow upstream needs as long again.
  const absl::Duration patience = std::min((step.now - exchange_->sent) * 2, step.context.timeout);
  checked_ = std::make_unique<UpstreamAnswer>(std::move(denial));
  client_spelling_ = true;
  Restart(exchange_->transport, step);
  timer_ = std::max(timer_, step.now + patience);
}

void Attempt::CountResult(Rcode rcode, MonotonicTime now) {
  if (IsGood(rcode)) return upstream_->errors().NoteAnswer(question_->qname, now);
  upstream_->NoteFailure();
  // Healthy recursors refuse queries without RD or of other classes, and a loop's error is our own.
  if (question_->recursion_desired && question_->qclass == RrClass::kIn && !loops_ &&
      !has_returned_)
    upstream_->errors().NoteError(question_->qname, rcode, now);
}

void Attempt::Settle(UpstreamAnswer&& answer, Step& step) {
  CountResult(answer.rcode, step.now);
  if (IsGood(answer.rcode)) {
    if (without_edns_ && SaysSomething(answer)) upstream_->NoteNoEdns(step.now);
    state_ = State::kAnswered;
    answer_.emplace(std::move(answer));
  } else if (error_ == nullptr) {
    error_ = std::make_unique<UpstreamAnswer>(std::move(answer));
  }
  Stop(step);
}

UpstreamNews Attempt::OnSocketError(uint64_t exchange, Step& step) {
  UpstreamNews news;
  step.context.counters.failures.Add();
  Select(exchange);
  if (checked_ != nullptr) {
    Settle(std::move(*checked_), step);
    return news;
  }
  if (exchange_->IsTcpFallback()) {
    OnTcpFailure(step);
    return news;
  }
  upstream_->NoteFailure();
  news.refused = true;
  if (exchange_->sent >= started_) waiting_since_ = MonotonicTime::InfinitePast();
  exchange_->Close(step);
  exchange_.reset();
  if (!earlier_.empty()) {
    exchange_ = earlier_.back();
    earlier_.pop_back();
    return news;
  }
  state_ = State::kRefused;
  timer_ = step.now + retry_after_;
  retry_after_ = std::min(retry_after_ * 2, kRetryAfterMax);
  return news;
}

}  // namespace pharos::dns
