#include "dns/forward/forwarder.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_format.h"
#include "base/random.h"
#include "dns/testing/upstream_test_message.h"

namespace pharos::dns {
namespace {

const MonotonicTime kStartTime = MonotonicTime() + absl::Seconds(1'700'000'000);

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

const UpstreamQuestion kWwwHost = Ask("www.host.example.");

TEST(Forwarder, GoesFromUpstreamToUpstreamUntilOneAnswers) {
  const struct {
    std::string_view shows;
    std::vector<Simulated> upstreams;
    std::string_view want_sent;
    Rcode want;
    int want_ms;
    int want_upstream;  // Whose address is in the answer; 0: none is.
  } kRows[] = {
      {"the first answers", {{}, {}}, "1u", Rcode::kNoError, 10, 1},
      {"NXDOMAIN is an answer, once it is checked for letter case",
       {{Does::kNxDomain}, {}},
       "1u 1u",
       Rcode::kNxDomain,
       20,
       0},
      {"SERVFAIL is none", {{Does::kServFail}, {}}, "1u 1u 2u", Rcode::kNoError, 30, 2},
      {"nor is REFUSED", {{Does::kRefused}, {}}, "1u 1u 2u", Rcode::kNoError, 30, 2},
      {"all of them refuse",
       {{Does::kRefused}, {Does::kRefused}},
       "1u 1u 2u 2u",
       Rcode::kServFail,
       40,
       0},
      {"nobody listens", {{Does::kRefuseConnection}, {}}, "1u 2u", Rcode::kNoError, 20, 2},
      {"a dead one is found out soon", {{Does::kNothing}, {}}, "", Rcode::kNoError, 700, 2},
      {"a lost datagram is sent again", {{Does::kLoseFirst}}, "", Rcode::kNoError, 310, 1},
      {"the only one is dead", {{Does::kNothing}}, "", Rcode::kServFail, 4500, 0},
      {"nobody listens anywhere", {{Does::kRefuseConnection}}, "", Rcode::kServFail, 4500, 0},
      {"three dead ones",
       {{Does::kNothing}, {Does::kNothing}, {Does::kNothing}},
       "",
       Rcode::kServFail,
       4500,
       0},
      {"slow, but in time", {{.delay = absl::Milliseconds(4400)}}, "", Rcode::kNoError, 4400, 1},
      {"truncated: TCP to the same",
       {{Does::kTruncate, Does::kAnswer}, {}},
       "1u 1t",
       Rcode::kNoError,
       20,
       1},
      {"no TCP there: the next",
       {{Does::kTruncate, Does::kRefuseConnection}, {}},
       "1u 1t 2u",
       Rcode::kNoError,
       30,
       2},
      {"TCP without reply: the next",
       {{Does::kTruncate, Does::kNothing}, {}},
       "1u 1t 2u",
       Rcode::kNoError,
       2000,
       2},
      {"TCP with another id: the next",
       {{Does::kTruncate, Does::kOtherId}, {}},
       "1u 1t 2u",
       Rcode::kNoError,
       30,
       2},
      {"letter case lost: asked once more", {{Does::kLowerCase}}, "1u 1u", Rcode::kNoError, 20, 1},
      {"a wrong guess changes nothing", {{Does::kForgeThenAnswer}}, "1u", Rcode::kNoError, 10, 1},
      {"a wrong guess, and no reply", {{Does::kOtherId}, {}}, "", Rcode::kNoError, 700, 2},
      {"another source is not heard", {{Does::kOtherSource}, {}}, "", Rcode::kNoError, 700, 2},
      {"unreadable: TCP to the same",
       {{Does::kGarbage, Does::kAnswer}, {}},
       "1u 1t",
       Rcode::kNoError,
       20,
       1},
      {"unreadable and no TCP: without EDNS, then the next",
       {{Does::kGarbage, Does::kRefuseConnection}, {}},
       "1u 1t 1u 1t 2u",
       Rcode::kNoError,
       50,
       2},
      {"no EDNS: FORMERR", {{Does::kFormErrOnOpt}}, "1u 1u", Rcode::kNoError, 20, 1},
      {"no EDNS: SERVFAIL", {{Does::kServFailOnOpt}}, "1u 1u", Rcode::kNoError, 20, 1},
      {"no EDNS: REFUSED", {{Does::kRefusedOnOpt}}, "1u 1u", Rcode::kNoError, 20, 1},
      {"no EDNS: an empty answer", {{Does::kEmptyOnOpt}}, "1u 1u", Rcode::kNoError, 20, 1},
      {"no EDNS: the query comes back",
       {{Does::kEchoOpt, Does::kRefuseConnection}},
       "1u 1t 1u",
       Rcode::kNoError,
       30,
       1},
      {"no EDNS: silence", {{Does::kSilentOnOpt}}, "", Rcode::kNoError, 310, 1},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    Simulation simulation(row.upstreams);
    const auto result = simulation.AskAndRun(kWwwHost);
    if (!row.want_sent.empty()) {
      EXPECT_EQ(simulation.TakeSent(), row.want_sent);
    }
    ASSERT_TRUE(result.answer.has_value());
    EXPECT_EQ(result.answer->rcode, row.want);
    EXPECT_EQ(result.when - kStartTime, absl::Milliseconds(row.want_ms));
    const auto& records = result.answer->answer;
    EXPECT_EQ(records.empty() ? 0 : records[0].rdata.at(3), row.want_upstream);
    simulation.Run();
    EXPECT_EQ(simulation.open(), 0u) << "a socket is left open";
    EXPECT_EQ(simulation.forwarder().in_flight(), 0u);
  }
}

TEST(Forwarder, NeverTakesLongerThanClientsWait) {
  for (const size_t count : {1, 2, 5, 40}) {
    for (const Does does : {Does::kNothing, Does::kRefuseConnection, Does::kOtherId}) {
      Simulation simulation(std::vector<Simulated>(
          count, {.udp = does, .tcp = Does::kNothing, .delay = absl::Milliseconds(150)}));
      const auto result = simulation.AskAndRun(kWwwHost);
      EXPECT_LE(result.when - kStartTime, ResolverOptions().deadline) << count << " upstreams";
      EXPECT_EQ(result.answer->rcode, Rcode::kServFail);
    }
  }
}

TEST(Forwarder, ManyWrongGuessesLeadToTcp) {
  Simulation simulation({{Does::kNothing, Does::kAnswer}});
  Simulation::Result result;
  simulation.Ask(kWwwHost, result);
  std::vector<uint8_t> guess(40, 0);
  for (int i = 0; i < kMismatchesMax; ++i) {
    EXPECT_EQ(simulation.forwarder().counters().tcp.value(), 0u);
    ForwarderOutput out;
    simulation.forwarder().OnReply(simulation.last_exchange(), Simulation::AddressOf(0), guess,
                                   simulation.now(), out);
    simulation.Perform(out);
  }
  simulation.Run();
  EXPECT_EQ(simulation.TakeSent(), "1u 1t");
  EXPECT_EQ(result.answer->rcode, Rcode::kNoError);
  EXPECT_EQ(simulation.forwarder().counters().mismatches.value(), 3u);
}

TEST(Forwarder, EachQueryHasAnIdAndLetterCaseOfItsOwn) {
  Simulation simulation({Simulated{}});
  absl::flat_hash_set<std::vector<uint8_t>> seen;
  for (int i = 0; i < 100; ++i) {
    ForwarderOutput out;
    simulation.forwarder().Ask(
        Ask(absl::StrFormat("n%d.example.", i % 2)), kStartTime, [](const UpstreamAnswer&) {}, out);
    ForwarderOutput drop;
    if (!out.sends.empty()) seen.emplace(out.sends[0].message.begin(), out.sends[0].message.end());
    simulation.forwarder().Abandon(drop);
  }
  EXPECT_EQ(seen.size(), 100u);
}

TEST(Forwarder, AnswersFromTheCacheAfterwards) {
  Simulation simulation({Simulated{}});
  simulation.AskAndRun(kWwwHost);
  EXPECT_EQ(simulation.TakeSent(), "1u");
  const auto again = simulation.AskAndRun(Ask("WWW.Host.Example."));
  EXPECT_EQ(simulation.TakeSent(), "");
  EXPECT_EQ(again.answer->answer.at(0).owner.ToText(), "WWW.Host.Example.");
  simulation.Wait(absl::Seconds(61));
  simulation.AskAndRun(kWwwHost);
  EXPECT_EQ(simulation.TakeSent(), "1u");
}

TEST(Forwarder, AFailureIsNotAskedForAgainAtOnce) {
  ResolverOptions options;
  options.randomize_case = false;  // Otherwise each failure is checked by a second query.
  Simulation simulation({{Does::kServFail}}, options);
  simulation.AskAndRun(kWwwHost);
  EXPECT_EQ(simulation.TakeSent(), "1u");
  EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->rcode, Rcode::kServFail);
  EXPECT_EQ(simulation.TakeSent(), "");
  simulation.Wait(kFailureLifetime);
  simulation.AskAndRun(kWwwHost);
  EXPECT_EQ(simulation.TakeSent(), "1u");
}

TEST(Forwarder, GivesAStaleAnswerBeforeTheClientGoes) {
  Simulation simulation({Simulated{}});
  simulation.AskAndRun(kWwwHost);
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).udp = Does::kNothing;
  const MonotonicTime asked = simulation.now();
  auto stale = simulation.AskAndRun(kWwwHost);
  EXPECT_TRUE(stale.answer->stale);
  EXPECT_EQ(stale.answer->answer.at(0).ttl_s, kStaleTtl_s);
  EXPECT_LE(stale.when - asked, kStalePatience);
  EXPECT_EQ(simulation.AskAndRun(kWwwHost).when, simulation.now()) << "at once from now on";

