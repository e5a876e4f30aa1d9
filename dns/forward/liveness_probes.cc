#include "dns/forward/liveness_probes.h"

#include <algorithm>

namespace pharos::dns {

bool LivenessProbes::Watched::Has(uint64_t exchange) const {
  return std::ranges::count(probes, exchange, &Exchange::number) > 0;
}

MonotonicTime LivenessProbes::Watched::NextTime() const { return std::min(next_probe, down_at); }

void LivenessProbes::Watch(const UpstreamHandle& upstream, Step& step) {
  if (std::ranges::count(watched_, upstream, &Watched::upstream) > 0) return;
  const absl::Duration patience = std::max(step.context.timeout, upstream->RoundTrip() * 2);
  watched_.push_back({.upstream = upstream, .since = step.now, .down_at = step.now + patience});
  Send(watched_.back(), step);
}

void LivenessProbes::Send(Watched& watched, Step& step) {
  static const Name kIdentity = *Name::FromText("id.server.");
  const auto send = [&](const UpstreamQuestion& question) {
    if (watched.probes.size() == kOpenProbesMax) {
      watched.probes.front().Close(step);
      watched.probes.erase(watched.probes.begin());
    }
    watched.probes.emplace_back(nullptr, *watched.upstream, question,
                                Exchange::Style{.edns = false, .client_spelling = true}, step);
  };
  // A probe that was refused is no longer open.
  const bool asks_identity = watched.rounds++ % kProbesPerIdentity == 1 && !watched.probes.empty();
  send({.qname = {}, .qtype = RrType::kNs, .recursion_desired = false});
  if (asks_identity) send({.qname = kIdentity, .qtype = RrType::kTxt, .qclass = RrClass::kChaos});
  watched.next_probe = step.now + std::max(kProbeInterval, watched.upstream->Usual());
}

ProbeResult LivenessProbes::OnTimer(std::span<const UpstreamHandle> configured, Step& step) {
  const Position watched = std::ranges::min_element(watched_, {}, &Watched::NextTime);
  UpstreamHealth& upstream = *watched->upstream;
  const bool has_replied = upstream.last_reply() > watched->since && !upstream.down();
  if (has_replied || std::ranges::count(configured, watched->upstream) == 0) {
    End(watched, step);
    return {};
  }
  if (step.now >= watched->down_at) {
    watched->down_at = MonotonicTime::InfiniteFuture();
    return {watched->upstream, {.went_down = upstream.NoteSilence(step.now)}};
  }
  // The connection or its handshake may be stuck while the server is fine.
  if (upstream.upstream().tls) upstream.ReplaceConnection();
  Send(*watched, step);
  return {};
}

ProbeResult LivenessProbes::OnReply(uint64_t exchange, const SocketAddress& source,
                                    MutableOctets message, Step& step) {
  const Position watched = OwnerOf(exchange);
  const Exchange& probe = *std::ranges::find(watched->probes, exchange, &Exchange::number);
  UpstreamAnswer answer;
  ReplyTraits traits;
  if (probe.Read(source, message, answer, traits, step) == ReplyKind::kMismatch) return {};
  if (probe.query.question.qclass == RrClass::kChaos) {
    watched->upstream->NoteRunning(step.now);
    Close(*watched, exchange, step);
    return {};
  }
  ProbeResult result{watched->upstream, {.recovered = probe.NoteReply(step.now)}};
  if (result.news.recovered) result.upstream->ignored().Clear();  // They were not to blame.
  End(watched, step);
  return result;
}

ProbeResult LivenessProbes::OnSocketError(uint64_t exchange, Step& step) {
  const Position watched = OwnerOf(exchange);
  Close(*watched, exchange, step);
  step.context.counters.failures.Add();
  return {watched->upstream, {.went_down = watched->upstream->NoteFailure(step.now)}};
}

void LivenessProbes::Close(Watched& watched, uint64_t exchange, Step& step) {
  const auto probe = std::ranges::find(watched.probes, exchange, &Exchange::number);
  probe->Close(step);
  watched.probes.erase(probe);
}

bool LivenessProbes::Has(uint64_t exchange) const {
  return std::ranges::any_of(watched_, [=](const Watched& each) { return each.Has(exchange); });
}

LivenessProbes::Position LivenessProbes::OwnerOf(uint64_t exchange) {
  return std::ranges::find_if(watched_, [=](const Watched& each) { return each.Has(exchange); });
}

MonotonicTime LivenessProbes::NextTime() const {
  MonotonicTime next = MonotonicTime::InfiniteFuture();
  for (const Watched& watched : watched_) next = std::min(next, watched.NextTime());
  return next;
}

void LivenessProbes::End(Position watched, Step& step) {
  for (const Exchange& probe : watched->probes) probe.Close(step);
  watched_.erase(watched);
}

void LivenessProbes::Stop(Step& step) {
  while (!watched_.empty()) End(watched_.begin(), step);
}

}  // namespace pharos::dns
