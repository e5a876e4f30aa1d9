// How the forwarder learns what its upstreams lack, and which of them it must not ask.
#include <gtest/gtest.h>

#include "dns/testing/forwarder_simulation.h"

namespace pharos::dns {
namespace {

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

std::optional<Rcode> FailureOf(Simulation& simulation, size_t index = 0) {
  return simulation.forwarder().upstreams()[index]->Failure(simulation.now());
}

// Names that begin with `broken` get the error.
Simulated FailsBrokenNames(Does error) {
  return {.zone = [error](const std::string& qname, Transport, uint32_t&) {
    return qname.starts_with("broken") ? error : Does::kAnswer;
  }};
}

// Asks for one name after the other, with its number in place of `#`.
void AskEach(Simulation& simulation, std::string_view pattern, int count) {
  for (int i = 0; i < count; ++i) {
    std::string name(pattern);
    Simulation::Result result;
    simulation.Ask(Ask(name.replace(name.find('#'), 1, std::to_string(i))), result);
    simulation.Wait(absl::Milliseconds(100));
    ASSERT_EQ(result.calls, 1) << name;
  }
}

TEST(Forwarder, AnUpstreamThatGivesOnlyErrorsIsFailingUntilItAnswers) {
  for (const auto& [does, rcode] :
       {std::pair(Does::kServFail, Rcode::kServFail), {Does::kRefused, Rcode::kRefused}}) {
    Simulation simulation({{does}, {does}});
    AskEach(simulation, "n#.example.com.", 8);
    for (const size_t index : {0, 1}) {
      EXPECT_EQ(FailureOf(simulation, index), rcode);
      EXPECT_EQ(simulation.forwarder().upstreams()[index]->counters().failures.value(), 8u);
    }
    simulation.upstream(0).udp = Does::kAnswer;
    AskEach(simulation, "good#.example.com.", 1);
    EXPECT_EQ(FailureOf(simulation), std::nullopt);
  }
}

TEST(Forwarder, ErrorsAfterAGoodAnswerMustConcernMoreThanOneDomain) {
  const struct {
    const char *shows, *pattern;
    int count, wait_s;
    bool is_failing;
  } kRows[] = {
      {"one broken domain", "broken.n#.example.org.", 50, 20, false},
      {"a broken subdomain of the answered one", "broken#.sub.example.com.", 50, 20, false},
      {"many domains, just after an answer", "broken.d#.org.", 50, 0, false},
      {"a few errors", "broken.d#.org.", 4, 20, false},
      {"many domains", "broken.d#.org.", 5, 9, true},
      {"errors long ago", "broken.d#.org.", 5, 31, false},
      {"the domain that worked", "broken#.example.com.", 5, 9, true},
      {"a long run", "broken.n#.example.org.", 500, 0, true},
  };
  for (const auto& row : kRows) {
    Simulation simulation({FailsBrokenNames(Does::kServFail)});
    AskEach(simulation, "good#.example.com.", 1);
    AskEach(simulation, row.pattern, row.count);
    simulation.Wait(absl::Seconds(row.wait_s));
    EXPECT_EQ(FailureOf(simulation).has_value(), row.is_failing) << row.shows;
  }
}

TEST(Forwarder, RefusalsOfOneDomainAreEnoughOnceNothingElseIsAnswered) {
  Simulation simulation({FailsBrokenNames(Does::kRefused)});
  AskEach(simulation, "good#.example.com.", 1);
  AskEach(simulation, "broken.n#.example.org.", 8);
  EXPECT_EQ(FailureOf(simulation), std::nullopt);
  simulation.Wait(ErrorRun::kQuietMin);
  EXPECT_EQ(FailureOf(simulation), Rcode::kRefused);
  simulation.Wait(absl::Hours(1));
  EXPECT_EQ(FailureOf(simulation), Rcode::kRefused);
}

TEST(Forwarder, AFallbackThatGetsOnlyBrokenNamesIsNotFailing) {
  for (const Does error : {Does::kServFail, Does::kRefused}) {
    Simulation simulation({FailsBrokenNames(error), FailsBrokenNames(error)});
    for (int round = 0; round < 10; ++round) {
      AskEach(simulation, absl::StrFormat("good#.r%d.com.", round), 1);
      AskEach(simulation, absl::StrFormat("broken.r%d-#.org.", round), 20);
      EXPECT_EQ(FailureOf(simulation, 0), std::nullopt);
      EXPECT_EQ(FailureOf(simulation, 1), std::nullopt);
    }
  }
}

TEST(Forwarder, AFallbackThatAloneRefusesQueriesIsFailing) {
  Simulation simulation({FailsBrokenNames(Does::kServFail), {Does::kRefused}});
  for (int round = 0; round < 10; ++round) {
    AskEach(simulation, absl::StrFormat("good#.r%d.com.", round), 1);
    AskEach(simulation, absl::StrFormat("broken.r%d-#.org.", round), 1);
    simulation.Wait(absl::Seconds(1));
  }
  EXPECT_EQ(FailureOf(simulation, 0), std::nullopt);
  EXPECT_EQ(FailureOf(simulation, 1), Rcode::kRefused);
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

TEST(Forwarder, GivesStaleAnswersQuicklyWhereAllAreDown) {
  Simulation simulation({Simulated{}});
  simulation.AskAndRun(kWwwHost);
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).udp = Does::kNothing;
  simulation.AskAndRun(Ask("other.example."));
  simulation.Wait(absl::Seconds(5));
  const MonotonicTime asked = simulation.now();
  const auto stale = simulation.AskAndRun(kWwwHost);
  EXPECT_TRUE(stale.answer->stale);
  EXPECT_EQ(stale.when - asked, absl::Milliseconds(400));
  simulation.Finish();
  EXPECT_EQ(simulation.open(), 0u);
}

TEST(Forwarder, AnOptionalQueryWaitsOnlyForTheTimeout) {
  Simulation simulation({{Does::kNothing}});
  const auto ask = [&](const UpstreamQuestion& question) {
    const MonotonicTime asked = simulation.now();
    Simulation::Result result;
    simulation.Ask(question, result, true);
    simulation.Run(MonotonicTime::InfiniteFuture(), &result.calls);
    EXPECT_EQ(result.answer->rcode, Rcode::kServFail);
    return result.when - asked;
  };
  EXPECT_EQ(ask(kWwwHost), absl::Seconds(2));
  simulation.Wait(absl::Seconds(1));
  EXPECT_EQ(ask(Ask("other.example.")), absl::Milliseconds(400)) << "it is down";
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
  simulation.Wait(absl::Seconds(5));
  const std::string sent = simulation.TakeSent();
  EXPECT_EQ(sent.find_first_not_of("1s "), std::string::npos) << sent << ": sent in the clear";
  EXPECT_TRUE(simulation.forwarder().upstreams()[0]->down());
}

TEST(Forwarder, AnUpstreamThatAsksUsIsFoundOutAndHardlyWaitedFor) {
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
  EXPECT_EQ(simulation.TakeSent(), "1u 2u");

  simulation.upstream(0).udp = Does::kNxDomain;  // To the probe, too.
  simulation.Wait(UpstreamHealth::kLoopProbeInterval);
  simulation.AskAndRun(Ask("b.example."));
  EXPECT_EQ(simulation.TakeSent(), "1u 2u") << "the probe goes beside the question";
  simulation.AskAndRun(Ask("d.example."));
  EXPECT_EQ(simulation.TakeSent(), "1u 1u") << "it asks us no more; the second checks the case";
  simulation.Finish();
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
  EXPECT_EQ(next.when - asked, absl::Milliseconds(100)) << "time for a name that it serves itself";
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

TEST(Forwarder, AnUpstreamThatAsksUsAboutOneZoneIsHardlyWaitedForThere) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  Simulation simulation({{.loops_below = "10.in-addr.arpa."}}, options);
  simulation.AskAndRun(kWwwHost);
  const auto first = simulation.AskAndRun(Ask("2.0.0.10.in-addr.arpa.", RrType::kPtr));
  EXPECT_EQ(first.answer->rcode, Rcode::kNxDomain);
  const MonotonicTime asked = simulation.now();
  const auto next = simulation.AskAndRun(Ask("3.1.2.10.in-addr.arpa.", RrType::kPtr));
  EXPECT_EQ(next.answer->rcode, Rcode::kNxDomain);
  EXPECT_EQ(next.when - asked, absl::Milliseconds(100)) << "time for a name that it serves itself";
  EXPECT_EQ(simulation.AskAndRun(Ask("other.example.")).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, ADomainIsAskedForAgainSoonAfterItsLoopEnds) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  Simulation simulation({{.loops_below = "corp.example."}}, options);
  simulation.AskAndRun(kWwwHost);
  ASSERT_EQ(simulation.AskAndRun(Ask("a.corp.example.")).answer->rcode, Rcode::kNxDomain);
  simulation.upstream(0).loops_below.clear();
  simulation.Wait(UpstreamHealth::kLoopingZoneRecheck);
  simulation.AskAndRun(Ask("b.corp.example."));
  simulation.Wait(absl::Milliseconds(10));
  EXPECT_EQ(simulation.AskAndRun(Ask("b.corp.example.")).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, ALoopOfAllNamesDeniesNone) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  // As unbound does, it answers `test.` itself and forwards the rest to us.
  Simulation simulation({{.zone =
                              [](const std::string& qname, Transport, uint32_t&) {
                                return qname.ends_with("test.") ? Does::kNxDomain
                                                                : Does::kForwardToUs;
                              }}},
                        options);
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(simulation.AskAndRun(Ask("www.example.")).answer->rcode, Rcode::kServFail);
    simulation.Wait(UpstreamHealth::kLoopProbeInterval);
    EXPECT_TRUE(simulation.forwarder().upstreams()[0]->looping());
  }
}

TEST(Forwarder, ProbesThatComeBackByChanceProveNoLoop) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  Simulation simulation({{.stray_percent = 35}}, options);
  for (int i = 0; i < 500; ++i) {
    const auto result = simulation.AskAndRun(Ask(absl::StrFormat("www.site%d.example.", i)));
    ASSERT_NE(result.answer->rcode, Rcode::kNxDomain) << i;
    ASSERT_FALSE(simulation.forwarder().upstreams()[0]->looping()) << i;
  }
}