  simulation.Wait(kStaleRecheck + absl::Seconds(5));
  simulation.upstream(0).udp = Does::kRefuseConnection;
  EXPECT_TRUE(simulation.AskAndRun(kWwwHost).answer->stale);
  simulation.Wait(kStaleRecheck);
  simulation.upstream(0).udp = Does::kAnswer;
  EXPECT_FALSE(simulation.AskAndRun(kWwwHost).answer->stale) << "the upstream is back";
}

TEST(Forwarder, APopularAnswerIsRenewedBeforeItExpires) {
  Simulation simulation({Simulated{}});
  for (uint32_t i = 0; i <= kPopularHits + 1; ++i) simulation.AskAndRun(kWwwHost);
  simulation.TakeSent();
  simulation.Wait(absl::Seconds(53));
  EXPECT_EQ(simulation.TakeSent(), "");
  simulation.Wait(absl::Seconds(2));
  EXPECT_EQ(simulation.TakeSent(), "1u") << "though nobody asks at that moment";
  simulation.Wait(absl::Seconds(30));
  const MonotonicTime asked = simulation.now();
  EXPECT_EQ(simulation.AskAndRun(kWwwHost).when, asked);
  simulation.Wait(absl::Seconds(60));
  EXPECT_EQ(simulation.TakeSent(), "") << "nor when hardly anybody has asked since";
}

TEST(Forwarder, WhateverUpstreamsDoThereIsOneAnswerInTime) {
  for (int udp = 0; udp <= static_cast<int>(Does::kForwardToUs); ++udp) {
    for (const Does tcp :
         {Does::kAnswer, Does::kNothing, Does::kRefuseConnection, Does::kOtherId}) {
      SCOPED_TRACE(absl::StrFormat("udp %d, tcp %d", udp, static_cast<int>(tcp)));
      ResolverOptions options;
      options.loop_token = "0123456789abcdef";
      Simulation simulation({{static_cast<Does>(udp), tcp}}, options);
      for (const char* const name : {"www.host.example.", "1.0.0.10.in-addr.arpa."}) {
        const MonotonicTime asked = simulation.now();
        EXPECT_LE(simulation.AskAndRun(Ask(name)).when - asked, options.deadline);
      }
      simulation.Run();
      EXPECT_EQ(simulation.open(), 0u);
    }
  }
}

TEST(Forwarder, IdenticalQuestionsShareOneQuery) {
  Simulation simulation({Simulated{}});
  std::vector<Simulation::Result> results(kWaitersMax + 1);
  for (auto& result : results) simulation.Ask(kWwwHost, result);
  EXPECT_EQ(results.back().answer->rcode, Rcode::kServFail) << "one more than may wait";
  Simulation::Result other;
  simulation.Ask(Ask("www.host.example.", RrType::kAaaa), other);
  simulation.Run();
  EXPECT_EQ(simulation.TakeSent(), "1u 1u");
  for (size_t i = 0; i < kWaitersMax; ++i) {
    ASSERT_EQ(results[i].calls, 1);
    ASSERT_EQ(results[i].answer->rcode, Rcode::kNoError);
  }
  EXPECT_EQ(simulation.forwarder().counters().coalesced.value(), kWaitersMax - 1);
  EXPECT_EQ(simulation.forwarder().counters().dropped.value(), 1u);
}

TEST(Forwarder, AtItsBoundTheOldestQuestionIsDropped) {
  Simulation simulation({{Does::kNothing}});
  std::vector<Simulation::Result> results(kInFlightMax + 1);
  for (size_t i = 0; i < results.size(); ++i) {
    simulation.Ask(Ask(absl::StrFormat("n%d.example.", i)), results[i]);
    ASSERT_LE(simulation.forwarder().in_flight(), kInFlightMax);
    ASSERT_EQ(results[0].calls, i < kInFlightMax ? 0 : 1);
  }
  EXPECT_EQ(results[0].answer->rcode, Rcode::kServFail);
  EXPECT_EQ(results[1].calls, 0);
  simulation.Run();
  for (const auto& result : results) ASSERT_EQ(result.calls, 1);
  EXPECT_EQ(simulation.open(), 0u);
}

TEST(Forwarder, AnUpstreamThatFailsIsPassedOverAndProbed) {
  Simulation simulation({{Does::kNothing}, {}});
  int next = 0;
  const auto ask = [&] {
    const MonotonicTime asked = simulation.now();
    const auto result = simulation.AskAndRun(Ask(absl::StrFormat("n%d.example.", next++)));
    EXPECT_EQ(result.answer->rcode, Rcode::kNoError);
    return absl::StrFormat("%d ms: %s", absl::ToInt64Milliseconds(result.when - asked),
                           simulation.TakeSent());
  };
  const UpstreamHealth& first = *simulation.forwarder().upstreams()[0];
  ask();
  EXPECT_TRUE(first.down());
  EXPECT_EQ(first.counters().down.value(), 1u);
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(ask(), "10 ms: 2u") << "not waited for any more";
    simulation.Wait(UpstreamHealth::kProbeInterval);
    simulation.TakeSent();  // That look may take another datagram.
    EXPECT_EQ(ask(), "10 ms: 1u 1u 2u") << "it is looked whether it is back";
  }
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(UpstreamHealth::kProbeInterval);
  ask();
  simulation.Wait(absl::Seconds(1));
  simulation.TakeSent();
  EXPECT_FALSE(first.down());
  EXPECT_EQ(ask(), "10 ms: 1u") << "it is back";
  EXPECT_EQ(first.counters().down.value(), 0u);
  simulation.Run();
  EXPECT_EQ(simulation.open(), 0u);
}

