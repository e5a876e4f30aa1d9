// The part of Forwarder that talks to one upstream: what it sends, and what it makes of the reply.

#include <algorithm>
#include <array>
#include <bit>

#include "dns/forward/forwarder.h"

namespace pharos::dns {
namespace {

bool IsGood(Rcode rcode) { return rcode == Rcode::kNoError || rcode == Rcode::kNxDomain; }

// Whether a reply says anything: has records, or the SOA record of a denial.
bool SaysSomething(const UpstreamAnswer& answer) {
  return !answer.answer.empty() || !answer.authority.empty();
}

// What a server says that knows no EDNS (RFC 6891 section 7), and what others do say.
bool MayDislikeEdns(const UpstreamAnswer& answer, bool knows_edns) {
  if (answer.rcode == Rcode::kFormErr || answer.rcode == Rcode::kNotImp) return true;
  return !knows_edns && (!IsGood(answer.rcode) || !SaysSomething(answer));
}

}  // namespace

void Forwarder::AskAgain(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out) {
  each.again_at = MonotonicTime::InfiniteFuture();
  // Without a reply to the check, the first reply stands.
  if (each.checked != nullptr) return Settle(*flight, each, std::move(*each.checked), now, out);
  const bool tls = each.upstream->upstream().tls;
  if (each.state == Try::kAway) {
    each.state = Try::kAsked;
    return StartExchange(flight, each, tls ? Transport::kTcp : Transport::kUdp, now, out);
  }
  if (each.state != Try::kAsked) return;
  if (tls) {
    // Where others get replies, the connection is good and the name slow.
    if (each.upstream->last_reply() <= each.exchange->sent) {
      return StartExchange(flight, each, Transport::kTcp, now, out);
    }
    each.again_at = now + kTlsPatience;
    return;
  }
  if (each.exchange->transport == Transport::kTcp) return OnNoTcp(flight, each, now, out);
  // The same id and letter case again: a forger gains nothing, and either reply counts. Where it is
  // not known whether EDNS is what it does not answer, once without.
  const bool keeps_edns =
      each.upstream->KnowsEdns() || (flight->question.dnssec_ok && each.exchange->datagrams == 1);
  each.exchange->silent_to_edns = each.exchange->query.edns && !keeps_edns;
  // Silence may also be its answer to random letter case.
  if (each.exchange->datagrams == kDatagramsMax - 1 && each.exchange->random_case &&
      !each.upstream->case_sensitivity().has_answered()) {
    each.exchange->query.spelled = flight->question.qname;
    each.exchange->query.any_case = each.exchange->respelled = true;
    each.exchange->random_case = false;
  }
  Send(each, each.exchange->query.edns && keeps_edns, out);
  if (each.exchange->datagrams < kDatagramsMax) {
    each.again_at = std::max(now + each.upstream->Usual() * 2,
                             each.since + std::min(upstream_timeout_, deadline_ / 3));
  }
}

void Forwarder::StartExchange(FlightAt flight, Try& each, Transport transport, MonotonicTime now,
                              ForwarderOutput& out) {
  EndExchange(each, out);
  UpstreamHealth& upstream = *each.upstream;
  // One draw for the id and a bit for each byte of the name.
  std::array<uint8_t, sizeof(QuerySecret)> drawn{};
  const size_t case_octets = upstream.LosesCase() ? 0 : (flight->question.qname.size() + 7) / 8;
  fill_random_(MutableOctets(drawn).first(sizeof(QuerySecret::id) + case_octets));
  const auto secret = std::bit_cast<QuerySecret>(drawn);
  const bool edns = !each.without_edns && !upstream.LacksEdns(now);
  each.exchange.emplace(next_number_++, transport, flight->question, secret, edns, now);
  each.client_spelling =
      each.client_spelling || !randomize_case_ || upstream.case_sensitivity().IsSensitive(now);
  if (each.client_spelling) {
    each.exchange->query.spelled = flight->question.qname;
    each.exchange->query.any_case = true;
  }
  each.exchange->random_case = !each.client_spelling && !upstream.LosesCase();
  each.exchange->query.padded = upstream.upstream().tls;
  const auto position = static_cast<size_t>(&each - flight->tries.data());
  by_exchange_[each.exchange->number] = {flight, position};
  if (upstream.upstream().tls) {
    counters_.tls.Add();
    each.again_at = now + kTlsPatience;
  } else if (transport == Transport::kTcp) {
    counters_.tcp.Add();
    const absl::Duration brief = std::min(upstream.Usual() * 2, upstream_timeout_);
    each.again_at =
        now + (upstream.LacksTcp(now) || each.edns_suspected ? brief : upstream_timeout_);
  } else {
    each.again_at = now + upstream.Usual();
  }
  Send(each, edns, out);
}

void Forwarder::Send(Try& each, bool edns, ForwarderOutput& out) {
  counters_.queries.Add();
  each.upstream->NoteQuery();
  Exchange& exchange = *each.exchange;
  ++exchange.datagrams;
  exchange.query.edns = edns;
  ForwarderOutput::Send& send = out.sends.emplace_back();
  send.exchange = exchange.number;
  send.transport = exchange.transport;
  send.upstream = each.upstream->upstream();
  std::array<uint8_t, kUpstreamQueryOctetsMax> message;
  send.message.assign(message.data(), message.data() + WriteUpstreamQuery(exchange.query, message));
}

void Forwarder::EndExchange(Try& each, ForwarderOutput& out) {
  each.again_at = MonotonicTime::InfiniteFuture();
  if (!each.exchange) return;
  by_exchange_.erase(each.exchange->number);
  out.closes.push_back(each.exchange->number);
  each.exchange.reset();
}

void Forwarder::OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                        MonotonicTime now, ForwarderOutput& out) {
  const auto at = by_exchange_.find(exchange);
  if (at == by_exchange_.end()) return;
  const FlightAt flight = at->second.flight;
  Try& each = flight->tries[at->second.position];
  Exchange& under_way = *each.exchange;
  const UpstreamHandle upstream = each.upstream;
  UpstreamAnswer answer;
  ReplyTraits traits;
  // Compared before the message is read, which overwrites its question.
  const bool has_client_spelling =
      under_way.respelled && message.size() > kHeaderOctets &&
      AsText(message.subspan(kHeaderOctets)).starts_with(AsText(under_way.query.spelled.wire()));
  const auto read = [&] {
    return ReadUpstreamReply(under_way.query, under_way.transport, message, answer, &traits);
  };
  ReplyKind kind = source == upstream->upstream().address ? read() : ReplyKind::kMismatch;
  if (kind == ReplyKind::kMismatch) return OnMismatch(flight, each, now, out);
  counters_.replies.Add();
  const bool returned = NoteReply(each, now);
  if (kind == ReplyKind::kWrongCase) {
    counters_.wrong_case.Add();
    // Once it may be forged. Who has guessed id and port of another query, too, is the upstream.
    if (each.lost_case) {
      upstream->NoteLosesCase();
      under_way.query.any_case = true;
      kind = read();
    }
  }
  if (flight->purpose == Purpose::kProbe) {
    if (traits.edns) upstream->NoteEdns();
    Finish(flight, UpstreamAnswer(), out);
  } else if (kind == ReplyKind::kWrongCase) {
    each.lost_case = true;
    StartExchange(flight, each, Transport::kUdp, now, out);
    Advance(flight, now, out);
  } else if (kind == ReplyKind::kTruncated) {
    OnTruncated(flight, each, std::move(answer), now, out);
  } else if (kind == ReplyKind::kMalformed) {
    OnMalformed(flight, each, now, out);
  } else {
    if (has_client_spelling && IsGood(answer.rcode)) OnCaseDifference(*upstream, now);
    OnAnswer(flight, each, std::move(answer), traits.edns, now, out);
  }
  if (returned) OnReturn(upstream, now, out);
}

