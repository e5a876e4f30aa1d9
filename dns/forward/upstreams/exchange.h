// One query to one upstream server, and what the parts of the forwarder share while they handle an
// event. No sockets and no clock: the caller performs the output. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "base/counter.h"
#include "base/octets.h"
#include "base/sockets/ip_address.h"
#include "base/times.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/forward/upstreams/upstream_list.h"
#include "dns/forward/upstreams/upstream_message.h"

namespace pharos::dns {

struct ForwarderCounters {
  Counter queries;          // Messages to upstreams, including retransmissions.
  Counter replies;          // Messages from upstreams that match their query.
  Counter timeouts;         // Upstreams that did not reply in time.
  Counter failures;         // Refused connections and other socket errors.
  Counter mismatches;       // Messages that were dropped because they match no query.
  Counter wrong_case;       // Replies that match except for letter case.
  Counter malformed;        // Replies that could not be parsed.
  Counter tcp;              // Queries over TCP.
  Counter tls;              // Queries over TLS.
  Counter loops;            // Forwarding loops that were detected.
  Counter coalesced;        // Queries that joined one in flight.
  Counter dropped;          // Queries that were turned away at a limit.
  Counter unanswered;       // Queries that no upstream answered.
  Counter cached_failures;  // Queries that got SERVFAIL because an earlier one had failed.
  Counter renewed;          // Answers that were refreshed before they expired.
  Counter in_flight;        // A gauge.
};

// Several threads may call one forwarder in turns. A UDP exchange belongs to the caller that opened
// it, and every TCP or TLS exchange to this one.
using Caller = uint16_t;
inline constexpr Caller kStreamCaller = 0;
inline Caller CallerOf(uint64_t exchange) { return static_cast<Caller>(exchange); }

// What the caller must do, in this order: close, send, deliver.
struct ForwarderOutput {
  // An exchange uses a UDP port, a TCP connection of its own, or the upstream's shared TLS
  // connection. Its number is unique; a second Send with that number leaves from the same port.
  struct Send {
    uint64_t exchange = 0;
    Transport transport = Transport::kUdp;
    // For TLS. When it changes, a new connection is opened. The old one stays open for the replies
    // that are still due on it.
    uint32_t connection = 0;
    Upstream upstream;
    absl::InlinedVector<uint8_t, 128> message;  // Without TCP's length.
  };
  struct Waiter {
    Resolver::Done done;
    Caller caller = 0;  // That asked.
  };
  using Waiters = absl::InlinedVector<Waiter, 1>;
  struct Delivery {
    explicit Delivery(UpstreamAnswer&& given) : answer(std::move(given)) {}
    Waiters waiters;
    UpstreamAnswer answer;
  };
  Caller caller = kStreamCaller;  // The only input.
  std::vector<uint64_t> closes;
  std::vector<Send> sends;
  std::vector<Delivery> deliveries;
};

// The forwarder's record of a question in flight. Here it only says whose an exchange is.
struct Flight;

struct ExchangeContext {
  // Fills bytes with unpredictable values (SecureRandom, except in tests).
  using FillRandom = std::function<void(MutableOctets)>;

  FillRandom fill_random;
  // As in ResolverOptions.
  absl::Duration timeout, deadline;
  bool randomize_case = true;
  ForwarderCounters counters;
  absl::flat_hash_map<uint64_t, Flight*> open;  // Each open exchange; null for a probe's.
  uint64_t next_number = 1;
};

// One event: when it happened, and where its consequences go.
struct Step {
  MonotonicTime now;
  ForwarderOutput& out;
  ExchangeContext& context;
};

// What an event has shown about an upstream, which also matters to other questions.
struct UpstreamNews {
  bool went_down = false;
  bool recovered = false;       // An outage has ended (UpstreamHealth::HasOutage).
  bool refused = false;         // A socket error.
  bool case_sensitive = false;  // Denials that were not checked may be wrong.
  bool failed = false;          // It answered with an error.
  bool loops = false;           // A forwarding loop was proved.
};

struct ProbeResult {
  UpstreamHandle upstream;  // Null if there is no news.
  UpstreamNews news;
};

// Every exchange that is opened must be closed.
struct Exchange {
  struct Style {
    Transport transport = Transport::kUdp;  // Ignored for an upstream that uses TLS.
    bool edns = true;
    bool client_spelling = false;  // Instead of random letter case.
  };
  // UDP, adapted to what is known about the upstream.
  static Style UsualStyle(UpstreamHealth& to, const Step& step) {
    return {.edns = !to.LacksEdns(step.now),
            .client_spelling =
                !step.context.randomize_case || to.case_sensitivity().IsSensitive(step.now)};
  }

  Exchange() = default;
  // Opens the exchange and sends its query. The upstream must outlive it.
  Exchange(Flight* flight, UpstreamHealth& to, const UpstreamQuestion& question, Style style,
           Step& step);

  // Sends `query` again. A forger gains nothing, since the ID, port and letter case stay the same.
  void Send(Step& step);
  void Close(Step& step) const;
  // As ReadUpstreamReply, and checks the source. Counts the message as a reply or a mismatch.
  ReplyKind Read(const SocketAddress& source, MutableOctets message, UpstreamAnswer& answer,
                 ReplyTraits& traits, Step& step) const;
  // Records in the upstream's health that a reply has arrived. True if that ends an outage.
  bool NoteReply(MonotonicTime now) const;
  // TCP to an upstream that is normally asked over UDP.
  bool IsTcpFallback() const { return transport == Transport::kTcp && !upstream->upstream().tls; }

  UpstreamHealth* upstream = nullptr;
  Transport transport = Transport::kUdp;
  uint64_t number = 0;
  uint32_t connection = 0;  // As in ForwarderOutput::Send.
  UpstreamQuery query;
  MonotonicTime sent;  // The first time.
  int sends = 0;
  bool random_case = false;
};

}  // namespace pharos::dns