TEST(Forwarder, NamesThatNobodyAnswersAreNotHeldAgainstTheUpstream) {
  Simulation simulation({{.silent_about = "gone"}, {Does::kNxDomain}});
  simulation.AskAndRun(Ask("mail.corp.example."));
  for (int i = 0; i < 5; ++i) {
    simulation.AskAndRun(Ask(absl::StrFormat("gone%d.example.", i)));
  }
  EXPECT_FALSE(simulation.forwarder().upstreams()[0]->down());
  EXPECT_EQ(simulation.AskAndRun(Ask("wiki.corp.example.")).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, WhoIsAheadIsBelievedHoweverSlow) {
  Simulation simulation({{.silent_about = "cold"}, {Does::kNxDomain}});
  simulation.AskAndRun(kWwwHost);
  simulation.upstream(0) = {.delay = absl::Milliseconds(2500)};
  EXPECT_EQ(simulation.AskAndRun(Ask("warm.example.")).answer->rcode, Rcode::kNxDomain)
      << "it answers nothing soon, so it counts as down";
  simulation.Wait(absl::Seconds(10));
  simulation.upstream(0) = {.silent_about = "cold"};
  simulation.AskAndRun(Ask("other.example."));
  simulation.Wait(absl::Seconds(10));
  Simulation::Result cold;
  simulation.Ask(Ask("cold.example."), cold);
  simulation.Wait(absl::Seconds(3));
  EXPECT_EQ(cold.calls, 0) << "the denial waits for the one that is there";
  simulation.Run();
  EXPECT_EQ(cold.answer->rcode, Rcode::kNxDomain) << "and is better than nothing";
}

TEST(Forwarder, WhatAStandInDeniedIsForgottenWhenTheFirstIsBack) {
  Simulation simulation({{Does::kNothing}, {Does::kNxDomain}});
  const UpstreamQuestion wiki = Ask("wiki.corp.example.");
  EXPECT_EQ(simulation.AskAndRun(wiki).answer->rcode, Rcode::kNxDomain);
  EXPECT_EQ(simulation.AskAndRun(wiki).answer->rcode, Rcode::kNxDomain);
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(UpstreamHealth::kProbeInterval);
  simulation.AskAndRun(Ask("other.example."));
  simulation.Wait(absl::Seconds(1));
  EXPECT_EQ(simulation.AskAndRun(wiki).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, AnUpstreamThatIsAwayForAMomentIsAskedAgain) {
  for (const Does does : {Does::kRefuseConnection, Does::kNothing}) {
    for (const int away_ms : {100, 500, 2000, 3000}) {
      SCOPED_TRACE(away_ms);
      Simulation simulation({{does}});
      Simulation::Result result;
      simulation.Ask(kWwwHost, result);
      simulation.Wait(absl::Milliseconds(away_ms));
      EXPECT_EQ(result.calls, 0);
      simulation.upstream(0).udp = Does::kAnswer;
      simulation.Run(MonotonicTime::InfiniteFuture(), &result.calls);
      EXPECT_EQ(result.answer->rcode, Rcode::kNoError);
      EXPECT_LE(result.when - kStartTime, absl::Milliseconds(away_ms + 1100));
    }
  }
}

TEST(Forwarder, AfterAnOutageEachNameIsThereAtOnce) {
  Simulation simulation({{Does::kRefuseConnection}});
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->rcode, Rcode::kServFail);
  }
  simulation.upstream(0).udp = Does::kAnswer;
  const MonotonicTime asked = simulation.now();
  const auto result = simulation.AskAndRun(kWwwHost);
  EXPECT_EQ(result.answer->rcode, Rcode::kNoError);
  EXPECT_LE(result.when - asked, absl::Seconds(1));

  // The same where the recursor is there, and what is behind it was not.
  Simulation behind({{Does::kServFail}});
  for (int i = 0; i < 10; ++i) {
    behind.AskAndRun(kWwwHost);
    behind.AskAndRun(Ask(absl::StrFormat("n%d.example.", i)));
    behind.Wait(absl::Seconds(5));
  }
  behind.upstream(0).udp = Does::kAnswer;
  behind.AskAndRun(Ask("new.example."));
  EXPECT_EQ(behind.AskAndRun(kWwwHost).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, AnAnswerThatComesWhenTheClientHasGoneIsThereForItsNextTry) {
  Simulation simulation({{.silent_about = "cold"}});
  simulation.AskAndRun(kWwwHost);
  simulation.upstream(0) = {.delay = absl::Seconds(6)};
  EXPECT_EQ(simulation.AskAndRun(Ask("cold.example.")).answer->rcode, Rcode::kServFail);
  const MonotonicTime asked = simulation.now();
  const auto again = simulation.AskAndRun(Ask("cold.example."));
  EXPECT_EQ(again.answer->rcode, Rcode::kNoError);
  EXPECT_LE(again.when - asked, absl::Seconds(2));
}

TEST(Forwarder, WhatAnUpstreamLacksIsRemembered) {
  const auto lacks = [](Simulation& simulation) {
    const auto all = simulation.forwarder().upstreams()[0]->Lacks(simulation.now());
    return all.size() == 1 ? all[0] : absl::StrFormat("%d things", all.size());
  };
  for (const Does does : {Does::kFormErrOnOpt, Does::kServFailOnOpt, Does::kRefusedOnOpt,
                          Does::kEmptyOnOpt, Does::kEchoOpt, Does::kSilentOnOpt}) {
    Simulation simulation({{does}});
    for (int i = 0; i < 3; ++i) simulation.AskAndRun(Ask(absl::StrFormat("n%d.example.", i)));
    EXPECT_EQ(lacks(simulation), "no EDNS");
    simulation.TakeSent();
    simulation.AskAndRun(kWwwHost);
    EXPECT_EQ(simulation.TakeSent(), "1u");
  }
  Simulation lower({{Does::kLowerCase}});
  lower.AskAndRun(kWwwHost);
  EXPECT_EQ(lacks(lower), "loses letter case");
  lower.TakeSent();
  lower.AskAndRun(Ask("other.example."));
  EXPECT_EQ(lower.TakeSent(), "1u");

  Simulation no_tcp({{Does::kTruncate, Does::kRefuseConnection}});
  const auto cut = no_tcp.AskAndRun(kWwwHost);
  EXPECT_EQ(cut.answer->rcode, Rcode::kNoError);
  EXPECT_TRUE(cut.answer->truncated);
  EXPECT_EQ(lacks(no_tcp), "0 things");
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(no_tcp.AskAndRun(kWwwHost).answer->truncated);
  EXPECT_EQ(lacks(no_tcp), "no TCP");
}

bool Lacks(Simulation& simulation, const std::string& what) {
  const auto all = simulation.forwarder().upstreams()[0]->Lacks(simulation.now());
  return std::ranges::find(all, what) != all.end();
}

// Long enough that random letter case always has a capital.
UpstreamQuestion LongName(int number, const char* domain = "internal.example.") {
  return Ask(absl::StrFormat("a-name-with-a-great-many-letters-%d.%s", number, domain));
}

TEST(Forwarder, TcpIsUsedAgainAsSoonAsItWorks) {
  for (const Does failure : {Does::kNothing, Does::kRefuseConnection}) {
    for (const int failures : {1, 10}) {
      Simulation simulation({{Does::kTruncate, failure}});
      for (int i = 0; i < failures; ++i) {
        const MonotonicTime asked = simulation.now();
        const auto result = simulation.AskAndRun(LongName(i));
        EXPECT_TRUE(result.answer->truncated);
        if (i >= UpstreamHealth::kFailuresToLack) {
          EXPECT_LT(result.when - asked, absl::Seconds(1)) << "it is no longer waited for long";
        }
      }
      simulation.upstream(0).tcp = Does::kAnswer;
      EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->answer.size(), 1u);
      EXPECT_FALSE(Lacks(simulation, "no TCP"));
    }
  }
}

