// For tests: a Forwarder among simulated upstreams.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/random.h"
#include "dns/forward/forwarder.h"
#include "dns/testing/upstream_test_message.h"

namespace pharos::dns {

inline const MonotonicTime kStartTime = MonotonicTime() + absl::Seconds(1'700'000'000);

// The part of a delay that is the network's. The rest is the upstream's work.
inline constexpr absl::Duration kNetworkRoundTrip = absl::Milliseconds(50);

// What a simulated upstream does with a message.
enum class Does {
  kAnswer,
  kNothing,
  kRefuseConnection,
  kNxDomain,
  kServFail,
  kRefused,
  kTruncate,
  kLowerCase,        // Answers, but does not keep letter case.
  kOtherId,          // A forger's guess, then nothing.
  kForgeThenAnswer,  // One wrong guess arrives before the answer.
  kOtherSource,
  kGarbage,       // Ours, but its records cannot be read.
  kFormErrOnOpt,  // Knows no EDNS, and says so,
  kServFailOnOpt,
  kRefusedOnOpt,
  kSilentOnOpt,
  kEmptyOnOpt,  // or in one of the ways that some have.
  kEchoOpt,
  kLoseFirst,    // The first datagram of each query is lost.
  kForwardToUs,  // Asks the forwarder itself, in letter case of its own.
};

struct Simulated {
  Does udp = Does::kAnswer;
  Does tcp = Does::kNothing;
  absl::Duration delay = absl::Milliseconds(10);
  std::string silent_about = {};         // Names with this in them.
  std::string loops_below = {};          // It asks the forwarder about names below this.
  std::optional<Does> to_capitals = {};  // What it does instead for a name with a capital letter.
  bool tls = false;                      // `tcp` then says what it does.
  absl::Duration jitter = {};            // Up to this is added to the delay.
  uint32_t loss_percent = 0;             // Of queries over UDP and TLS.
  uint32_t stray_percent = 0;            // Of UDP ports, whose queries a NAT redirects to us.
  // Replaces kAnswer for a name, which is in lower case. Sets the TTL of its answer.
  std::function<Does(const std::string& qname, Transport transport, uint32_t& ttl_s)> zone = {};
  uint8_t version = 100;  // The third byte of its addresses. The fourth is its own number.
  // Replaces all of the above. It may respond later or never; null refuses the connection.
  using Respond = std::function<void(const UpstreamAnswer*)>;
  std::function<void(const UpstreamQuestion&, const Respond&)> serve = {};
};

// A complete reply that reaches the forwarder's sockets.
struct Arrival {
  size_t upstream = 0;
  std::string qname;   // In lower case.
  MonotonicTime sent;  // When its exchange began.
  bool heard = false;  // Its exchange is still open.
  bool denies = false;
};

// A forwarder among upstreams, on a clock of its own. Everything that is to happen happens in
// order of time, without waiting.
class Simulation {
 public:
  explicit Simulation(std::vector<Simulated> upstreams, ResolverOptions options = {},
                      uint64_t seed = 7)
      : upstreams_(std::move(upstreams)), options_(std::move(options)), random_(seed) {
    for (size_t i = 0; i < upstreams_.size(); ++i) {
      options_.upstreams.push_back({.address = AddressOf(i), .tls = upstreams_[i].tls});
    }
    forwarder_.emplace(options_, [this](MutableOctets target) {
      for (uint8_t& octet : target) octet = static_cast<uint8_t>(random_.Below(256));
    });
  }

  static SocketAddress AddressOf(size_t index) {
    return {IpAddress::V4({192, 0, 2, static_cast<uint8_t>(index + 1)}), 53};
  }

  struct Result {
    std::optional<UpstreamAnswer> answer;
    MonotonicTime when;
    int calls = 0;
  };

  void Ask(const UpstreamQuestion& question, Resolver::Done done, bool optional = false) {
    ForwarderOutput out;
    forwarder_->Ask(question, now_, std::move(done), out, optional);
    Perform(out);
  }

  void Ask(const UpstreamQuestion& question, Result& result, bool optional = false) {
    Ask(
        question,
        [this, &result](const UpstreamAnswer& answer) {
          result.answer = answer;
          result.when = now_;
          ++result.calls;
        },
        optional);
  }

  // Until nothing is under way, or the time has come, or `done` is no longer 0.
  void Run(MonotonicTime until = MonotonicTime::InfiniteFuture(), const int* done = nullptr) {
    while (done == nullptr || *done == 0) {
      // Probes of an upstream that is down do not end.
      if (until == MonotonicTime::InfiniteFuture() && forwarder_->in_flight() == 0 &&
          std::ranges::any_of(forwarder_->upstreams(), &UpstreamHealth::down)) {
        break;
      }
      const MonotonicTime deadline = forwarder_->NextDeadline();
      const MonotonicTime event =
          events_.empty() ? MonotonicTime::InfiniteFuture() : events_.begin()->first;
      const MonotonicTime next = std::min(deadline, event);
      if (next == MonotonicTime::InfiniteFuture() || next > until) break;
      now_ = std::max(now_, next);
      ForwarderOutput out;
      if (event <= deadline) {
        const std::function<void(ForwarderOutput&)> happen = events_.begin()->second;
        events_.erase(events_.begin());
        happen(out);
      } else {
        forwarder_->OnTime(now_, out);
      }
      Perform(out);
    }
    if (until != MonotonicTime::InfiniteFuture()) now_ = std::max(now_, until);
  }

  // Runs, and then removes the upstreams. Nothing may stay open after that.
  void Finish() {
    Run();
    forwarder_->Configure({});
    Run();
  }

  // Asks, and runs until the answer is there.
  Result AskAndRun(const UpstreamQuestion& question) {
    Result result;
    Ask(question, result);
    Run(MonotonicTime::InfiniteFuture(), &result.calls);
    EXPECT_EQ(result.calls, 1);
    return result;
  }

  void Perform(ForwarderOutput& out) {
    for (const ForwarderOutput::Send& send : out.sends) {
      sent_ +=
          absl::StrFormat("%s%d%c", sent_.empty() ? "" : " ", IndexOf(send.upstream.address) + 1,
                          send.upstream.tls                   ? 's'
                          : send.transport == Transport::kUdp ? 'u'
                                                              : 't');
      ReadName(send.message, kHeaderOctets, last_sent_qname_);
      last_exchange_ = send.exchange;
      const bool again = !open_.emplace(send.exchange, now_).second;
      if (forwarder_->IsOpen(send.exchange)) Happen(send, again);
    }
    for (const uint64_t exchange : out.closes) {
      EXPECT_EQ(open_.erase(exchange), 1u) << "closed what is not open";
    }
    for (const ForwarderOutput::Delivery& delivery : out.deliveries) {
      for (const ForwarderOutput::Waiter& waiter : delivery.waiters) waiter.done(delivery.answer);
    }
  }

  // What was sent since it was last asked: upstream and transport (s: TLS), "1u 1t 2u".
  std::string TakeSent() { return std::exchange(sent_, ""); }
  Forwarder& forwarder() { return *forwarder_; }
  Simulated& upstream(size_t index) { return upstreams_[index]; }
  ResolverOptions& options() { return options_; }
  MonotonicTime now() const { return now_; }
  const Name& last_sent_qname() const { return last_sent_qname_; }
  uint64_t last_exchange() const { return last_exchange_; }
  size_t open() const { return open_.size(); }
  void Wait(absl::Duration by) { Run(now_ + by); }
  void After(absl::Duration delay, std::function<void()> happen) {
    events_.emplace(now_ + delay, [happen = std::move(happen)](ForwarderOutput&) { happen(); });
  }
  // The upstream's TLS connection stops carrying data without being closed, as when a NAT forgets
  // it.
  void StallConnection(size_t index) { connections_[index].stalled = true; }
  // When such a connection last swallowed a query.
  MonotonicTime last_stall(size_t index) const {
    return stalls_.contains(index) ? stalls_.at(index) : MonotonicTime::InfinitePast();
  }

  std::function<void(const Arrival&)> on_arrival;

 private:
  struct Connection {
    uint32_t number = 0;
    MonotonicTime established = MonotonicTime::InfiniteFuture();
    bool stalled = false;
  };

  // How long a query waits for the handshakes. A TLS connection is used until it is replaced.
  absl::Duration Connect(const ForwarderOutput::Send& send, absl::Duration round_trip) {
    if (!send.upstream.tls) return absl::ZeroDuration();
    Connection& connection = connections_[IndexOf(send.upstream.address)];
    if (connection.number != send.connection) connection = {.number = send.connection};
    if (connection.stalled) {
      stalls_[IndexOf(send.upstream.address)] = now_;
      return absl::InfiniteDuration();
    }
    if (connection.established == MonotonicTime::InfiniteFuture()) {
      connection.established = now_ + round_trip * 2;
    }
    return std::max(connection.established - now_, absl::ZeroDuration());
  }

  static size_t IndexOf(const SocketAddress& address) { return address.ip.octets()[3] - size_t{1}; }

  void Happen(const ForwarderOutput::Send& send, bool again) {
    const Simulated& upstream = upstreams_[IndexOf(send.upstream.address)];
    if (upstream.serve) return Serve(upstream, send);
    Name qname;
    ReadName(send.message, kHeaderOctets, qname);
    Does does = send.transport == Transport::kUdp ? upstream.udp : upstream.tcp;
    if (upstream.to_capitals && qname.ToText() != qname.Lower().ToText())
      does = *upstream.to_capitals;
    const absl::Duration handshake = Connect(send, std::min(upstream.delay, kNetworkRoundTrip));
    if (handshake == absl::InfiniteDuration()) return;
    const bool is_udp = send.transport == Transport::kUdp;
    if (is_udp && Random(send.exchange).Below(100) < upstream.stray_percent) {
      return ForwardBack(send, now_ + absl::Milliseconds(1));
    }
    if ((is_udp || upstream.tls) && random_.Below(100) < upstream.loss_percent) return;
    uint32_t ttl_s = 60;
    if (does == Does::kAnswer && upstream.zone) {
      does = upstream.zone(qname.Lower().ToText(), send.transport, ttl_s);
    }
    if (does == Does::kNothing || (does == Does::kLoseFirst && !again)) return;
    if (does == Does::kSilentOnOpt && LoadU16(&send.message[10]) == 1) return;
    const std::string& silent_about = upstream.silent_about;
    const bool silent = qname.Lower().ToText().find(silent_about) != std::string::npos;
    if (!silent_about.empty() && silent) return;
    if (!upstream.loops_below.empty() && qname.Lower().ToText().ends_with(upstream.loops_below)) {
      return ForwardBack(send, now_ + upstream.delay);
    }
    const uint64_t exchange = send.exchange;
    const MonotonicTime when =
        now_ + handshake + upstream.delay + upstream.jitter * random_.Below(1001) / 1000;
    if (does == Does::kRefuseConnection) return Refuse(exchange, when);
    SocketAddress source = send.upstream.address;
    if (does == Does::kForwardToUs) return ForwardBack(send, when);
    if (does == Does::kOtherSource) source.port = 54;
    if (does == Does::kForgeThenAnswer) Reply(exchange, source, Answer(send, Does::kOtherId), when);
    if (on_arrival && does != Does::kTruncate) {
      const Arrival arrival{IndexOf(source), qname.Lower().ToText(), open_.at(exchange), false,
                            does == Does::kNxDomain};
      events_.emplace(when, [this, exchange, arrival = arrival](ForwarderOutput&) mutable {
        arrival.heard = forwarder_->IsOpen(exchange);
        on_arrival(arrival);
      });
    }
    Reply(exchange, source, Answer(send, does, ttl_s), when);
  }

  void Serve(const Simulated& upstream, const ForwarderOutput::Send& send) {
    upstream.serve(QuestionIn(send.message), [this, send](const UpstreamAnswer* answer) {
      if (answer == nullptr) return Refuse(send.exchange, now_);
      Reply(send.exchange, send.upstream.address, EncodeReply(send.message, *answer), now_);
    });
  }

  void Refuse(uint64_t exchange, MonotonicTime when) {
    events_.emplace(when, [this, exchange](ForwarderOutput& out) {
      forwarder_->OnFailure(exchange, now_, out);
    });
  }

  // What an upstream does whose recursor is the forwarder.
  void ForwardBack(const ForwarderOutput::Send& send, MonotonicTime when) {
    UpstreamQuestion question;
    const size_t past = *ReadName(send.message, kHeaderOctets, question.qname);
    question.qname = question.qname.Lower();
    question.qtype = static_cast<RrType>(LoadU16(&send.message[past]));
    events_.emplace(when, [this, send, question](ForwarderOutput& out) {
      const auto pass_on = [this, send](const UpstreamAnswer& answer) {
        const bool txt = !answer.answer.empty() && answer.answer[0].type == RrType::kTxt;
        Name qname;
        ReadName(send.message, kHeaderOctets, qname);
        TestReply reply{.flags = static_cast<uint16_t>(kFlagQr | static_cast<int>(answer.rcode))};
        if (!txt && !answer.answer.empty()) {
          reply.answer = {absl::StrFormat("%s %d IN A 198.51.100.%d", qname.ToText(),
                                          answer.answer[0].ttl_s, answer.answer[0].rdata.back())};
        }
        if (answer.rcode == Rcode::kNxDomain && !answer.authority.empty()) {
          reply.authority = {SoaWith(answer.authority[0].ttl_s)};
        }
        if (on_arrival && forwarder_->IsOpen(send.exchange)) {
          on_arrival({IndexOf(send.upstream.address), qname.Lower().ToText(), now_, true});
        }
        if (txt) {
          reply.answer = {qname.ToText() + " 0 IN TXT " +
                          std::string(AsText(Octets(answer.answer[0].rdata).subspan(1)))};
        }
        Reply(send.exchange, send.upstream.address, MakeReply(send.message, reply), now_);
      };
      forwarder_->Ask(question, now_, pass_on, out);
    });
  }

  void Reply(uint64_t exchange, const SocketAddress& source, std::vector<uint8_t> message,
             MonotonicTime when) {
    events_.emplace(when, [this, exchange, source, message](ForwarderOutput& out) mutable {
      forwarder_->OnReply(exchange, source, message, now_, out);
    });
  }

  static std::string SoaWith(uint32_t ttl_s) {
    return absl::StrFormat("example. %d IN SOA ns.example. root.example. 1 2 3 4 %d", ttl_s, ttl_s);
  }

  std::vector<uint8_t> Answer(const ForwarderOutput::Send& send, Does does,
                              uint32_t ttl_s = 60) const {
    const bool has_opt = LoadU16(&send.message[10]) == 1;
    const uint16_t flags = kFlagQr | kFlagRd | kFlagRa;
    Name qname;
    ReadName(send.message, kHeaderOctets, qname);
    const std::vector<std::string> answer = {
        qname.ToText() + absl::StrFormat(" %d IN A 198.51.%d.%d", ttl_s,
                                         upstreams_[IndexOf(send.upstream.address)].version,
                                         IndexOf(send.upstream.address) + 1)};
    const std::vector<std::string> soa = {SoaWith(ttl_s)};
    // As those do that know EDNS.
    const bool edns = has_opt && does < Does::kFormErrOnOpt;
    if (does == Does::kNxDomain) return MakeReply(send.message, {flags | 3, {}, soa, {}, edns});
    if (does == Does::kServFail) return MakeReply(send.message, {.flags = flags | 2, .edns = edns});
    if (does == Does::kRefused) return MakeReply(send.message, {.flags = flags | 5, .edns = edns});
    if (does == Does::kTruncate) return MakeReply(send.message, {.flags = flags | kFlagTc});
    if (has_opt) {
      if (does == Does::kFormErrOnOpt) return MakeReply(send.message, {.flags = flags | 1});
      if (does == Does::kServFailOnOpt) return MakeReply(send.message, {.flags = flags | 2});
      if (does == Does::kRefusedOnOpt) return MakeReply(send.message, {.flags = flags | 5});
      if (does == Does::kEmptyOnOpt) return MakeReply(send.message, {.flags = flags});
    }
    std::vector<uint8_t> message =
        MakeReply(send.message, {.flags = flags, .answer = answer, .edns = edns});
    if (does == Does::kEchoOpt && has_opt) {
      // The query as it came, and behind it the address.
      const std::vector<uint8_t> record(message.end() - 16, message.end());
      message.assign(send.message.begin(), send.message.end());
      StoreU16(&message[2], flags);
      StoreU16(&message[6], 1);
      message.insert(message.end(), record.begin(), record.end());
    }
    if (does == Does::kOtherId) message[0] ^= 0xff;
    if (does == Does::kGarbage) message.pop_back();
    if (does == Does::kLowerCase) {
      for (size_t i = 0; i < qname.size(); ++i) {
        message[kHeaderOctets + i] = LowerOctet(message[kHeaderOctets + i]);
      }
    }
    return message;
  }

  std::vector<Simulated> upstreams_;
  ResolverOptions options_;
  Random random_;
  MonotonicTime now_ = kStartTime;
  std::optional<Forwarder> forwarder_;
  std::multimap<MonotonicTime, std::function<void(ForwarderOutput&)>> events_;
  std::map<uint64_t, MonotonicTime> open_;    // When each exchange began.
  std::map<size_t, Connection> connections_;  // By upstream.
  std::map<size_t, MonotonicTime> stalls_;
  std::string sent_;
  Name last_sent_qname_;
  uint64_t last_exchange_ = 0;
};

// How many random worlds a test runs.
inline int ForwarderSeeds(int by_default) {
  const char* const given = std::getenv("PHAROS_FORWARDER_SEEDS");
  int count = 0;
  return given != nullptr && absl::SimpleAtoi(given, &count) ? count : by_default;
}

inline const UpstreamQuestion kWwwHost = Ask("www.host.example.");

}  // namespace pharos::dns
