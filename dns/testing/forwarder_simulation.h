// For tests: a Forwarder among simulated upstreams.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/random.h"
#include "dns/forward/forwarder.h"
#include "dns/testing/upstream_test_message.h"

namespace pharos::dns {

inline const MonotonicTime kStartTime = MonotonicTime() + absl::Seconds(1'700'000'000);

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
};

// A forwarder among upstreams, on a clock of its own. Everything that is to happen happens in
// order of time, without waiting.
class Simulation {
 public:
  explicit Simulation(std::vector<Simulated> upstreams, ResolverOptions options = {})
      : upstreams_(std::move(upstreams)), options_(std::move(options)) {
    for (size_t i = 0; i < upstreams_.size(); ++i) options_.upstreams.push_back({AddressOf(i)});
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

  void Ask(const UpstreamQuestion& question, Result& result, bool if_up = false) {
    ForwarderOutput out;
    forwarder_->Ask(
        question, now_,
        [this, &result](const UpstreamAnswer& answer) {
          result.answer = answer;
          result.when = now_;
          ++result.calls;
        },
        out, if_up);
    Perform(out);
  }

  // Until nothing is under way, or the time has come, or `done` is no longer 0.
  void Run(MonotonicTime until = MonotonicTime::InfiniteFuture(), const int* done = nullptr) {
    while (done == nullptr || *done == 0) {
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

  // Asks, and runs until the answer is there.
  Result AskAndRun(const UpstreamQuestion& question) {
    Result result;
    Ask(question, result);
    Run(MonotonicTime::InfiniteFuture(), &result.calls);
    EXPECT_EQ(result.calls, 1);
    return result;
  }

  void Perform(ForwarderOutput& out) {
    for (const uint64_t exchange : out.closes) {
      EXPECT_EQ(open_.erase(exchange), 1u) << "closed what is not open";
    }
    for (const ForwarderOutput::Send& send : out.sends) {
      sent_ +=
          absl::StrFormat("%s%d%c", sent_.empty() ? "" : " ", IndexOf(send.upstream.address) + 1,
                          send.upstream.tls                   ? 's'
                          : send.transport == Transport::kUdp ? 'u'
                                                              : 't');
      ReadName(send.message, kHeaderOctets, last_sent_qname_);
      last_exchange_ = send.exchange;
      const bool again = !open_.insert(send.exchange).second;
      Happen(send, again);
    }
    for (const ForwarderOutput::Delivery& delivery : out.deliveries) {
      for (const Resolver::Done& waiter : delivery.waiters) waiter(delivery.answer);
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

 private:
  static size_t IndexOf(const SocketAddress& address) { return address.ip.octets()[3] - size_t{1}; }

  void Happen(const ForwarderOutput::Send& send, bool again) {
    const Simulated& upstream = upstreams_[IndexOf(send.upstream.address)];
    Name qname;
    ReadName(send.message, kHeaderOctets, qname);
    Does does = send.transport == Transport::kUdp ? upstream.udp : upstream.tcp;
    if (upstream.to_capitals && qname.ToText() != qname.Lower().ToText())
      does = *upstream.to_capitals;
    if (does == Does::kNothing || (does == Does::kLoseFirst && !again)) return;
    if (does == Does::kSilentOnOpt && LoadU16(&send.message[10]) == 1) return;
    const std::string& silent_about = upstream.silent_about;
    const bool silent = qname.Lower().ToText().find(silent_about) != std::string::npos;
    if (!silent_about.empty() && silent) return;
    if (!upstream.loops_below.empty() && qname.Lower().ToText().ends_with(upstream.loops_below)) {
      return ForwardBack(send, now_ + upstream.delay);
    }
    const uint64_t exchange = send.exchange;
    const MonotonicTime when = now_ + upstream.delay;
    if (does == Does::kRefuseConnection) {
      events_.emplace(when, [this, exchange](ForwarderOutput& out) {
        forwarder_->OnFailure(exchange, now_, out);
      });
      return;
    }
    SocketAddress source = send.upstream.address;
    if (does == Does::kForwardToUs) return ForwardBack(send, when);
    if (does == Does::kOtherSource) source.port = 54;
    if (does == Does::kForgeThenAnswer) Reply(exchange, source, Answer(send, Does::kOtherId), when);
    Reply(exchange, source, Answer(send, does), when);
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

  static std::vector<uint8_t> Answer(const ForwarderOutput::Send& send, Does does) {
    const bool has_opt = LoadU16(&send.message[10]) == 1;
    const uint16_t flags = kFlagQr | kFlagRd | kFlagRa;
    Name qname;
    ReadName(send.message, kHeaderOctets, qname);
    const std::vector<std::string> answer = {
        qname.ToText() +
        absl::StrFormat(" 60 IN A 198.51.100.%d", IndexOf(send.upstream.address) + 1)};
    const std::vector<std::string> soa = {
        "example. 60 IN SOA ns.example. root.example. 1 2 3 4 60"};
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
  Random random_{7};
  MonotonicTime now_ = kStartTime;
  std::optional<Forwarder> forwarder_;
  std::multimap<MonotonicTime, std::function<void(ForwarderOutput&)>> events_;
  std::set<uint64_t> open_;
  std::string sent_;
  Name last_sent_qname_;
  uint64_t last_exchange_ = 0;
};

inline const UpstreamQuestion kWwwHost = Ask("www.host.example.");

}  // namespace pharos::dns