TEST(Forwarder, OneRefusalOfEdnsDoesNotTurnItOff) {
  Simulation simulation({Simulated{}});
  for (int i = 0; i < 10; ++i) {
    simulation.upstream(0).udp = i % 2 == 0 ? Does::kAnswer : Does::kFormErrOnOpt;
    EXPECT_EQ(simulation.AskAndRun(LongName(i)).answer->answer.size(), 1u);
    EXPECT_FALSE(Lacks(simulation, "no EDNS"));
  }
  for (int i = 10; i < 12; ++i) simulation.AskAndRun(LongName(i));
  EXPECT_TRUE(Lacks(simulation, "no EDNS"));
}

TEST(Forwarder, ACaseSensitiveRecursorGetsTheClientsSpelling) {
  for (const Does denial : {Does::kNxDomain, Does::kRefused, Does::kServFail, Does::kNothing}) {
    SCOPED_TRACE(static_cast<int>(denial));
    Simulation simulation({{.to_capitals = denial}});
    for (int i = 0; i < CaseSensitivity::kDifferencesToBelieve; ++i) {
      EXPECT_FALSE(Lacks(simulation, "case-sensitive"));
      EXPECT_EQ(simulation.AskAndRun(LongName(i)).answer->answer.size(), 1u);
    }
    EXPECT_TRUE(Lacks(simulation, "case-sensitive"));
    simulation.TakeSent();
    EXPECT_EQ(simulation.AskAndRun(LongName(9)).answer->answer.size(), 1u);
    EXPECT_EQ(simulation.TakeSent(), "1u");

    simulation.upstream(0).to_capitals.reset();
    simulation.Wait(CaseSensitivity::kLifetime);
    simulation.AskAndRun(LongName(10));
    EXPECT_NE(simulation.last_sent_qname().ToText(), LongName(10).qname.ToText());
  }
}

