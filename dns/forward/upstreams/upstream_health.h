// What is remembered of one upstream: how long it takes, whether it answers at all, what it does
// not do that others do, and whether what it is asked comes back to us. One thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/counter.h"
#include "base/times.h"
#include "dns/forward/upstreams/case_sensitivity.h"
#include "dns/forward/upstreams/error_run.h"
#include "dns/forward/upstreams/ignored_domains.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/forward/upstreams/upstream.h"

namespace pharos::dns {

struct UpstreamCounters {
  Counter queries;   // Messages to it, those sent again too.
  Counter replies;   // Messages from it that match their query.
  Counter failures;  // No reply in time, a closed port, a broken connection, or an error response.
  Counter down;      // 1 while it answers nothing at all.
  Counter looping;   // 1 while it forwards names back to us.
  DurationHistogram round_trips;
};

// Probes are repeated this often until the upstream replies; less often for a slow one.
inline constexpr absl::Duration kProbeInterval = absl::Milliseconds(700);

// An upstream is up, and gets its whole timeout, until it has replied to no query and no probe for
// kDownAfter. It is then down, and gets kPatienceWhenDown, until it replies.
class UpstreamHealth {
 public:
  // A shorter silence may be a stall, after which it answers all that has queued.
  static constexpr absl::Duration kDownAfter = absl::Seconds(9);
  // It may be down only because it ignores probes and was asked for dead names.
  static constexpr absl::Duration kPatienceWhenDown = absl::Milliseconds(400);
  // How often it is looked whether what it is asked comes back to us.
  static constexpr absl::Duration kLoopProbeInterval = absl::Seconds(60);
  // The same for single zones; how long one that does is remembered, and how many are.
  static constexpr absl::Duration kZoneProbeInterval = absl::Seconds(5);
  static constexpr absl::Duration kLoopingZoneLifetime = absl::Seconds(60);
  static constexpr size_t kLoopingZonesMax = 64;
  // How often a loop is probed again while there are queries for it.
  static constexpr absl::Duration kLoopingZoneRecheck = absl::Seconds(1);
  // What it usually takes is never less than this, and this as long as it is not known.
  static constexpr absl::Duration kUsualMin = absl::Milliseconds(200);
  static constexpr absl::Duration kUsualUnknown = absl::Milliseconds(300);
  // At most this, unless its average is about as long. Then it is at most the second limit.
  static constexpr absl::Duration kUsualMax = absl::Seconds(1);
  static constexpr absl::Duration kSlowUsualMax = absl::Seconds(2);
  // How long it is remembered that it has no EDNS. That may be no more than a fault on the way.
  static constexpr absl::Duration kLackLifetime = absl::Minutes(15);
  // Failures in a row before it counts as lacking TCP, or the EDNS that it has shown before.
  static constexpr int kFailuresToLack = 3;
  // While it lacks TCP, TCP is still tried but not waited for long. After this time it is again.
  static constexpr absl::Duration kTcpLackLifetime = absl::Minutes(1);
  // Queries with EDNS that it did not answer, and the same without which it did, before it counts
  // as one that knows no EDNS: datagrams get lost.
  static constexpr int kSilencesToBelieve = 2;
  // Its slowest answer counts until it has given this many quicker ones.
  static constexpr int kAnswersToForget = 128;

  explicit UpstreamHealth(Upstream upstream) : upstream_(std::move(upstream)) {}

  const Upstream& upstream() const { return upstream_; }

  void NoteQuery() { counters_.queries.Add(); }
  // nullopt: it is not known which of two messages was answered (Karn's rule). True if that ends an
  // outage.
  bool NoteReply(std::optional<absl::Duration> round_trip, MonotonicTime now);
  // A socket error, or an error response.
  void NoteFailure() { counters_.failures.Add(); }
  // It is probed from now on. Returns when it is down unless it replies.
  MonotonicTime NoteSilence(absl::Duration timeout, MonotonicTime now);
  void GoDown();
  // It has given a usable answer to a client's query that began at `sent`.
  void NoteAnswer(const Name& qname, MonotonicTime sent, MonotonicTime now) {
    if (now - sent >= slowest_answer_ || ++answers_since_slowest_ == kAnswersToForget) {
      slowest_answer_ = now - sent;
      answers_since_slowest_ = 0;
    }
    last_answer_ = now;
    ignored_.NoteAnswer(qname, now);
  }
  MonotonicTime last_answer() const { return last_answer_; }
  IgnoredDomains& ignored() { return ignored_; }
  // One query got no reply in time, which may be the name's fault.
  void NoteTimeout() { counters_.failures.Add(); }
  bool down() const { return down_; }
  // When the probes began; the infinite future if it has replied since.
  MonotonicTime silent_since() const { return silent_since_; }
  absl::Duration ProbeInterval() const { return std::max(kProbeInterval, usual_); }
  // It has ignored both kinds of probe, so queries may have been lost. This shortens no wait.
  bool HasOutage(MonotonicTime now) const {
    return down_ || now >= silent_since_ + ProbeInterval() * 2;
  }
  MonotonicTime last_reply() const { return last_reply_; }

  // The number of its current TLS connection.
  uint32_t connection() const { return connection_; }
  void ReplaceConnection() { ++connection_; }

