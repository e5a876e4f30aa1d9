// Answers questions about external names from the cache or the upstreams. Each call takes an event
// and the time, and adds what must be done to an output. Sockets, timers and clocks are in
// UvResolver. One thread at a time.
//
// It answers as a forwarder without state would, which asks the upstreams in order and takes the
// first usable reply (docs/decisions/0056-asking-in-order.md).
//
// This class joins identical questions, and decides what is cached and when a stale answer is
// given. UpstreamRace selects the upstreams, Attempt talks to one of them, and LivenessProbes and
// LoopDetector watch their health.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "dns/forward/cache/answer_cache.h"
#include "dns/forward/liveness_probes.h"
#include "dns/forward/loop_detector.h"
#include "dns/forward/upstream_race.h"
#include "dns/forward/upstreams/resolv_conf.h"
#include "dns/forward/zone_failures.h"
#include "net/tls/tls_client.h"

namespace pharos::dns {

// A question that has failed is asked again at most this often (RFC 9520 section 3.2). Its clients
// then wait only briefly, until the failure is kFailureLifetime old.
inline constexpr absl::Duration kRepeatAfter = absl::Seconds(2);
inline constexpr absl::Duration kRepeatPatience = absl::Milliseconds(100);
// The longest wait for stale records. Many clients give up after 2 seconds (RFC 8767 section 5).
inline constexpr absl::Duration kStalePatience = absl::Milliseconds(1800);
// If working upstreams ignore a question with a stale answer, it is asked again in the background
// until kRecheckFor after its last client. Its clients then wait only kRepeatPatience, and yet the
// end of the failure is noticed. The limit bounds that traffic.
inline constexpr absl::Duration kRecheckInterval = absl::Seconds(3);
inline constexpr absl::Duration kRecheckFor = absl::Seconds(30);
inline constexpr size_t kRechecksMax = 128;
// How long a question stays in flight after its client has given up, so that a late reply can
// answer the client's next try.
inline constexpr absl::Duration kLateAnswers = absl::Seconds(5);
// Questions in flight, and their clients. The oldest question makes room, since it is the least
// likely to be answered.
inline constexpr size_t kInFlightMax = 16384;
inline constexpr size_t kWaitersMax = 32768;
// Answers that are scheduled for a refresh. Any more expire as usual.
inline constexpr size_t kRenewalsMax = 16384;

struct ResolverOptions {
  std::vector<Upstream> upstreams;  // For names that are in no forward zone.
  std::vector<ForwardZone> forward_zones;
  // How long one of them is waited for when there is another answer, or a stale one.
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

// A question in flight. It stays for a while after it has failed, and so caches the failure.
struct Flight {
  using Timers = std::map<std::pair<MonotonicTime, uint64_t>, Flight*>;

  bool has_clients() const { return !clients.empty() || !optional_clients.empty(); }

  bool IsRechecked(MonotonicTime now) const {
    return rechecked_until && joinable && now < *rechecked_until;
  }
  bool HasFailedRecently(MonotonicTime now) const { return now < failed_until || IsRechecked(now); }

  UpstreamQuestion question;
  size_t question_hash = 0;
  uint64_t number = 0;
  UpstreamRace race;
  // None for a refresh. For the second kind, see Resolver::ResolveOptional.
  ForwarderOutput::Waiters clients, optional_clients;
  MonotonicTime started;
  MonotonicTime asked;         // When the race last began.
  MonotonicTime deadline;      // Of the clients that wait now.
  MonotonicTime failed_until;  // Until then, the last failure counts.
  std::optional<MonotonicTime> rechecked_until;
  bool failed = false;    // In the current race, each upstream has failed or timed out.
  bool hopeless = false;  // Even a client without a stale answer need not wait.
  bool answered = false;  // It only listens for a better answer than its clients got.
  bool joinable = true;
  bool cacheable = true;  // False once a reload has changed its upstreams.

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
  std::vector<ZoneStatus> ListZones(MonotonicTime now) const {
    return zone_failures_.Describe(forward_zones_, upstreams_, now);
  }
  AnswerCache& cache() { return cache_; }
  const AnswerCache& cache() const { return cache_; }

