// Asking the upstreams: which one, how often, over what, whom to believe, and what to make of the
// replies. A step machine: each call takes what happened and the time, and adds to an output what
// is to be done. Sockets, timers and clocks are UvResolver's. One thread.
//
// A question is under way as long as anybody waits for it. The next upstream is asked when the one
// before takes longer than it usually does, and all replies are taken however late; but who stands
// further back in the list is believed only when those ahead have had their time, or are down. Who
// is down is known by a question that it has answered before, so that no name is held against it.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "base/counter.h"
#include "base/ip_address.h"
#include "base/octets.h"
#include "base/times.h"
#include "dns/forward/answer_cache.h"
#include "dns/forward/loop_detection.h"
#include "dns/forward/resolv_conf.h"
#include "dns/forward/resolver.h"
#include "dns/forward/upstream_list.h"
#include "dns/forward/upstream_message.h"
#include "net/tls/tls_client.h"

namespace pharos::dns {

// Clients rather have a stale answer now than a fresh one later (RFC 8767 section 5).
inline constexpr absl::Duration kStalePatience = absl::Milliseconds(1800);
// Datagrams of one question to one upstream (RFC 9520 section 3.1).
inline constexpr int kDatagramsMax = 3;
// How soon one that refused is asked again, then after twice as long each time, at most
inline constexpr absl::Duration kRetryAfterMin = absl::Milliseconds(100);
inline constexpr absl::Duration kRetryAfterMax = absl::Seconds(1);
// How long one that may be down is given to answer what it knows.
inline constexpr absl::Duration kProbePatience = absl::Milliseconds(400);
// How long others' answers are held back for one that is down, and is just being asked whether it
// still is.
inline constexpr absl::Duration kReturnPatience = absl::Milliseconds(100);
// How long a question stays under way when its client has gone: it asks again, and the answer is
// there then.
inline constexpr absl::Duration kLateAnswers = absl::Seconds(5);
// Handshakes take time, and a connection whose peer has gone is found out by a query that gets no
// reply for a second (DotConnection::kSilenceMax).
inline constexpr absl::Duration kTlsPatience = absl::Milliseconds(1100);
// So many replies that do not match look like somebody guessing: TCP is harder to guess.
inline constexpr int kMismatchesMax = 3;
// Questions under way at one time; one more drops the oldest, whose client has waited longest and
// is the likeliest to have gone.
inline constexpr size_t kInFlightMax = 16384;
// Clients that wait for one question; one more gets SERVFAIL.
inline constexpr size_t kWaitersMax = 1024;

// Answers that are to be renewed before they expire; one more is not.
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

struct ForwarderCounters {
  Counter queries;     // Messages to upstreams, those sent again too.
  Counter replies;     // Messages from upstreams that match their query.
  Counter timeouts;    // An upstream that gave no reply in its time.
  Counter failures;    // Refused connections and other errors of sockets.
  Counter mismatches;  // Messages that were no reply to our query: dropped.
  Counter wrong_case;  // Replies right but for letter case.
  Counter malformed;   // Replies that could not be read.
  Counter tcp;         // Queries that went over TCP.
  Counter tls;         // Queries that went over TLS.
  Counter loops;       // Questions of ours that came back to us.
  Counter coalesced;   // Questions that joined one under way.
  Counter dropped;     // Questions that got SERVFAIL at a bound.
  Counter unanswered;  // Questions that no upstream answered.
  Counter renewed;     // Answers asked for anew before they expired.
  Counter in_flight;   // As it stands now.
};

// What is to be done, in this order: close, send, deliver.
struct ForwarderOutput {
  // An exchange is one message and its reply: by UDP from some port of ours, on a TCP connection of
  // its own, or on the connection by TLS that all have in common. Its number is never used again
  // for another; the same number again means: send this, too, from the same port.
  struct Send {
    uint64_t exchange = 0;
    Transport transport = Transport::kUdp;
    Upstream upstream;
    absl::InlinedVector<uint8_t, 128> message;  // Without TCP's length.
  };
  using Waiters = absl::InlinedVector<Resolver::Done, 1>;
  struct Delivery {
    explicit Delivery(UpstreamAnswer&& given) : answer(std::move(given)) {}
    Waiters waiters;
    UpstreamAnswer answer;
  };
  // A step usually adds one of each at most, which then needs no allocation.
  absl::InlinedVector<uint64_t, 2> closes;
  absl::InlinedVector<Send, 1> sends;
  absl::InlinedVector<Delivery, 1> deliveries;
};

class Forwarder {
 public:
  // Fills octets with what nobody can guess (SecureRandom, but for tests).
  using FillRandom = std::function<void(MutableOctets)>;
  Forwarder(const ResolverOptions& options, FillRandom fill_random);

