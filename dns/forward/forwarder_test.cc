#include "dns/forward/forwarder.h"

#include <gtest/gtest.h>

#include "absl/container/flat_hash_set.h"
#include "dns/testing/forwarder_simulation.h"

namespace pharos::dns {
namespace {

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
      {"nobody listens: a probe, and the next",
       {{Does::kRefuseConnection}, {}},
       "1u 1u 2u",
       Rcode::kNoError,
       20,
       2},
      {"a dead one has its timeout", {{Does::kNothing}, {}}, "", Rcode::kNoError, 2000, 2},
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
       2010,
       2},
      {"TCP with another id: the next",
       {{Does::kTruncate, Does::kOtherId}, {}},
       "1u 1t 2u",
       Rcode::kNoError,
       30,
       2},
      {"letter case lost: asked once more", {{Does::kLowerCase}}, "1u 1u", Rcode::kNoError, 20, 1},
      {"a wrong guess changes nothing", {{Does::kForgeThenAnswer}}, "1u", Rcode::kNoError, 10, 1},
      {"a wrong guess, and no reply", {{Does::kOtherId}, {}}, "", Rcode::kNoError, 2000, 2},
      {"another source is not heard", {{Does::kOtherSource}, {}}, "", Rcode::kNoError, 2000, 2},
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
    simulation.Finish();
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
  EXPECT_EQ(stale.when - asked, absl::Milliseconds(1800));
  for (int i = 0; i < 100; ++i) {
    const MonotonicTime again = simulation.now();
    EXPECT_LE(simulation.AskAndRun(kWwwHost).when - again, kRepeatPatience);
    simulation.Wait(absl::Milliseconds(300));
  }

  simulation.Wait(absl::Seconds(35));
  simulation.upstream(0).udp = Does::kRefuseConnection;
  EXPECT_TRUE(simulation.AskAndRun(kWwwHost).answer->stale);
  simulation.Wait(absl::Minutes(1));
  simulation.upstream(0).udp = Does::kAnswer;
  EXPECT_FALSE(simulation.AskAndRun(kWwwHost).answer->stale) << "it came back while nobody asked";
}

TEST(Forwarder, StaleAnswersEndASecondAfterTheOutage) {
  Simulation simulation({Simulated{}});
  simulation.AskAndRun(kWwwHost);
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).udp = Does::kNothing;
  ASSERT_TRUE(simulation.AskAndRun(kWwwHost).answer->stale);
  simulation.Wait(absl::Seconds(20));
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(kProbeInterval + absl::Milliseconds(10));
  EXPECT_FALSE(simulation.AskAndRun(kWwwHost).answer->stale);
}

TEST(Forwarder, AClientThatJoinsARefreshGetsAStaleAnswer) {
  Simulation simulation({Simulated{}});
  for (uint32_t i = 0; i <= kPopularHits + 1; ++i) simulation.AskAndRun(kWwwHost);
  simulation.upstream(0).udp = Does::kNothing;
  simulation.Wait(absl::Seconds(61));
  ASSERT_EQ(simulation.forwarder().counters().renewed.value(), 1u);
  const MonotonicTime asked = simulation.now();
  const auto result = simulation.AskAndRun(kWwwHost);
  EXPECT_TRUE(result.answer->stale);
  EXPECT_EQ(result.when - asked, kStalePatience) << "7 s of silence may be a stall";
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
      simulation.Finish();
      EXPECT_EQ(simulation.open(), 0u);
    }
  }
}

TEST(Forwarder, IdenticalQuestionsShareOneQuery) {
  Simulation simulation({Simulated{}});
  std::vector<Simulation::Result> results(5000);
  for (auto& result : results) simulation.Ask(kWwwHost, result);
  Simulation::Result other;
  simulation.Ask(Ask("www.host.example.", RrType::kAaaa), other);
  simulation.Run();
  EXPECT_EQ(simulation.TakeSent(), "1u 1u");
  for (const auto& result : results) {
    ASSERT_EQ(result.calls, 1);
    ASSERT_EQ(result.answer->rcode, Rcode::kNoError);
  }
  EXPECT_EQ(simulation.forwarder().counters().coalesced.value(), results.size() - 1);
}

TEST(Forwarder, ClientsOfADeadNameMakeRoomForOthers) {
  Simulation simulation({{.silent_about = "dead"}});
  std::vector<Simulation::Result> results(kWaitersMax);
  const UpstreamQuestion dead = Ask("dead.example.");
  for (auto& result : results) simulation.Ask(dead, result);
  EXPECT_EQ(results.front().calls, 0);
  EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->rcode, Rcode::kNoError);
  for (const auto& result : results) ASSERT_EQ(result.calls, 1);
  EXPECT_EQ(simulation.forwarder().counters().dropped.value(), 1u);
}