  // `done` gets an answer within the deadline. Once each upstream has failed or timed out, it
  // gets a stale one if there is one, and otherwise with `optional` SERVFAIL. See also
  // kStalePatience.
  void Ask(const UpstreamQuestion& question, MonotonicTime now, Resolver::Done done,
           ForwarderOutput& out, bool optional = false);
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
  // The next client of each question that has failed asks the upstreams again.
  void ForgetFailures();
  // Everything in flight ends with SERVFAIL.
  void Abandon(ForwarderOutput& out);

  // False once the exchange has ended, which can be before its query was sent.
  bool IsOpen(uint64_t exchange) const { return context_.open.contains(exchange); }
  size_t in_flight() const { return awaited_.size() + background_.size(); }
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

  // Drops what other upstreams than the present ones have answered.
  void DropOutdated(const UpstreamList& before, bool zones_changed);
  void Renew(const UpstreamQuestion& question, Step& step);
  UpstreamPlan Plan(const UpstreamQuestion& question, Step& step);
  // Advance must follow.
  Flight& Start(const QuestionKey& key, Step& step);
  void RepeatIfDue(Flight& flight, Step& step);
  void Repeat(Flight& flight, Step& step);
  void AddClient(Flight& flight, ForwarderOutput::Waiter&& client, bool optional);
  // Makes room for one more client and question.
  void MakeRoom(Step& step);

  // Does what follows from the state of a flight and the time. May end the flight.
  void Advance(Flight& flight, Step& step);
  // When HandleFailure may next answer the clients, apart from changes in the race.
  MonotonicTime NextFallbackTime(const Flight& flight, const Step& step) const;
  // When a stale answer no longer waits for upstreams that have not failed yet.
  MonotonicTime StaleTime(const Flight& flight, MonotonicTime now) const;
  // For a flight without clients.
  static MonotonicTime EndTime(const Flight& flight, const Step& step);
  void ProbeUpstreams(Flight& flight, Step& step);
  void Accept(Flight& flight, Attempt& winner, Step& step);
  // Answers the clients for which it is no longer worth waiting.
  void HandleFailure(Flight& flight, Step& step);
  // Answers the clients if there is a stale answer, and no other one is about to be accepted.
  void AnswerStale(Flight& flight, Step& step);
  // For a flight whose clients get a stale answer.
  void KeepRechecking(Flight& flight, MonotonicTime now);
  // Turns an NXDOMAIN that is not the preferred upstream's into NODATA if that one has given
  // addresses. musl would discard those addresses.
  void KeepNameIfKnown(const UpstreamQuestion& question, UpstreamAnswer& answer,
                       MonotonicTime now) const;
  // The best that a client can get without an accepted answer.
  UpstreamAnswer MakeFallback(const Flight& flight, MonotonicTime now);
  void AnswerClients(Flight& flight, UpstreamAnswer&& answer, Step& step,
                     bool only_optional = false);

  // Applies the news, and advances `flight` (may be null) and all others that it affects.
  void OnNews(const UpstreamHandle& upstream, UpstreamNews news, Flight* flight, Step& step);
  void StopJoining(Flight& flight);
  // It has no clients.
  void Finish(Flight& flight, Step& step);
  std::vector<Flight*> ListFlights();
  void SetWake(Flight& flight, MonotonicTime wake);

  ExchangeContext context_;
  absl::Duration negative_ttl_max_;
  std::vector<Upstream> recursors_;  // As configured, like the next.
  std::vector<ForwardZone> forward_zones_;
  UpstreamList upstreams_;
  AnswerCache cache_;
  LivenessProbes liveness_;
  LoopDetector loops_;
  std::list<Flight> awaited_, background_;  // With clients and without; oldest first.
  size_t client_count_ = 0;
  size_t recheck_count_ = 0;
  ZoneFailures zone_failures_;
  absl::flat_hash_map<QuestionKey, Flight*, HashQuestion> by_question_;  // The joinable ones.
  Flight::Timers timers_;
  // Finished flights and nodes of timers_, at most kSparesMax of each. Reusing them saves a fifth
  // of the cost of a cache miss.
  std::list<Flight> spare_flights_;
  std::vector<Flight::Timers::node_type> spare_timers_;
  std::multimap<MonotonicTime, UpstreamQuestion> renewals_;  // By when they are due.
};

}  // namespace pharos::dns