bool Forwarder::NoteReply(const Try& each, MonotonicTime now) {
  // An upstream that has no TCP may still be good over UDP, so neither failures nor replies over
  // TCP count.
  const Exchange& exchange = *each.exchange;
  if (exchange.transport == Transport::kTcp && !each.upstream->upstream().tls) {
    each.upstream->NoteTcpReply();
    return false;
  }
  const bool sent_once = exchange.datagrams == 1;
  return each.upstream->NoteReply(sent_once ? std::optional(now - exchange.sent) : std::nullopt,
                                  now);
}

void Forwarder::OnMismatch(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out) {
  counters_.mismatches.Add();
  if (each.exchange->transport == Transport::kTcp) {
    EndExchange(each, out);
    each.state = Try::kUseless;
  } else if (++each.exchange->mismatches < kMismatchesMax) {
    return;
  } else {
    StartExchange(flight, each, Transport::kTcp, now, out);
  }
  Advance(flight, now, out);
}

void Forwarder::OnTruncated(FlightAt flight, Try& each, UpstreamAnswer&& part, MonotonicTime now,
                            ForwarderOutput& out) {
  if (flight->truncated == nullptr || flight->truncated->answer.size() <= part.answer.size()) {
    flight->truncated = std::make_unique<UpstreamAnswer>(std::move(part));
  }
  // A truncated reply has records, so it overrules a denial that was being checked.
  if (std::exchange(each.checked, nullptr) != nullptr) OnCaseDifference(*each.upstream, now);
  StartExchange(flight, each, Transport::kTcp, now, out);
  Advance(flight, now, out);
}

void Forwarder::OnMalformed(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out) {
  counters_.malformed.Add();
  UpstreamAnswer failure;
  failure.extended_error = {InfoCode::kOther, "malformed recursor response"};
  if (each.exchange->transport == Transport::kTcp || flight->purpose != Purpose::kAnswer) {
    return OnAnswer(flight, each, std::move(failure), false, now, out);
  }
  if (flight->failure == nullptr) {
    flight->failure = std::make_unique<UpstreamAnswer>(std::move(failure));
  }
  each.edns_suspected = each.exchange->query.edns && !each.upstream->KnowsEdns();
  StartExchange(flight, each, Transport::kTcp, now, out);
  Advance(flight, now, out);
}