TEST(Forwarder, ChecksOfDenialsAreLimited) {
  Simulation simulation({{Does::kNxDomain}});
  for (int i = 0; i < 100; ++i) {
    EXPECT_EQ(simulation.AskAndRun(LongName(i)).answer->rcode, Rcode::kNxDomain);
  }
  const int64_t refilled = (simulation.now() - kStartTime) / CaseSensitivity::kCheckInterval;
  EXPECT_EQ(static_cast<int64_t>(simulation.forwarder().counters().queries.value()),
            100 + CaseSensitivity::kCheckBurst + refilled);
  EXPECT_FALSE(Lacks(simulation, "case-sensitive"));

  // Names that were denied without a check are asked again once the recursor is detected.
  simulation.upstream(0) = {.to_capitals = Does::kNxDomain};
  simulation.Wait(2 * CaseSensitivity::kCheckInterval);
  for (const int number : {100, 101, 99}) {
    EXPECT_EQ(simulation.AskAndRun(LongName(number)).answer->rcode, Rcode::kNoError) << number;
  }
}

TEST(Forwarder, ADenialStandsWhenItsCheckFails) {
  for (const Does check : {Does::kNothing, Does::kServFail, Does::kRefuseConnection}) {
    Simulation simulation({{.udp = check, .to_capitals = Does::kNxDomain}});
    const auto result = simulation.AskAndRun(LongName(1));
    EXPECT_EQ(result.answer->rcode, Rcode::kNxDomain);
    EXPECT_LT(result.when - kStartTime, absl::Seconds(1));
  }
}

