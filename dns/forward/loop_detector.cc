#include "dns/forward/loop_detector.h"

#include <array>
#include <optional>
#include <utility>

namespace pharos::dns {

// The root stands for all names too, since some resolvers answer `test.` themselves.
bool LoopDetector::Test::StandsForAllNames() const {
  return forward_zone.is_root() && (domain == LoopProbe::AnyDomain() || domain.is_root());
}

void LoopDetector::Suspect(const UpstreamHandle& upstream, Step& step) {
  if (!probe_.enabled() || !upstream->TakeLoopProbe(step.now)) return;
  Send({upstream, upstream->loop_domain().value_or(LoopProbe::AnyDomain()),
        upstream->looping() ? 1 : kLoopProofs},
       step);
}

void LoopDetector::SuspectDomains(const UpstreamHandle& upstream, const Name& qname,
                                  const Name& forward_zone, Step& step) {
  if (!probe_.enabled() || !upstream->TakeZoneProbe(step.now)) return;
  // A loop of all names must not pass for that of one domain, whose names would be denied.
  Send({upstream, Name()}, step);
  const auto test = [&](const Name& domain) {
    Send({upstream, domain, kLoopProofs, forward_zone}, step);
  };
  if (!forward_zone.is_root()) test(forward_zone);
  for (const Name& domain : DomainsThatMayLoop(qname)) {
    if (domain.size() > forward_zone.size()) test(domain);
  }
}

void LoopDetector::Recheck(const UpstreamHandle& upstream, const Name& qname, Step& step) {
  if (upstream->looping()) Suspect(upstream, step);
  if (const std::optional<Name> zone = upstream->TakeLoopingZoneProbe(qname, step.now)) {
    Send({upstream, *zone, 1, *zone}, step);
  }
}

void LoopDetector::Send(Test test, Step& step) {
  if (!probe_.enabled()) return;
  std::array<uint8_t, LoopProbe::kNonceOctets> nonce;
  step.context.fill_random(nonce);
  // The plainest form of a query, which needs no fallback.
  test.exchange = Exchange(nullptr, *test.upstream, probe_.MakeQuestion(nonce, test.domain),
                           {.edns = false, .client_spelling = true}, step);
  const bool may_be_lost = test.exchange.transport == Transport::kUdp;
  const absl::Duration wait = may_be_lost ? test.upstream->Usual() : step.context.timeout;
  const uint64_t number = test.exchange.number;
  tests_.Set(number, step.now + wait, std::move(test));
}

LoopDetector::Test LoopDetector::Take(uint64_t exchange, Step& step) {
  Test test = std::move(*tests_.Find(exchange));
  tests_.Take(exchange);
  test.exchange.Close(step);
  return test;
}

bool LoopDetector::MayLoopAltogether(const UpstreamHandle& upstream) const {
  const auto is_returning = [&upstream](uint64_t /*exchange*/, const Test& test) {
    return test.upstream == upstream && test.StandsForAllNames() &&
           test.proofs_needed < kLoopProofs;
  };
  return !tests_.KeysIf(is_returning).empty();
}

ProbeResult LoopDetector::OnReply(uint64_t exchange, const SocketAddress& source,
                                  MutableOctets message, Step& step) {
  UpstreamAnswer answer;
  ReplyTraits traits;
  const ReplyKind kind =
      tests_.Find(exchange)->exchange.Read(source, message, answer, traits, step);
  if (kind == ReplyKind::kMismatch) return {};
  Test test = Take(exchange, step);
  UpstreamHealth& upstream = *test.upstream;
  ProbeResult result{test.upstream, {.recovered = test.exchange.NoteReply(step.now)}};
  const bool all_names = test.StandsForAllNames();
  if (!probe_.IsOwnAnswer(answer)) {
    upstream.NoteNoLoop(test.domain);
  } else if (--test.proofs_needed > 0 || (!all_names && MayLoopAltogether(test.upstream))) {
    Send(std::move(test), step);
  } else {
    result.news.loops = all_names
                            ? upstream.NoteLoop(test.domain)
                            : upstream.NoteLoopingZone(test.domain, test.forward_zone, step.now);
    if (result.news.loops) step.context.counters.loops.Add();
  }
  return result;
}

void LoopDetector::OnSocketError(uint64_t exchange, Step& step) {
  const Test test = Take(exchange, step);
  step.context.counters.failures.Add();
  test.upstream->NoteNoLoop(test.domain);
  test.upstream->NoteFailure();
}

void LoopDetector::OnTimer(Step& step) {
  auto [number, test] = std::move(tests_.TakeDue(step.now, 1).front());
  const MonotonicTime timeout = test.exchange.sent + step.context.timeout;
  if (step.now < timeout) {
    test.exchange.Send(step);
    return tests_.Set(number, timeout, std::move(test));
  }
  test.exchange.Close(step);
  // An upstream that does not answer does not lead back to us.
  test.upstream->NoteNoLoop(test.domain);
}

void LoopDetector::Stop(Step& step) {
  for (const auto& [number, test] : tests_.TakeAll()) test.exchange.Close(step);
}

}  // namespace pharos::dns
