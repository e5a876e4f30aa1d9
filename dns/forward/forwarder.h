// Answers questions about external names from the cache or the upstreams. Each call takes an event
// and the time, and adds what must be done to an output. Sockets, timers and clocks are in
// UvResolver. One thread.
//
// This class joins identical questions, and decides what is cached and when a stale answer is
// given. UpstreamRace selects the upstreams, Attempt talks to one of them, and LivenessProbes and
// LoopDetector watch their health.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "dns/forward/answer_cache.h"
#include "dns/forward/liveness_probes.h"
#include "dns/forward/loop_detector.h"
#include "dns/forward/resolv_conf.h"
#include "dns/forward/upstream_race.h"
#include "dns/forward/waiting_clients.h"
#include "net/tls/tls_client.h"

namespace pharos::dns {

// Clients prefer a stale answer now to a fresh one later (RFC 8767 section 5).
inline constexpr absl::Duration kStalePatience = absl::Milliseconds(1800);
// How long a question stays in flight after its client has given up, so that a late reply can
// answer the client's next try.
inline constexpr absl::Duration kLateAnswers = absl::Seconds(5);
// Questions in flight. One more drops the oldest, whose client is the most likely to have gone.
inline constexpr size_t kInFlightMax = 16384;
// Answers that are scheduled for a refresh. Any more expire as usual.
inline constexpr size_t kRenewalsMax = 16384;

struct ResolverOptions {
  std::vector<Upstream> upstreams;  // For names that are in no forward zone.
  std::vector<ForwardZone> forward_zones;
  // How long one of them is waited for when another has an answer.
  absl::Duration upstream_timeout = absl::Seconds(2);
  // An answer or SERVFAIL leaves within this: clients such as dig give up after 5 s.
  absl::Duration deadline = absl::Milliseconds(4500);
  RecursorStrategy strategy = RecursorStrategy::kSequential;
  // Whether queries have random letter case, which makes replies harder to forge. Otherwise names
  // are sent as the client spelled them.
  bool randomize_case = true;
  size_t cache_octets = size_t{16} << 20;
  // RFC 2308 section 5 recommends one to three hours.
  absl::Duration negative_ttl_max = absl::Hours(3);
  TlsSettings tls;         // Whom upstreams by TLS are trusted by.
  std::string loop_token;  // As LoopProbe takes it.
  IsOwnUpstream
      is_own;  // Of servers that files name; may be null. Called on the resolver's thread.
};

// A question in flight.
struct Flight {
  using Timers = std::map<std::pair<MonotonicTime, uint64_t>, Flight*>;

  UpstreamQuestion question;
  size_t question_hash = 0;
  uint64_t number = 0;
  UpstreamRace race;
  WaitingClients clients;  // None for a refresh, or once they have had a stale answer.
  MonotonicTime started;
  MonotonicTime asks_until;  // After that it only listens for late replies.
  MonotonicTime ends;
  bool joinable = true;   // False once it has failed, or a reload has changed its upstreams.
  bool cacheable = true;  // False once a reload has changed its upstreams.
  bool failed = false;

  std::list<Flight>::iterator place;
  MonotonicTime wake = MonotonicTime::InfiniteFuture();
  Timers::iterator timer;  // Valid unless `wake` is the infinite future.
};

class Forwarder {
 public:
  using FillRandom = ExchangeContext::FillRandom;
  Forwarder(const ResolverOptions& options, FillRandom fill_random);

  // Applies from the next question on. Names whose upstreams change are evicted from the cache, and
  // their questions in flight are answered but not cached.
  void Configure(const ResolverOptions& options);
  bool has_upstreams() const { return !upstreams_.empty(); }
  std::span<const UpstreamHandle> upstreams() const { return upstreams_.all(); }
  AnswerCache& cache() { return cache_; }
  const AnswerCache& cache() const { return cache_; }