TEST(Forwarder, WithoutRandomCaseASecondClientIsNotTakenForALoop) {
  ResolverOptions options;
  for (const Does does : {Does::kAnswer, Does::kLowerCase}) {
    options.randomize_case = does == Does::kLowerCase;
    Simulation simulation({{does}}, options);
    simulation.AskAndRun(LongName(0));
    Simulation::Result first, second;
    simulation.Ask(LongName(1), first);
    EXPECT_EQ(simulation.last_sent_qname().ToText(), LongName(1).qname.ToText());
    simulation.Ask(LongName(1), second);
    simulation.Run();
    EXPECT_EQ(second.answer->rcode, Rcode::kNoError);
  }
}

TEST(Forwarder, GivesStaleAnswersSoonWhereAllAreDown) {
  Simulation simulation({Simulated{}});
  simulation.AskAndRun(kWwwHost);
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).udp = Does::kNothing;
  simulation.AskAndRun(Ask("other.example."));
  const MonotonicTime asked = simulation.now();
  const auto stale = simulation.AskAndRun(kWwwHost);
  EXPECT_TRUE(stale.answer->stale);
  EXPECT_EQ(stale.when, asked + kReturnPatience);
  simulation.Run();
  EXPECT_EQ(simulation.open(), 0u);
}

TEST(Forwarder, WhoCanDoWithoutIsToldAtOnceWhereAllAreDown) {
  Simulation simulation({{Does::kNothing}});
  const auto ask = [&](const UpstreamQuestion& question) {
    const MonotonicTime asked = simulation.now();
    Simulation::Result result;
    simulation.Ask(question, result, true);
    simulation.Run(MonotonicTime::InfiniteFuture(), &result.calls);
    EXPECT_EQ(result.answer->rcode, Rcode::kServFail);
    return result.when - asked;
  };
  EXPECT_LE(ask(kWwwHost), absl::Seconds(1)) << "until it is found out";
  EXPECT_EQ(ask(Ask("other.example.")), absl::ZeroDuration());
}

TEST(Forwarder, KeepsTheDeadlineItIsGiven) {
  for (const int deadline_ms : {300, 1000, 9000}) {
    ResolverOptions options;
    options.deadline = absl::Milliseconds(deadline_ms);
    Simulation simulation({{Does::kNothing}, {Does::kNothing}, {Does::kNothing}}, options);
    const auto result = simulation.AskAndRun(kWwwHost);
    EXPECT_EQ(result.answer->rcode, Rcode::kServFail);
    EXPECT_LE(result.when - kStartTime, options.deadline);
    EXPECT_GE(result.when - kStartTime + absl::Milliseconds(1), options.deadline);
  }
}

TEST(Forwarder, NamesOfAForwardZoneAreAskedThereAndNowhereElse) {
  ResolverOptions options;
  const Upstream corp{Simulation::AddressOf(1)}, eu{Simulation::AddressOf(2)};
  options.forward_zones = {{*Name::FromText("corp.example."), {corp}},
                           {*Name::FromText("eu.corp.example."), {eu, corp}},
                           {*Name::FromText("10.in-addr.arpa."), {corp}}};
  Simulation simulation({{}, {}, {}}, options);
  simulation.options().upstreams.resize(1);
  simulation.forwarder().Configure(simulation.options());
  const struct {
    std::string_view shows, qname, want_sent;
  } kRows[] = {
      {"another name", "www.example.", "1u"},
      {"the domain itself", "Corp.Example.", "2u"},
      {"a name below", "a.b.corp.example.", "2u"},
      {"the longest suffix wins", "db.eu.corp.example.", "3u"},
      {"an address", "1.0.0.10.in-addr.arpa.", "2u"},
      {"another network's", "1.0.0.11.in-addr.arpa.", "1u"},
  };
  for (const auto& row : kRows) {
    simulation.AskAndRun(Ask(row.qname));
    EXPECT_EQ(simulation.TakeSent(), row.want_sent) << row.shows;
  }
  simulation.upstream(1).udp = Does::kServFail;
  EXPECT_EQ(simulation.AskAndRun(Ask("new.corp.example.")).answer->rcode, Rcode::kServFail);
  EXPECT_EQ(simulation.TakeSent(), "2u") << "it does not leak to the recursors";
}

TEST(Forwarder, AnUpstreamByTlsIsAskedByTlsOnly) {
  ResolverOptions options;
  options.upstreams = {{.address = Simulation::AddressOf(0), .tls = true}};
  Simulation simulation({{Does::kNothing, Does::kAnswer}, {}}, options);
  simulation.options().upstreams.resize(1);
  simulation.forwarder().Configure(simulation.options());
  const auto result = simulation.AskAndRun(kWwwHost);
  EXPECT_EQ(simulation.TakeSent(), "1s");
  EXPECT_EQ(result.answer->rcode, Rcode::kNoError);
  EXPECT_EQ(simulation.forwarder().counters().tls.value(), 1u);
  EXPECT_EQ(simulation.forwarder().counters().tcp.value(), 0u);
  simulation.upstream(0).tcp = Does::kNothing;
  simulation.AskAndRun(Ask("other.example."));
  const std::string sent = simulation.TakeSent();
  EXPECT_EQ(sent.find_first_not_of("1s "), std::string::npos) << sent << ": sent in the clear";
  EXPECT_TRUE(simulation.forwarder().upstreams()[0]->down());
}

