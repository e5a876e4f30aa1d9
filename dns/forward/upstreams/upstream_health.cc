#include "dns/forward/upstreams/upstream_health.h"

#include <algorithm>

#include "base/log/log.h"

namespace pharos::dns {
namespace {

void LogLack(const Upstream& upstream, const char* how) {
  PHAROS_LOG(kInfo, "agent.dns", "Changing how the recursor is queried: address=%s how=\"%s\"",
             upstream.ToString(), how);
}

}  // namespace

bool UpstreamHealth::NoteReply(std::optional<absl::Duration> round_trip, MonotonicTime now) {
  counters_.replies.Add();
  const bool had_outage = HasOutage(now);
  const bool was_down = std::exchange(down_, false);
  if (was_down) {
    PHAROS_LOG(kInfo, "agent.dns", "Recursor is responding again: address=%s",
               upstream_.ToString());
  }
  silent_since_ = MonotonicTime::InfiniteFuture();
  last_reply_ = now;
  counters_.down.Set(0);
  if (!round_trip) return had_outage;
  const int64_t ns = std::max<int64_t>(absl::ToInt64Nanoseconds(*round_trip), 0);
  counters_.round_trips.Add(static_cast<uint64_t>(ns));
  // It may have counted as down because it is slower than we knew.
  SetRoundTrip(round_trip_ns_ == 0 || (was_down && ns > round_trip_ns_)
                   ? ns
                   : (round_trip_ns_ * 7 + ns) / 8);
  return had_outage;
}

void UpstreamHealth::SetRoundTrip(int64_t round_trip_ns) {
  round_trip_ns_ = round_trip_ns;
  usual_ = round_trip_ns == 0 ? kUsualUnknown
                              : std::max(absl::Nanoseconds(round_trip_ns * 4), kUsualMin);
  if (usual_ > kUsualMax) {
    usual_ = std::clamp(absl::Nanoseconds(round_trip_ns * 5 / 4), kUsualMax, kSlowUsualMax);
  }
}

MonotonicTime UpstreamHealth::NoteSilence(absl::Duration timeout, MonotonicTime now) {
  silent_since_ = now;
  const bool has_replied = last_reply_ != MonotonicTime::InfinitePast();
  return now + (has_replied ? std::max(kDownAfter, timeout) : timeout);
}

void UpstreamHealth::GoDown() {
  down_ = true;
  counters_.failures.Add();
  counters_.down.Set(1);
  PHAROS_LOG(kWarn, "agent.dns",
             "Recursor not responding, not waiting for it until it recovers: address=%s",
             upstream_.ToString());
}

absl::Duration UpstreamHealth::PatienceInLoop(absl::Duration timeout, MonotonicTime now) const {
  if (!looping()) return ShortPatience(timeout);
  const absl::Duration answer_time = now >= hides_loop_until_
                                         ? std::max(kUsualMin, slowest_answer_)
                                         : std::min(kUsualMin, slowest_answer_);
  return std::clamp(answer_time * 2, ShortPatience(timeout), timeout);
}

void UpstreamHealth::NoteEdns() {
  edns_ = true;
  silences_ = 0;
  lacks_edns_until_ = MonotonicTime::InfinitePast();
}

void UpstreamHealth::NoteNoEdns(MonotonicTime now) {
  if (edns_ && ++edns_refusals_ < kFailuresToLack) return;
  edns_ = false;
  if (!LacksEdns(now)) LogLack(upstream_, "without EDNS, because it does not answer EDNS queries");
  lacks_edns_until_ = now + kLackLifetime;
}

void UpstreamHealth::NoteSilentToEdns(MonotonicTime now) {
  if (!edns_ && ++silences_ >= kSilencesToBelieve) NoteNoEdns(now);
}

void UpstreamHealth::NoteTcpReply() {
  tcp_failures_ = 0;
  lacks_tcp_until_ = MonotonicTime::InfinitePast();
}

void UpstreamHealth::NoteTcpFailure(MonotonicTime now) {
  if (LacksTcp(now)) return;
  if (tcp_failures_ < kFailuresToLack && ++tcp_failures_ == kFailuresToLack) {
    PHAROS_LOG(
        kWarn, "agent.dns",
        "Recursor not responding over TCP, truncating large answers until it recovers: address=%s",
        upstream_.ToString());
  }
  if (tcp_failures_ == kFailuresToLack) lacks_tcp_until_ = now + kTcpLackLifetime;
}

bool UpstreamHealth::NoteCaseDifference(MonotonicTime now) {
  if (!case_sensitivity_.NoteDifference(now)) return false;
  PHAROS_LOG(kWarn, "agent.dns",
             "Recursor rejects names with randomized case; using the client's spelling for %s. To "
             "make this permanent, set dns_config.recursor_randomize_case = false: address=%s",
             absl::FormatDuration(CaseSensitivity::kLifetime), upstream_.ToString());
  return true;
}

void UpstreamHealth::NoteLosesCase() {
  if (!loses_case_) LogLack(upstream_, "in lower case, because it does not preserve case");
  loses_case_ = true;
}

std::vector<std::string> UpstreamHealth::Lacks(MonotonicTime now) const {
  std::vector<std::string> lacks;
  if (LacksEdns(now)) lacks.emplace_back("no EDNS");
  if (LacksTcp(now)) lacks.emplace_back("no TCP");
  if (loses_case_) lacks.emplace_back("loses letter case");
  if (case_sensitivity_.IsSensitive(now)) lacks.emplace_back("case-sensitive");
  return lacks;
}

void UpstreamHealth::SetIsRecursor(bool is_recursor) {
  if (std::exchange(is_recursor_, is_recursor) != is_recursor) ForgetLoops();
}

void UpstreamHealth::PublishLooping() {
  counters_.looping.Set(looping() && (is_recursor_ || !looping_zones_.empty()) ? 1 : 0);
}

bool UpstreamHealth::NoteLoop(const Name& domain) {
  if (looping()) return false;
  loop_domain_ = domain;
  PublishLooping();
  if (!is_recursor_) return false;
  slowest_answer_ = absl::ZeroDuration();  // It may have passed on our own answers.
  PHAROS_LOG(kWarn, "agent.dns",
             "Forwarding loop detected, skipping the recursor for the names that it does not "
             "answer itself: address=%s",
             upstream_.ToString());
  return true;
}

void UpstreamHealth::NoteNoLoop(const Name& domain) {
  if (loop_domain_ == domain) return ForgetLoops();
  std::erase_if(looping_zones_, [&](const LoopingZone& known) { return known.zone == domain; });
  PublishLooping();
}

void UpstreamHealth::ForgetLoops() {
  // If a probe was merely lost, the loop must be found again soon.
  loop_probed_ = MonotonicTime::InfinitePast();
  loop_domain_.reset();
  looping_zones_.clear();
  counters_.looping.Set(0);
}

bool UpstreamHealth::TakeLoopProbe(MonotonicTime now) {
  if (now < loop_probed_ + (looping() ? kLoopingZoneRecheck : kLoopProbeInterval)) return false;
  loop_probed_ = now;
  return true;
}

bool UpstreamHealth::NoteLoopingZone(const Name& zone, const Name& forward_zone,
                                     MonotonicTime now) {
  if (const auto known = std::ranges::find(looping_zones_, zone, &LoopingZone::zone);
      known != looping_zones_.end() && now < known->until) {
    known->until = now + kLoopingZoneLifetime;
    return false;
  }
  std::erase_if(looping_zones_, [&](const LoopingZone& known) {
    return now >= known.until || known.zone.IsAtOrBelow(zone);
  });
  if (LoopsFor(zone, forward_zone, now) || looping_zones_.size() >= kLoopingZonesMax) return false;
  PHAROS_LOG(kWarn, "agent.dns",
             "Forwarding loop detected for a domain, skipping the recursor for the names that it "
             "does not answer itself: address=%s domain=%s",
             upstream_.ToString(), zone.ToText());
  looping_zones_.push_back({zone, now + kLoopingZoneLifetime, now + kLoopingZoneRecheck});
  PublishLooping();
  return true;
}

std::optional<Name> UpstreamHealth::TakeLoopingZoneProbe(const Name& qname, MonotonicTime now) {
  for (LoopingZone& known : looping_zones_) {
    if (now >= known.until || now < known.probe_at || !qname.IsAtOrBelow(known.zone)) continue;
    known.probe_at = now + kLoopingZoneRecheck;
    return known.zone;
  }
  return std::nullopt;
}

bool UpstreamHealth::LoopsFor(const Name& qname, const Name& forward_zone,
                              MonotonicTime now) const {
  if (looping() && forward_zone.is_root()) return true;
  return std::ranges::any_of(looping_zones_, [&](const LoopingZone& known) {
    return now < known.until && qname.IsAtOrBelow(known.zone) &&
           known.zone.IsAtOrBelow(forward_zone);
  });
}

bool UpstreamHealth::TakeZoneProbe(MonotonicTime now) {
  if (now < zone_probe_at_) return false;
  zone_probe_at_ = now + kZoneProbeInterval;
  return true;
}

}  // namespace pharos::dns