  // `done` gets an answer within the deadline. With `if_up`, it gets SERVFAIL as soon as all
  // upstreams are down. An expired answer is given within kStalePatience, and at once during a
  // known outage.
  void Ask(const UpstreamQuestion& question, MonotonicTime now, Resolver::Done done,
           ForwarderOutput& out, bool if_up = false);
  // The same for a caller that has just looked in the cache, on this thread.
  void AskUpstreams(const UpstreamQuestion& question, MonotonicTime now, Resolver::Done done,
                    ForwarderOutput& out, bool if_up);
  // The cached answer is popular, and is to be refreshed before it expires.
  void WantRenewal(const UpstreamQuestion& question);
  // A message has arrived for an exchange. It is overwritten (see ReadUpstreamReply).
  void OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
               MonotonicTime now, ForwarderOutput& out);
  // An exchange was refused, reset or closed early, or no socket was available for it.
  void OnFailure(uint64_t exchange, MonotonicTime now, ForwarderOutput& out);
  // It is NextDeadline() or later.
  void OnTime(MonotonicTime now, ForwarderOutput& out);
  // When OnTime must be called; the infinite future if there is nothing to do.
  MonotonicTime NextDeadline() const;
  // Everything in flight ends with SERVFAIL.
  void Abandon(ForwarderOutput& out);

  // False once the exchange has ended, which can be before its query was sent.
  bool IsOpen(uint64_t exchange) const { return context_.open.contains(exchange); }
  size_t in_flight() const { return flights_.size(); }
  const ForwarderCounters& counters() const { return context_.counters; }
  const CacheCounters& cache_counters() const { return cache_.counters(); }

 private:
  // Borrows the question, and keeps its hash so that it is computed once.
  struct QuestionKey {
    explicit QuestionKey(const UpstreamQuestion& asked);
    QuestionKey(const UpstreamQuestion& asked, size_t its_hash)
        : question(&asked), hash(its_hash) {}
    bool operator==(const QuestionKey& other) const {
      return question == other.question || *question == *other.question;
    }
    const UpstreamQuestion* question;
    size_t hash;
  };
  struct HashQuestion {
    size_t operator()(const QuestionKey& key) const { return key.hash; }
  };

  void Renew(const UpstreamQuestion& question, Step& step);
  // A refresh has a client without `done`.
  void Start(const QuestionKey& key, WaitingClients::Client&& client, Step& step);
  void Join(Flight& flight, const UpstreamQuestion& question, WaitingClients::Client&& client,
            Step& step);

  // Does what follows from the state of a flight and the time. May end the flight.
  void Advance(Flight& flight, Step& step);
  void ProbeUpstreams(Flight& flight, Step& step);
  // From then on its clients get an expired answer, if there is one.
  static MonotonicTime StaleTime(const Flight& flight, MonotonicTime now);
  void GiveStale(Flight& flight, Step& step);
  void Succeed(Flight& flight, Attempt& winner, Step& step);
  void Fail(Flight& flight, Step& step);
  // The best that a client can get without an accepted answer. `race` is null if there was nobody
  // to ask.
  UpstreamAnswer MakeFallback(const UpstreamQuestion& question, const UpstreamRace* race,
                              MonotonicTime now);
  // An expired answer, or else SERVFAIL with this reason.
  UpstreamAnswer MakeOverflow(const UpstreamQuestion& question, std::string_view reason,
                              MonotonicTime now);

  // Applies the news, and advances `flight` (may be null) and all others that it affects.
  void OnNews(const UpstreamHandle& upstream, UpstreamNews news, Flight* flight, Step& step);
  void StopJoining(Flight& flight);
  void Finish(Flight& flight, UpstreamAnswer&& answer, Step& step);
  void SetWake(Flight& flight, MonotonicTime wake);

  ExchangeContext context_;
  absl::Duration negative_ttl_max_;
  UpstreamList upstreams_;
  AnswerCache cache_;
  LivenessProbes liveness_;
  LoopDetector loops_;
  std::list<Flight> flights_;                                            // Oldest first.
  absl::flat_hash_map<QuestionKey, Flight*, HashQuestion> by_question_;  // The joinable ones.
  Flight::Timers timers_;
  // Finished flights and nodes of timers_, at most kSparesMax of each. Reusing them saves a fifth
  // of the cost of a cache miss.
  std::list<Flight> spare_flights_;
  std::vector<Flight::Timers::node_type> spare_timers_;
  std::multimap<MonotonicTime, UpstreamQuestion> renewals_;  // By when they are due.
  int failed_in_row_ = 0;                                    // Questions, since one was answered.
};

}  // namespace pharos::dns