TEST(Forwarder, AnUpstreamStaysUpThoughAllItsNamesHaveDied) {
  Simulation simulation({Simulated{}, Simulated{}});
  simulation.AskAndRun(kWwwHost);
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).silent_about = "www.host";
  simulation.AskAndRun(kWwwHost);
  simulation.Wait(absl::Seconds(1));
  EXPECT_FALSE(simulation.forwarder().upstreams()[0]->down());
}

TEST(Forwarder, AnUpstreamThatIgnoresProbesAndDeadNamesIsStillWaitedFor) {
  const auto without_root = [](const std::string& qname, Transport, uint32_t&) {
    return qname == "." ? Does::kNothing : Does::kAnswer;
  };
  Simulation simulation({{.silent_about = "dead", .zone = without_root}, {Does::kNxDomain}});
  simulation.AskAndRun(kWwwHost);
  simulation.AskAndRun(Ask("dead.example."));
  simulation.Wait(absl::Seconds(10));
  EXPECT_FALSE(simulation.forwarder().upstreams()[0]->down());
  simulation.upstream(0).delay = absl::Milliseconds(1500);
  EXPECT_EQ(simulation.AskAndRun(Ask("wiki.corp.example.")).answer->rcode, Rcode::kNoError);
}

TEST(Forwarder, ASlowUpstreamByTlsIsHeardAndKeepsItsConnection) {
  Simulation simulation({{.tcp = Does::kAnswer, .delay = absl::Milliseconds(1500), .tls = true}});
  for (int i = 0; i < 5; ++i) {
    const MonotonicTime asked = simulation.now();
    const auto result = simulation.AskAndRun(LongName(i));
    EXPECT_EQ(result.answer->rcode, Rcode::kNoError);
    EXPECT_LE(result.when - asked, absl::Milliseconds(1600));
  }
  EXPECT_LE(simulation.forwarder().upstreams()[0]->connection(), 1u);
}

