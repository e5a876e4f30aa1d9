// Gets the answer to one question from one upstream. It retransmits, and works around a server that
// truncates, lacks EDNS or mishandles letter case. A retransmission leaves the earlier exchanges
// open, so a slow reply is as good as a quick one. One thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "dns/forward/upstreams/exchange.h"

namespace pharos::dns {

// Transmissions of one query to an upstream that does not reply (RFC 9520 section 3.1).
inline constexpr int kTransmissionsMax = 3;
// The delay before a refused query is sent again. It doubles up to the maximum.
inline constexpr absl::Duration kRetryAfterMin = absl::Milliseconds(100);
inline constexpr absl::Duration kRetryAfterMax = absl::Seconds(1);
// The least delay before a query is repeated over TLS. By then LivenessProbes has replaced a dead
// connection.
inline constexpr absl::Duration kTlsRetransmitAfter = absl::Milliseconds(1100);
// This many mismatched replies suggest a forger, so the query moves to TCP.
inline constexpr int kMismatchesMax = 3;

class Attempt {
 public:
  enum class State : uint8_t {
    kNotAsked,
    kAsked,
    kRefused,  // A socket error. It is asked again.
    kFailed,   // It answered with an error, or unreadably.
    kAnswered,
  };

  // The question is borrowed.
  Attempt(Flight* flight, const UpstreamQuestion& question, UpstreamHandle upstream)
      : flight_(flight), question_(&question), upstream_(std::move(upstream)) {}

  // In state kNotAsked.
  void Start(Step& step);
  // Before Start: takes over the open exchanges of an earlier attempt at the same upstream.
  void Adopt(Attempt& earlier);
  // When `timer()` is due.
  void OnTimer(Step& step);
  // For an exchange that it `Has`. The message is overwritten.
  UpstreamNews OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                       Step& step);
  UpstreamNews OnSocketError(uint64_t exchange, Step& step);
  // The upstream is back from an outage. A query that it may have missed is sent again.
  void OnRecovery(Step& step);
  // The upstream sends names like this one back to us. It gets only the time to answer one that it
  // serves itself.
  void OnLoop(Step& step);
  // Its question has arrived again. With the letter case of its query, that has come back.
  void OnSameQuestion(const Name& qname, Step& step);
  // Records it in the metrics and the upstream's health, once, if it has timed out.
  void CountTimeout(Step& step);
  // Its answer is not to be used.
  void Discard() { state_ = State::kFailed; }
  // Closes all exchanges. An attempt without an answer has then failed.
  void Stop(Step& step);

  const UpstreamQuestion& question() const { return *question_; }
  const UpstreamHandle& upstream() const { return upstream_; }
  State state() const { return state_; }
  bool loops() const { return loops_; }
  // The upstream does not serve this name.
  bool Disowns() const {
    return loops_ || has_returned_ || (error_ != nullptr && error_->rcode == Rcode::kRefused);
  }
  bool Has(uint64_t exchange) const;
  // Whether `qname` has the random letter case of one of its queries.
  bool HasSpelling(const Name& qname) const;
  MonotonicTime started() const { return started_; }
  MonotonicTime timer() const { return timer_; }
  // From then on it has taken longer than the upstream usually does.
  MonotonicTime late_at() const { return late_at_; }
  bool IsDue(MonotonicTime now) const {
    return state_ == State::kAsked && now < late_at_ && !upstream_->down();
  }
  // Late, and its query to the upstream's usual port has no reply.
  bool IsStalled(MonotonicTime now) const;
  // When a forwarder that asks in order would give up on this upstream. A reply is still used.
  MonotonicTime FailsAt(const Step& step) const;
  // The same for a client without any answer, which waits longer to bridge a restart or a slow
  // answer. The infinite future until the upstream or the name's domain has failed.
  MonotonicTime GivesUpAt(const Step& step) const;
  // From then on no reply is expected, although one is still used.
  MonotonicTime hopeless_at() const {
    return state_ == State::kFailed ? MonotonicTime::InfinitePast() : hopeless_at_;
  }
  // When its newest open exchange began; the infinite past if there is none.
  MonotonicTime last_sent() const {
    return exchange_ ? exchange_->sent : MonotonicTime::InfinitePast();
  }

  // In state kAnswered.
  UpstreamAnswer& answer() { return *answer_; }
  const UpstreamAnswer& answer() const { return *answer_; }
  // Whether the name was sent as the client spelled it.
  bool client_spelling() const { return client_spelling_; }
  // What there is without an answer; each may be null. A denial that is still being checked for
  // letter case, the readable part of a truncated reply, and the upstream's error.
  const UpstreamAnswer* unchecked_denial() const;
  const UpstreamAnswer* truncated() const { return truncated_.get(); }
  const UpstreamAnswer* error() const { return error_.get(); }

 private:
  // Open exchanges besides the newest. The oldest makes room.
  static constexpr size_t kEarlierMax = 5;

  // Begins with a new exchange, in place of all others or beside them.
  void Restart(Transport transport, Step& step);
  void Open(Exchange::Style style, Step& step);
  Exchange::Style StyleFor(Transport transport, const Step& step);
  void Retransmit(Step& step);
  // Makes this exchange `exchange_`.
  void Select(uint64_t exchange);
  void CloseAll(Step& step);

  void OnMismatch(Step& step);
  void OnTruncated(UpstreamAnswer&& part, Step& step, UpstreamNews& news);
  void OnMalformed(Step& step, UpstreamNews& news);
  void OnTcpFailure(Step& step);
  void OnAnswer(UpstreamAnswer&& answer, bool has_edns, Step& step, UpstreamNews& news);
  // Asks again in the client's spelling, since the upstream may deny a name in random case.
  void CheckSpelling(UpstreamAnswer&& denial, Step& step);
  // Records this upstream's result in its metrics and its run of errors.
  void CountResult(Rcode rcode, MonotonicTime now);
  // Takes the reply as this upstream's result.
  void Settle(UpstreamAnswer&& answer, Step& step);

  Flight* flight_;
  const UpstreamQuestion* question_;
  UpstreamHandle upstream_;
  State state_ = State::kNotAsked;
  MonotonicTime started_ = MonotonicTime::InfiniteFuture();
  // The start, or the last reply that led to a new query. The infinite past after a refusal.
  MonotonicTime waiting_since_ = MonotonicTime::InfiniteFuture();
  MonotonicTime late_at_ = MonotonicTime::InfiniteFuture();
  MonotonicTime hopeless_at_ = MonotonicTime::InfiniteFuture();
  MonotonicTime timer_ = MonotonicTime::InfiniteFuture();
  absl::Duration retry_after_;
  int transmissions_ = 0;
  int mismatches_ = 0;
  std::optional<Exchange> exchange_;  // There is one in state kAsked.
  std::vector<Exchange> earlier_;

  bool timed_out_ = false;
  bool loops_ = false;
  bool has_returned_ = false;
  bool without_edns_ = false;    // It answered badly with EDNS.
  bool silent_to_edns_ = false;  // The query was retransmitted without EDNS.
  // Its UDP reply was unreadable. If TCP fails too, it is asked over UDP without EDNS.
  bool edns_suspected_ = false;
  bool lost_case_ = false;  // One reply had the wrong letter case.
  bool client_spelling_ = false;
  uint64_t respelled_ = 0;  // The exchange that uses the client's spelling because of silence.

  std::optional<UpstreamAnswer> answer_;
  std::unique_ptr<UpstreamAnswer> checked_, truncated_, error_;
};

}  // namespace pharos::dns