TEST(Forwarder, AFailureThatGoesOnIsNotRememberedForLonger) {
  Simulation simulation({{Does::kServFail}});
  for (int i = 0; i < 100; ++i) {
    EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->extended_error->code,
              i == 0 ? InfoCode::kOther : InfoCode::kCachedError);
    simulation.Wait(absl::Seconds(1));
  }
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(absl::Seconds(1));
  EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, AFailedRefreshLeavesTheAnswerFresh) {
  for (const Does second : {Does::kServFail, Does::kAnswer}) {
    Simulation simulation({{}, {second}});
    for (uint32_t i = 0; i <= kPopularHits + 1; ++i) simulation.AskAndRun(kWwwHost);
    simulation.upstream(0).udp = Does::kServFail;
    simulation.Wait(absl::Seconds(56));
    ASSERT_EQ(simulation.forwarder().counters().renewed.value(), 1u);
    const auto result = simulation.AskAndRun(kWwwHost);
    EXPECT_FALSE(result.answer->stale);
    EXPECT_EQ(result.answer->answer.at(0).rdata.at(3), 1);
  }
}

TEST(Forwarder, APopularNameThatTheFirstUpstreamIgnoresWaitsOnlyOnce) {
  for (const Does second : {Does::kAnswer, Does::kNothing}) {
    Simulation simulation({Simulated{}, Simulated{}});
    simulation.AskAndRun(kWwwHost);
    simulation.Wait(absl::Seconds(100));
    simulation.upstream(0).silent_about = "www";
    simulation.upstream(1).udp = second;
    simulation.AskAndRun(kWwwHost);
    for (int i = 0; i < 100; ++i) {
      simulation.Wait(absl::Milliseconds(300));
      const MonotonicTime asked = simulation.now();
      const auto result = simulation.AskAndRun(kWwwHost);
      ASSERT_EQ(result.answer->answer.size(), 1u);
      ASSERT_LE(result.when - asked, kRepeatPatience) << i;
    }
  }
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
  simulation.Finish();
  for (const auto& result : results) ASSERT_EQ(result.calls, 1);
  EXPECT_EQ(simulation.open(), 0u);
}

TEST(Forwarder, AnUpstreamThatFailsIsHardlyWaitedForAndIsProbed) {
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
  simulation.Wait(absl::Milliseconds(500));
  simulation.TakeSent();
  EXPECT_TRUE(first.down());
  EXPECT_EQ(first.counters().down.value(), 1u);
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(ask(), "400 ms: 1u 2u 1u");
    simulation.Wait(kProbeInterval - absl::Milliseconds(400));
    EXPECT_EQ(simulation.TakeSent(), "1u") << "one probe";
  }
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(kProbeInterval);
  ask();
  simulation.Wait(absl::Seconds(1));
  simulation.TakeSent();
  EXPECT_FALSE(first.down());
  EXPECT_EQ(ask(), "10 ms: 1u") << "it is back";
  EXPECT_EQ(first.counters().down.value(), 0u);
  simulation.Finish();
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

TEST(Forwarder, TheFirstUpstreamHasItsTimeoutAndALateReplyIsCached) {
  Simulation simulation({{}, {Does::kNxDomain}});
  simulation.AskAndRun(kWwwHost);
  simulation.upstream(0).delay = absl::Milliseconds(1990);
  EXPECT_EQ(simulation.AskAndRun(Ask("slow.example.")).answer->rcode, Rcode::kNoError);
  simulation.upstream(0).delay = absl::Milliseconds(2500);
  const MonotonicTime asked = simulation.now();
  const auto denied = simulation.AskAndRun(Ask("slower.example."));
  EXPECT_EQ(denied.answer->rcode, Rcode::kNxDomain);
  EXPECT_EQ(denied.answer->authority.at(0).ttl_s, 3u);
  EXPECT_EQ(denied.when - asked, absl::Seconds(2));
  simulation.Wait(absl::Milliseconds(500));
  EXPECT_EQ(simulation.AskAndRun(Ask("slower.example.")).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, WhatAStandInDeniedIsForgottenWhenTheFirstIsBack) {
  Simulation simulation({{Does::kNothing}, {Does::kNxDomain}});
  const UpstreamQuestion wiki = Ask("wiki.corp.example.");
  EXPECT_EQ(simulation.AskAndRun(wiki).answer->rcode, Rcode::kNxDomain);
  EXPECT_EQ(simulation.AskAndRun(wiki).answer->rcode, Rcode::kNxDomain);
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(absl::Seconds(3));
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
      {"_dns.Resolver.arpa.", static_cast<RrType>(64), Rcode::kNoError, 0},
      {"resolver.arpa.", RrType::kA, Rcode::kNoError, 0},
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