TEST(Forwarder, AnUpstreamThatIsSlowerThanTheTimeoutStopsGoingDown) {
  Simulation simulation({Simulated{}});
  simulation.AskAndRun(kWwwHost);
  simulation.upstream(0).delay = absl::Seconds(3);
  for (int i = 0; i < 10; ++i) simulation.AskAndRun(LongName(i));
  Simulation::Result result;
  simulation.Ask(LongName(10), result);
  simulation.Wait(absl::Milliseconds(2900));
  EXPECT_FALSE(simulation.forwarder().upstreams()[0]->down());
  EXPECT_GT(simulation.forwarder().upstreams()[0]->RoundTrip(), absl::Milliseconds(400));
  simulation.Run();
}

TEST(Forwarder, AStalledTlsConnectionIsReplaced) {
  Simulation simulation({{.tcp = Does::kAnswer, .tls = true}});
  simulation.AskAndRun(kWwwHost);
  simulation.StallConnection(0);
  const MonotonicTime asked = simulation.now();
  const auto result = simulation.AskAndRun(Ask("other.example."));
  EXPECT_EQ(result.answer->rcode, Rcode::kNoError);
  EXPECT_EQ(result.when - asked, kTlsRetransmitAfter + absl::Milliseconds(10));
  EXPECT_FALSE(simulation.forwarder().upstreams()[0]->down());
}

}  // namespace
}  // namespace pharos::dns
