#include "dns/forward/liveness_probes.h"

#include <algorithm>
#include <utility>

namespace pharos::dns {
namespace {

absl::Duration PatienceWith(const UpstreamHealth& upstream, absl::Duration timeout) {
  const bool tls = upstream.upstream().tls;
  // Over TLS, half is for the old connection and half for a new one, which takes three round trips.
  const absl::Duration needed = upstream.RoundTrip() * (tls ? 6 : 2);
  return std::max(std::min(needed, timeout), tls ? kTlsProbePatience : kProbePatience);
}

}  // namespace

void LivenessProbes::Suspect(const UpstreamHandle& upstream, MonotonicTime since, Step& step) {
  const MonotonicTime replied = upstream->last_reply();
  const MonotonicTime probed = upstream->probed();
  if (upstream->down() || (replied > since && step.now < replied + upstream->Usual())) return;
  const bool undecided =
      replied <= probed && step.now < probed + PatienceWith(*upstream, step.context.timeout);
  const bool just_answered = probed >= since && step.now < probed + kProbeInterval;
  if (!undecided && !just_answered) Send(upstream, upstream->KnownQuestion(), step);
}

void LivenessProbes::Watch(const UpstreamHandle& upstream, Step& step) {
  const MonotonicTime until = step.now + kProbingLasts;
  if (Watched* const watched = watched_.Find(upstream)) {
    watched->until = until;
    return;
  }
  const Watched watched{.until = until};
  const MonotonicTime due = upstream->probed() + kProbeInterval;
  if (step.now >= due) return SendToWatched(upstream, watched, step);
  watched_.Set(upstream, due, watched);
}

void LivenessProbes::WatchOnly(std::span<const UpstreamHandle> upstreams) {
  const auto is_gone = [upstreams](const UpstreamHandle& upstream, const Watched&) {
    return std::ranges::find(upstreams, upstream) == upstreams.end();
  };
  for (const UpstreamHandle& upstream : watched_.KeysIf(is_gone)) watched_.Take(upstream);
}

void LivenessProbes::SendToWatched(const UpstreamHandle& upstream, Watched watched, Step& step) {
  Send(upstream, upstream->KnownQuestion(watched.asks_spare), step);
  watched.asks_spare = !watched.asks_spare;
  watched_.Set(upstream, step.now + kProbeInterval, watched);
}

void LivenessProbes::Send(const UpstreamHandle& upstream, const UpstreamQuestion& question,
                          Step& step) {
  upstream->SetProbed(step.now);
  Exchange exchange(nullptr, *upstream, question, Exchange::UsualStyle(*upstream, step), step);
  // Silence may be its answer to EDNS.
  if (exchange.query.edns && !upstream->KnowsEdns() && !upstream->upstream().tls) {
    exchange.query.edns = false;
    exchange.Send(step);
  }
  const absl::Duration patience = PatienceWith(*upstream, step.context.timeout);
  probes_.Set(exchange.number, step.now + patience / 2, {upstream, exchange, patience});
}

void LivenessProbes::Repeat(Probe& probe, Step& step) {
  UpstreamHealth& upstream = *probe.upstream;
  if (!upstream.upstream().tls) return probe.exchange.Send(step);
  // The connection or its handshake may be stuck while the server is fine.
  upstream.ReplaceConnection();
  const Exchange second(nullptr, upstream, probe.exchange.query.question,
                        Exchange::UsualStyle(upstream, step), step);
  probes_.Set(second.number, step.now + std::max(step.context.timeout, probe.patience),
              {probe.upstream, second, probe.patience, Probe::Next::kClose});
}

ProbeResult LivenessProbes::OnTimer(Step& step) {
  if (watched_.next_deadline() <= step.now) {
    const auto [upstream, watched] = std::move(watched_.TakeDue(step.now, 1).front());
    if (upstream->down() && step.now <= watched.until) SendToWatched(upstream, watched, step);
    return {};
  }
  auto [number, probe] = std::move(probes_.TakeDue(step.now, 1).front());
  const MonotonicTime sent = probe.exchange.sent;
  if (probe.next == Probe::Next::kClose) {
    probe.exchange.Close(step);
    return {};
  }
  const bool silent = probe.upstream->last_reply() <= sent;
  if (probe.next == Probe::Next::kRepeat && silent) {
    Repeat(probe, step);
    probe.next = Probe::Next::kJudge;
    probes_.Set(number, sent + probe.patience, probe);
    return {};
  }
  const MonotonicTime timeout = sent + step.context.timeout;
  probe.next = Probe::Next::kClose;
  probes_.Set(number, timeout, probe);
  if (!silent) return {};
  return {probe.upstream, {.went_down = probe.upstream->NoteSilence(step.now, timeout)}};
}

ProbeResult LivenessProbes::OnReply(uint64_t exchange, const SocketAddress& source,
                                    MutableOctets message, Step& step) {
  const Probe& probe = *probes_.Find(exchange);
  UpstreamAnswer answer;
  ReplyTraits traits;
  if (probe.exchange.Read(source, message, answer, traits, step) == ReplyKind::kMismatch) return {};
  ProbeResult result{probe.upstream, {.recovered = probe.exchange.NoteReply(step.now)}};
  if (traits.edns) probe.upstream->NoteEdns();
  const absl::Duration round_trip = step.now - probe.exchange.sent;
  if (round_trip > probe.patience) probe.upstream->NoteSlow(round_trip);
  probe.exchange.Close(step);
  probes_.Take(exchange);
  return result;
}

ProbeResult LivenessProbes::OnSocketError(uint64_t exchange, Step& step) {
  const Probe& probe = *probes_.Find(exchange);
  step.context.counters.failures.Add();
  ProbeResult result{probe.upstream, {.went_down = probe.upstream->NoteFailure(step.now)}};
  probe.exchange.Close(step);
  probes_.Take(exchange);
  return result;
}

void LivenessProbes::Stop(Step& step) {
  for (const auto& [number, probe] : probes_.TakeAll()) probe.exchange.Close(step);
  watched_.TakeAll();
}

}  // namespace pharos::dns