void Forwarder::OnNoTcp(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out) {
  each.upstream->NoteTcpFailure(now);
  if (std::exchange(each.edns_suspected, false)) {
    each.without_edns = true;
    return StartExchange(flight, each, Transport::kUdp, now, out);
  }
  EndExchange(each, out);
  each.state = Try::kUseless;
}

void Forwarder::OnAnswer(FlightAt flight, Try& each, UpstreamAnswer&& answer, bool has_edns,
                         MonotonicTime now, ForwarderOutput& out) {
  if (flight->purpose == Purpose::kLoopProbe) return OnLoopProbe(flight, answer, now, out);
  UpstreamHealth& upstream = *each.upstream;
  if (has_edns) upstream.NoteEdns();
  const bool asked_with_edns = each.exchange->query.edns;
  if (asked_with_edns && MayDislikeEdns(answer, upstream.KnowsEdns())) {
    each.without_edns = true;
    StartExchange(flight, each, each.exchange->transport, now, out);
    return Advance(flight, now, out);
  }
  if (IsGood(answer.rcode) && each.exchange->silent_to_edns && !has_edns) {
    upstream.NoteSilentToEdns(now);
  }
  if (IsGood(answer.rcode) && asked_with_edns) upstream.NoteAcceptedEdns();
  CaseSensitivity& sensitivity = upstream.case_sensitivity();
  if (each.checked != nullptr) {
    if (CaseSensitivity::Differs(*each.checked, answer)) {
      OnCaseDifference(upstream, now);
    } else {
      answer = std::move(*each.checked);
    }
  } else if (!each.client_spelling &&
             AsText(each.exchange->query.spelled.wire()) != AsText(flight->question.qname.wire())) {
    if (!answer.answer.empty()) {
      sensitivity.NoteAnswered();
    } else if (sensitivity.TakeCheck(flight->question, answer, now)) {
      each.checked = std::make_unique<UpstreamAnswer>(std::move(answer));
      each.client_spelling = true;
      StartExchange(flight, each, each.exchange->transport, now, out);
      return Advance(flight, now, out);
    }
  }
  Settle(*flight, each, std::move(answer), now, out);
  Advance(flight, now, out);
}

void Forwarder::OnCaseDifference(UpstreamHealth& upstream, MonotonicTime now) {
  // Denials that were not checked may be wrong.
  if (upstream.NoteCaseDifference(now)) cache_.FlushDenials();
}

void Forwarder::Settle(Flight& flight, Try& each, UpstreamAnswer&& answer, MonotonicTime now,
                       ForwarderOutput& out) {
  UpstreamHealth& upstream = *each.upstream;
  // `answer` may be this one.
  const std::unique_ptr<UpstreamAnswer> checked = std::move(each.checked);
  if (IsGood(answer.rcode)) {
    if (each.without_edns && SaysSomething(answer)) upstream.NoteNoEdns(now);
    if (answer.rcode == Rcode::kNoError) upstream.NoteAnswered(flight.question, now);
    each.state = Try::kAnswered;
    each.answer.emplace(std::move(answer));
  } else {
    each.state = Try::kUseless;
    const bool more = flight.failure == nullptr || !flight.failure->extended_error;
    if (more) flight.failure = std::make_unique<UpstreamAnswer>(std::move(answer));
    if (loop_probe_.enabled() && upstream.TakeLoopProbe(now)) {
      StartLoopProbe(each.upstream, LoopProbe::AnyDomain(), now, out);
    }
  }
  EndExchange(each, out);
}

void Forwarder::OnFailure(uint64_t exchange, MonotonicTime now, ForwarderOutput& out) {
  const auto at = by_exchange_.find(exchange);
  if (at == by_exchange_.end()) return;
  const FlightAt flight = at->second.flight;
  Try& each = flight->tries[at->second.position];
  const UpstreamHandle upstream = each.upstream;
  counters_.failures.Add();
  if (each.checked != nullptr) {
    Settle(*flight, each, std::move(*each.checked), now, out);
    return Advance(flight, now, out);
  }
  if (each.exchange->transport == Transport::kTcp && !upstream->upstream().tls) {
    OnNoTcp(flight, each, now, out);
    return Advance(flight, now, out);
  }
  EndExchange(each, out);
  const bool went_down = upstream->NoteFailure(now);
  if (flight->purpose == Purpose::kAnswer) {
    each.state = Try::kAway;
    each.again_at = now + each.again_after;
    each.again_after = std::min(each.again_after * 2, kRetryAfterMax);
    Advance(flight, now, out);
  } else {
    Finish(flight, UpstreamAnswer(), out);
  }
  if (went_down) Reconsider(upstream, now, out);
}

}  // namespace pharos::dns