TEST(Forwarder, AnUpstreamThatAsksUsIsFoundOutAndNotAsked) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  Simulation simulation({{Does::kForwardToUs}, {}}, options);
  const auto first = simulation.AskAndRun(Ask("a.example."));
  EXPECT_EQ(first.answer->rcode, Rcode::kNoError);
  // The question, which waits for itself; after a while the probe, which comes back; the next.
  EXPECT_TRUE(simulation.TakeSent().ends_with(" 2u"));
  EXPECT_LE(first.when - kStartTime, absl::Milliseconds(1100));
  EXPECT_TRUE(simulation.forwarder().upstreams()[0]->looping());
  EXPECT_EQ(simulation.forwarder().counters().loops.value(), 1u);
  simulation.AskAndRun(Ask("b.example."));
  EXPECT_EQ(simulation.TakeSent(), "2u");

  simulation.upstream(0).udp = Does::kNxDomain;  // To the probe, too.
  simulation.Wait(UpstreamHealth::kLoopProbeInterval);
  simulation.AskAndRun(Ask("c.example."));
  EXPECT_EQ(simulation.TakeSent(), "1u 2u") << "the probe goes beside the question";
  simulation.AskAndRun(Ask("d.example."));
  EXPECT_EQ(simulation.TakeSent(), "1u 1u") << "it asks us no more; the second checks the case";
  simulation.Run();
  EXPECT_EQ(simulation.open(), 0u);
}

TEST(Forwarder, WithoutLoopDetectionAllAreAskedAgain) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  Simulation simulation({{Does::kForwardToUs}, {}}, options);
  simulation.AskAndRun(Ask("a.example."));
  EXPECT_TRUE(simulation.forwarder().upstreams()[0]->looping());
  simulation.options().loop_token.clear();
  simulation.forwarder().Configure(simulation.options());
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.TakeSent();
  simulation.Wait(UpstreamHealth::kLoopProbeInterval);
  simulation.AskAndRun(Ask("b.example."));
  EXPECT_EQ(simulation.TakeSent(), "1u");
}

TEST(Forwarder, OnlyUpstreamThatAsksUsMeansServFail) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  Simulation simulation({{Does::kForwardToUs}}, options);
  EXPECT_EQ(simulation.AskAndRun(Ask("a.example.")).answer->rcode, Rcode::kServFail);
  const MonotonicTime asked = simulation.now();
  const auto next = simulation.AskAndRun(Ask("b.example."));
  EXPECT_EQ(next.answer->rcode, Rcode::kServFail);
  EXPECT_EQ(next.when, asked) << "at once";
}

TEST(Forwarder, AQuestionInOurOwnLettersIsNotMadeToWaitForItself) {
  Simulation simulation({{Does::kNothing}});
  Simulation::Result client, came_back, other;
  const UpstreamQuestion question = Ask("www.name-with-letters-enough.example.");
  simulation.Ask(question, client);
  UpstreamQuestion ours = question;
  ours.qname = simulation.last_sent_qname();
  simulation.Ask(ours, came_back);
  EXPECT_EQ(came_back.calls, 1);
  EXPECT_EQ(came_back.answer->rcode, Rcode::kServFail);
  simulation.Ask(question, other);
  EXPECT_EQ(other.calls, 0) << "another client's question waits with the first";
  EXPECT_EQ(simulation.forwarder().counters().loops.value(), 1u);
  simulation.Run();
}

TEST(Forwarder, RandomStrategySpreadsTheQuestions) {
  ResolverOptions options;
  options.strategy = RecursorStrategy::kRandom;
  Simulation simulation({{}, {}, {}}, options);
  std::map<std::string, int> sent;
  for (int i = 0; i < 300; ++i) {
    simulation.AskAndRun(Ask(absl::StrFormat("n%d.example.", i)));
    ++sent[simulation.TakeSent()];
  }
  ASSERT_EQ(sent.size(), 3u);
  for (const auto& [upstream, count] : sent) EXPECT_GT(count, 60) << upstream;
}

TEST(Forwarder, AKnownRoundTripMakesResendingQuick) {
  Simulation simulation({Simulated{}});
  simulation.AskAndRun(kWwwHost);
  simulation.upstream(0).udp = Does::kLoseFirst;
  const MonotonicTime asked = simulation.now();
  EXPECT_EQ(simulation.AskAndRun(Ask("lost.example.")).when - asked,
            UpstreamHealth::kUsualMin + absl::Milliseconds(10));
}