  // From the next question on. What is cached of names that others are asked about from now on is
  // forgotten; what is under way for them is answered and not kept.
  void Configure(const ResolverOptions& options);
  bool has_upstreams() const { return !upstreams_.empty(); }
  std::span<const UpstreamHandle> upstreams() const { return upstreams_.all(); }
  AnswerCache& cache() { return cache_; }
  const AnswerCache& cache() const { return cache_; }

  // Who waits gets an answer within the deadline; with `if_up`, SERVFAIL as soon as all upstreams
  // are down.
  void Ask(const UpstreamQuestion& question, MonotonicTime now, Resolver::Done done,
           ForwarderOutput& out, bool if_up = false);
  // The same for a caller that has just looked in the cache, on this thread.
  void AskUpstreams(const UpstreamQuestion& question, MonotonicTime now, Resolver::Done done,
                    ForwarderOutput& out, bool if_up);
  // The answer that is cached is asked for often: it is renewed before it expires.
  void WantRenewal(const UpstreamQuestion& question);
  // A message came for an exchange, from `source`. Overwritten (see ReadUpstreamReply).
  void OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
               MonotonicTime now, ForwarderOutput& out);
  // An exchange came to nothing: refused, reset, closed early, or no socket was to be had.
  void OnFailure(uint64_t exchange, MonotonicTime now, ForwarderOutput& out);
  // It is NextDeadline() or later.
  void OnTime(MonotonicTime now, ForwarderOutput& out);
  // When OnTime wants to be called; infinite future when nothing is under way.
  MonotonicTime NextDeadline() const;
  // Everything under way ends with SERVFAIL.
  void Abandon(ForwarderOutput& out);

  // False once the exchange has ended, which can be before its query was sent.
  bool IsOpen(uint64_t exchange) const { return by_exchange_.contains(exchange); }
  size_t in_flight() const { return flights_.size(); }
  const ForwarderCounters& counters() const { return counters_; }
  const CacheCounters& cache_counters() const { return cache_.counters(); }

 private:
  // What a flight is for.
  enum class Purpose : uint8_t {
    kAnswer,     // A client, or the cache.
    kProbe,      // To see whether an upstream is there.
    kLoopProbe,  // To see whether an upstream asks us.
  };
  struct Exchange {
    Exchange(uint64_t its_number, Transport by, const UpstreamQuestion& question,
             const QuerySecret& secret, bool edns, MonotonicTime now)
        : number(its_number),
          transport(by),
          query(MakeUpstreamQuery(question, secret, edns)),
          sent(now) {}

    uint64_t number;
    Transport transport;
    UpstreamQuery query;
    MonotonicTime sent;
    int datagrams = 0;
    bool silent_to_edns = false;  // It was sent again without.
    int mismatches = 0;
    bool random_case = false;
    bool respelled = false;  // After silence, it was sent again in the client's spelling.
  };
  // One upstream, as far as one flight is concerned.
  struct Try {
    explicit Try(UpstreamHandle asked) : upstream(std::move(asked)) {}