  // Smoothed as in RFC 6298; zero while unknown.
  absl::Duration RoundTrip() const { return absl::Nanoseconds(round_trip_ns_); }
  // What a reply takes at most as a rule; who waits longer looks for another way.
  absl::Duration Usual() const { return usual_; }
  // How long another upstream's answer or a stale one waits for it.
  absl::Duration Patience(absl::Duration timeout) const {
    return down_ ? std::min(kPatienceWhenDown, timeout) : timeout;
  }

  // One that gives only errors is reported. It is still asked, as it may serve other names.
  ErrorRun& errors() { return errors_; }
  // Its latest error if it is failing. One that is down or loops is reported as that instead.
  std::optional<Rcode> Failure(MonotonicTime now) const {
    return down_ || counters_.looping.value() != 0 ? std::nullopt : errors_.Failure(now);
  }

  // What it was seen to do with EDNS.
  void NoteEdns();
  void NoteNoEdns(MonotonicTime now);
  // It gave a good answer to a query with EDNS.
  void NoteAcceptedEdns() { edns_refusals_ = 0; }
  void NoteSilentToEdns(MonotonicTime now);
  bool KnowsEdns() const { return edns_; }
  bool LacksEdns(MonotonicTime now) const { return now < lacks_edns_until_; }
  void NoteTcpReply();
  void NoteTcpFailure(MonotonicTime now);
  bool LacksTcp(MonotonicTime now) const { return now < lacks_tcp_until_; }
  // It repeats questions in other letter case than they were asked in.
  void NoteLosesCase();
  bool LosesCase() const { return loses_case_; }
  CaseSensitivity& case_sensitivity() { return case_sensitivity_; }
  // As CaseSensitivity::NoteDifference, and logs when it returns true.
  bool NoteCaseDifference(MonotonicTime now);
  // All of this, for people: "no EDNS", "no TCP", "loses letter case", "case-sensitive".
  std::vector<std::string> Lacks(MonotonicTime now) const;

  // False for a server of forward zones alone, which may well send all other names to us.
  void SetIsRecursor(bool is_recursor);
  bool is_recursor() const { return is_recursor_; }
  // Probes below `domain` have proved a loop of all names that it does not serve itself. True if
  // that is new and a fault.
  bool NoteLoop(const Name& domain);
  bool looping() const { return loop_domain_.has_value(); }
  bool HasAnyLoop() const { return looping() || !looping_zones_.empty(); }
  const std::optional<Name>& loop_domain() const { return loop_domain_; }
  // A probe below `domain` did not come back, which ends a loop that such probes had proved.
  void NoteNoLoop(const Name& domain);
  void ForgetLoops();
  // While it loops, how long it has to answer a name that it serves itself. That is brief once a
  // query has not visibly come back, because then every name that loops may wait that long.
  absl::Duration PatienceInLoop(absl::Duration timeout, MonotonicTime now) const;
  // The least of these waits.
  absl::Duration ShortPatience(absl::Duration timeout) const {
    const int handshake_factor = upstream_.tls ? 2 : 1;
    return std::min(std::max(kUsualMin / 2, RoundTrip() * 2) * handshake_factor, timeout);
  }
  void NoteHiddenLoop(MonotonicTime now) {
    if (now >= hides_loop_until_) hides_loop_until_ = now + kLoopProbeInterval;
  }
  // Whether it is time to look for a loop again; true once an interval.
  bool TakeLoopProbe(MonotonicTime now);
  // The same of what it is asked below one domain alone.
  bool NoteLoopingZone(const Name& zone, const Name& forward_zone, MonotonicTime now);
  bool TakeZoneProbe(MonotonicTime now);
  // The looping zone of the name, if it is time to probe that again.
  std::optional<Name> TakeLoopingZoneProbe(const Name& qname, MonotonicTime now);
  // Whether a loop was proved for a domain of the name within its forward zone, which is the root
  // for the recursors.
  bool LoopsFor(const Name& qname, const Name& forward_zone, MonotonicTime now) const;

  const UpstreamCounters& counters() const { return counters_; }

 private:
  void PublishLooping();
  void SetRoundTrip(int64_t round_trip_ns);

  const Upstream upstream_;
  bool down_ = false;
  uint32_t connection_ = 0;
  MonotonicTime last_reply_ = MonotonicTime::InfinitePast();
  MonotonicTime last_answer_ = MonotonicTime::InfinitePast();
  MonotonicTime silent_since_ = MonotonicTime::InfiniteFuture();
  IgnoredDomains ignored_;
  ErrorRun errors_;
  absl::Duration slowest_answer_;
  int answers_since_slowest_ = 0;
  int64_t round_trip_ns_ = 0;
  absl::Duration usual_ = kUsualUnknown;

  bool edns_ = false;
  int silences_ = 0;
  MonotonicTime lacks_edns_until_ = MonotonicTime::InfinitePast();
  MonotonicTime lacks_tcp_until_ = MonotonicTime::InfinitePast();
  int edns_refusals_ = 0;  // In a row.
  int tcp_failures_ = 0;   // In a row.
  bool loses_case_ = false;
  CaseSensitivity case_sensitivity_;

  bool is_recursor_ = true;
  std::optional<Name> loop_domain_;
  MonotonicTime hides_loop_until_ = MonotonicTime::InfinitePast();
  MonotonicTime loop_probed_ = MonotonicTime::InfinitePast();
  MonotonicTime zone_probe_at_ = MonotonicTime::InfinitePast();
  struct LoopingZone {
    Name zone;
    MonotonicTime until;
    MonotonicTime probe_at;
  };
  std::vector<LoopingZone> looping_zones_;
  UpstreamCounters counters_;
};

}  // namespace pharos::dns