TEST(Forwarder, AReloadForgetsWhatOthersAreAskedAboutFromThenOn) {
  Simulation simulation({Simulated{}, {}});
  simulation.options().upstreams.resize(1);
  simulation.forwarder().Configure(simulation.options());
  const UpstreamQuestion wiki = Ask("wiki.corp.example.");
  simulation.AskAndRun(kWwwHost);
  simulation.AskAndRun(wiki);
  Simulation::Result under_way;
  simulation.Ask(Ask("slow.corp.example."), under_way);
  simulation.TakeSent();

  const Upstream corp{Simulation::AddressOf(1)};
  simulation.options().forward_zones = {{*Name::FromText("corp.example."), {corp}}};
  simulation.forwarder().Configure(simulation.options());
  EXPECT_EQ(simulation.AskAndRun(Ask("slow.corp.example.")).answer->answer.at(0).rdata.at(3), 2);
  simulation.Run();
  EXPECT_EQ(under_way.answer->answer.at(0).rdata.at(3), 1);
  EXPECT_EQ(simulation.AskAndRun(Ask("slow.corp.example.")).answer->answer.at(0).rdata.at(3), 2);
  simulation.TakeSent();
  simulation.AskAndRun(kWwwHost);
  EXPECT_EQ(simulation.TakeSent(), "") << "the same are asked about it";
  simulation.AskAndRun(wiki);
  EXPECT_EQ(simulation.TakeSent(), "2u");

  simulation.options().upstreams.clear();
  simulation.options().forward_zones.clear();
  simulation.forwarder().Configure(simulation.options());
  EXPECT_FALSE(simulation.forwarder().has_upstreams());
  EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->rcode, Rcode::kServFail);
}

TEST(Forwarder, AZoneWithoutServersIsAskedOfNobody) {
  ResolverOptions options;
  options.forward_zones = {{*Name::FromText("10.in-addr.arpa."), {}}};
  Simulation simulation({Simulated{}}, options);
  const auto result = simulation.AskAndRun(Ask("9.0.0.10.in-addr.arpa.", RrType::kPtr));
  EXPECT_EQ(result.answer->rcode, Rcode::kNxDomain);
  EXPECT_EQ(simulation.TakeSent(), "");
}

TEST(Forwarder, AnUpstreamThatAsksUsAboutOneZoneIsNotAskedAboutThat) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  Simulation simulation({{.loops_below = "10.in-addr.arpa."}}, options);
  simulation.AskAndRun(kWwwHost);
  const auto first = simulation.AskAndRun(Ask("2.0.0.10.in-addr.arpa.", RrType::kPtr));
  EXPECT_EQ(first.answer->rcode, Rcode::kNxDomain);
  const MonotonicTime asked = simulation.now();
  const auto next = simulation.AskAndRun(Ask("3.1.2.10.in-addr.arpa.", RrType::kPtr));
  EXPECT_EQ(next.answer->rcode, Rcode::kNxDomain);
  EXPECT_EQ(next.when, asked) << "at once";
  EXPECT_EQ(simulation.AskAndRun(Ask("other.example.")).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, SpecialNamesAreAskedOfNobody) {
  const struct {
    std::string_view qname;
    RrType type;
    Rcode want;
    size_t want_answers;
  } kRows[] = {
      {"localhost.", RrType::kA, Rcode::kNoError, 1},
      {"App.LocalHost.", RrType::kAaaa, Rcode::kNoError, 1},
      {"localhost.", RrType::kMx, Rcode::kNoError, 0},
      {"1.0.0.127.in-addr.arpa.", RrType::kPtr, Rcode::kNoError, 1},
      {"x.invalid.", RrType::kA, Rcode::kNxDomain, 0},
      {"x.onion.", RrType::kA, Rcode::kNxDomain, 0},
  };
  Simulation simulation({Simulated{}});
  for (const auto& row : kRows) {
    const auto result = simulation.AskAndRun(Ask(row.qname, row.type));
    EXPECT_EQ(result.answer->rcode, row.want) << row.qname;
    EXPECT_EQ(result.answer->answer.size(), row.want_answers) << row.qname;
    EXPECT_EQ(result.answer->authority.size(), 1 - row.want_answers) << row.qname;
  }
  EXPECT_EQ(simulation.TakeSent(), "");
  // Who runs Tor names its resolver.
  simulation.options().forward_zones = {{*Name::FromText("onion."), {{Simulation::AddressOf(0)}}}};
  simulation.forwarder().Configure(simulation.options());
  EXPECT_EQ(simulation.AskAndRun(Ask("x.onion.")).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, ZoneTransfersAreNotForwarded) {
  Simulation simulation({Simulated{}});
  for (const RrType type : {RrType::kAxfr, RrType::kIxfr}) {
    EXPECT_EQ(simulation.AskAndRun(Ask("example.", type)).answer->rcode, Rcode::kNotImp);
  }
  EXPECT_EQ(simulation.TakeSent(), "");
}

TEST(Forwarder, AnswersEveryoneWhenItIsAbandoned) {
  Simulation simulation({{Does::kNothing}});
  std::vector<Simulation::Result> results(3);
  simulation.Ask(kWwwHost, results[0]);
  simulation.Ask(kWwwHost, results[1]);
  simulation.Ask(Ask("other.example."), results[2]);
  ForwarderOutput out;
  simulation.forwarder().Abandon(out);
  simulation.Perform(out);
  for (const auto& result : results) EXPECT_EQ(result.calls, 1);
  EXPECT_EQ(simulation.open(), 0u);
  EXPECT_EQ(simulation.forwarder().NextDeadline(), MonotonicTime::InfiniteFuture());
}

}  // namespace
}  // namespace pharos::dns