    UpstreamHandle upstream;
    enum State : uint8_t {
      kNotAsked,
      kAsked,
      kAway,      // It refused, and is asked again.
      kUseless,   // It answered that it cannot, or in no way that can be read.
      kAnswered,  // `answer` is there.
    } state = kNotAsked;
    bool without_edns = false;  // As it answered badly with EDNS.
    // Its UDP reply was unreadable. If TCP fails too, it is asked over UDP without EDNS.
    bool edns_suspected = false;
    bool lost_case = false;                                 // It did once.
    MonotonicTime since = MonotonicTime::InfiniteFuture();  // When it was first asked.
    MonotonicTime again_at =
        MonotonicTime::InfiniteFuture();  // When something is to be done about it.
    absl::Duration again_after;
    std::optional<Exchange> exchange;  // At most one is under way.
    std::optional<UpstreamAnswer> answer;
    // Its reply to random letter case, while that is checked in the client's spelling.
    std::unique_ptr<UpstreamAnswer> checked;
    bool client_spelling = false;  // The name is sent as the client spelled it.
  };
  struct Waiter {
    Resolver::Done done;
    MonotonicTime until;
    bool if_up = false;
  };
  struct Flight;
  using FlightAt = std::list<Flight>::iterator;
  using Deadlines = std::map<std::pair<MonotonicTime, uint64_t>, FlightAt>;
  // A question under way.
  struct Flight {
    uint64_t number = 0;
    UpstreamQuestion question;
    size_t question_hash = 0;  // Its key in by_question_.
    Purpose purpose = Purpose::kAnswer;
    absl::InlinedVector<Waiter, 1> waiters;  // Who came first waits for the shortest time.
    MonotonicTime asks_until;                // From then on nobody waits, and nobody is asked.
    MonotonicTime ends;
    MonotonicTime stale_at =
        MonotonicTime::InfiniteFuture();  // When waiters get a stale answer, if there is one.
    std::vector<Try> tries;               // In the order in which they are believed.
    bool outdated = false;                // Others are asked about the name by now.
    // What there is to say when nobody has an answer: one that was cut off, or why.
    std::unique_ptr<UpstreamAnswer> truncated, failure;
    MonotonicTime wake = MonotonicTime::InfiniteFuture();  // Where it is in deadlines_.
    Deadlines::iterator wake_at;  // Valid unless `wake` is the infinite future.
  };
  struct ExchangeAt {
    FlightAt flight;
    size_t position;  // In its tries.
  };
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

  void Renew(const UpstreamQuestion& question, MonotonicTime now, ForwarderOutput& out);
  void Start(const QuestionKey& key, Waiter waiter, MonotonicTime now, ForwarderOutput& out);
  // Joins the flight of the same question.
  void Join(FlightAt flight, const UpstreamQuestion& question, Waiter waiter, MonotonicTime now,
            ForwarderOutput& out);
  FlightAt AddFlight(const UpstreamQuestion& question, Purpose purpose, UpstreamPlan plan,
                     MonotonicTime ends);
  // Answers where there is nobody to ask.
  void AnswerAlone(const UpstreamQuestion& question, Waiter waiter, MonotonicTime now,
                   ForwarderOutput& out);

  // What follows from the state of a flight and the time: whom to believe, ask next or ask again,
  // and when to look again.
  void Advance(FlightAt flight, MonotonicTime now, ForwarderOutput& out);
  void AskNext(FlightAt flight, MonotonicTime now, ForwarderOutput& out);
  void AskAgain(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out);
  // The answer to be given now; null: none yet.
  Try* FindBelieved(Flight& flight, MonotonicTime now);
  // Until when an answer of those behind it, which may be that there is none, waits for this one.
  MonotonicTime HoldsBackUntil(const Flight& flight, const Try& each, bool denied) const;
  // Whether somebody said that there is no answer, and nobody is left who may have one.
  static bool IsHopeless(const Flight& flight, MonotonicTime now);
  // Whether anybody is there, so that it is the name's fault when there is no answer.
  static bool IsAnyUp(const Flight& flight);
  MonotonicTime NextWake(const Flight& flight, MonotonicTime now) const;
  void GiveUpWaiting(FlightAt flight, MonotonicTime now, ForwarderOutput& out);

