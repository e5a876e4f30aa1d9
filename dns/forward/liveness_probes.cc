#include "dns/forward/liveness_probes.h"

#include <algorithm>
#include <array>

namespace pharos::dns {
namespace {

bool HasReplied(const UpstreamHealth& upstream) {
  return upstream.silent_since() == MonotonicTime::InfiniteFuture();
}

}  // namespace

bool LivenessProbes::Watched::Has(uint64_t exchange) const {
  return std::ranges::count(probes, exchange, &Exchange::number) > 0;
}

MonotonicTime LivenessProbes::Watched::NextTime() const { return std::min(next_probe, down_at); }

void LivenessProbes::Watch(const UpstreamHandle& upstream, Step& step) {
  if (const auto known = std::ranges::find(watched_, upstream, &Watched::upstream);
      known != watched_.end()) {
    if (HasReplied(*upstream))
      known->down_at = upstream->NoteSilence(step.context.timeout, step.now);
    return;
  }
  watched_.push_back(
      {.upstream = upstream, .down_at = upstream->NoteSilence(step.context.timeout, step.now)});
  Send(watched_.back(), step);
}

void LivenessProbes::Send(Watched& watched, Step& step) {
  static const std::array<UpstreamQuestion, 2> kQuestions = {{
      {.qname = {}, .qtype = RrType::kNs, .recursion_desired = false},
      {.qname = *Name::FromText("id.server."), .qtype = RrType::kTxt, .qclass = RrClass::kChaos},
  }};
  if (watched.probes.size() == kOpenProbesMax) {
    watched.probes.front().Close(step);
    watched.probes.erase(watched.probes.begin());
  }
  watched.probes.emplace_back(nullptr, *watched.upstream,
                              kQuestions[watched.rounds++ % kQuestions.size()],
                              Exchange::Style{.edns = false, .client_spelling = true}, step);
  watched.next_probe = step.now + watched.upstream->ProbeInterval();
}

ProbeResult LivenessProbes::OnTimer(std::span<const UpstreamHandle> configured, Step& step) {
  const Position watched = std::ranges::min_element(watched_, {}, &Watched::NextTime);
  UpstreamHealth& upstream = *watched->upstream;
  if (HasReplied(upstream) || std::ranges::count(configured, watched->upstream) == 0) {
    End(watched, step);
    return {};
  }
  if (step.now >= watched->down_at) {
    watched->down_at = MonotonicTime::InfiniteFuture();
    upstream.GoDown();
    return {watched->upstream, {.went_down = true}};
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
  ProbeResult result{watched->upstream, {.recovered = probe.NoteReply(step.now)}};
  if (result.news.recovered) result.upstream->ignored().Clear();  // They were not to blame.
  End(watched, step);
  return result;
}

void LivenessProbes::OnSocketError(uint64_t exchange, Step& step) {
  const Position watched = OwnerOf(exchange);
  const auto probe = std::ranges::find(watched->probes, exchange, &Exchange::number);
  probe->Close(step);
  watched->probes.erase(probe);
  step.context.counters.failures.Add();
  UpstreamHealth& upstream = *watched->upstream;
  upstream.NoteFailure();
  // A closed port of a server that has never replied is most likely a wrong address.
  if (upstream.last_reply() == MonotonicTime::InfinitePast() && !upstream.down())
    watched->down_at = step.now;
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