  // It takes longer than usual: looks whether it is there, and whether it asks us.
  void Suspect(const Flight& flight, const Try& each, MonotonicTime now, ForwarderOutput& out);
  void StartProbe(const UpstreamHandle& upstream, MonotonicTime now, ForwarderOutput& out);
  void StartLoopProbe(const UpstreamHandle& upstream, const Name& domain, MonotonicTime now,
                      ForwarderOutput& out);
  void OnLoopProbe(FlightAt flight, const UpstreamAnswer& answer, MonotonicTime now,
                   ForwarderOutput& out);
  void AdvanceProbe(FlightAt flight, MonotonicTime now, ForwarderOutput& out);
  // An upstream has gone, or turned out to ask us: all that it is asked is looked at anew.
  void Reconsider(const UpstreamHandle& upstream, MonotonicTime now, ForwarderOutput& out);
  // It is back: what it was asked meanwhile it is asked again.
  void OnReturn(const UpstreamHandle& upstream, MonotonicTime now, ForwarderOutput& out);
  std::vector<FlightAt> FlightsOf(const UpstreamHandle& upstream);

  void StartExchange(FlightAt flight, Try& each, Transport transport, MonotonicTime now,
                     ForwarderOutput& out);
  void Send(Try& each, bool edns, ForwarderOutput& out);
  void EndExchange(Try& each, ForwarderOutput& out);

  void OnAnswer(FlightAt flight, Try& each, UpstreamAnswer&& answer, bool has_edns,
                MonotonicTime now, ForwarderOutput& out);
  // Takes the reply as this upstream's result.
  void Settle(Flight& flight, Try& each, UpstreamAnswer&& answer, MonotonicTime now,
              ForwarderOutput& out);
  void OnCaseDifference(UpstreamHealth& upstream, MonotonicTime now);
  // `part` has the records that could be read.
  void OnTruncated(FlightAt flight, Try& each, UpstreamAnswer&& part, MonotonicTime now,
                   ForwarderOutput& out);
  void OnMalformed(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out);
  void OnMismatch(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out);
  void OnNoTcp(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out);
  // True: it was down.
  bool NoteReply(const Try& each, MonotonicTime now);

  void Succeed(FlightAt flight, Try& each, MonotonicTime now, ForwarderOutput& out);
  void Fail(FlightAt flight, MonotonicTime now, ForwarderOutput& out);
  // Those who were asked and had their time count as late.
  void CountTimeouts(const Flight& flight, MonotonicTime now);
  // What those get who have waited in vain.
  UpstreamAnswer MakeFailure(const Flight& flight, MonotonicTime now);
  void Finish(FlightAt flight, UpstreamAnswer&& answer, ForwarderOutput& out);
  // Gives the answer to all who wait for the flight.
  static void Deliver(Flight& flight, UpstreamAnswer&& answer, ForwarderOutput& out);
  void GiveStale(FlightAt flight, MonotonicTime now, ForwarderOutput& out);
  void DropOldest(MonotonicTime now, ForwarderOutput& out);
  void SetWake(FlightAt flight, MonotonicTime wake);

  FillRandom fill_random_;
  absl::Duration upstream_timeout_, deadline_;
  bool randomize_case_;
  absl::Duration negative_ttl_max_;
  LoopProbe loop_probe_;
  UpstreamList upstreams_;
  AnswerCache cache_;
  std::list<Flight> flights_;  // Oldest first.
  absl::flat_hash_map<QuestionKey, FlightAt, HashQuestion> by_question_;
  absl::flat_hash_map<uint64_t, ExchangeAt> by_exchange_;
  // Wake and number of every flight that wants to be woken.
  Deadlines deadlines_;
  // Finished flights and nodes of deadlines_, at most kSparesMax of each. Reusing them saves a
  // fifth of the cost of a cache miss.
  std::list<Flight> spare_flights_;
  std::vector<Deadlines::node_type> spare_deadlines_;
  std::multimap<MonotonicTime, UpstreamQuestion> renewals_;  // By when they are due.
  uint64_t next_number_ = 1;                                 // Of flights and exchanges.
  int failed_in_row_ = 0;                                    // Questions, since one was answered.
  ForwarderCounters counters_;
};

}  // namespace pharos::dns
