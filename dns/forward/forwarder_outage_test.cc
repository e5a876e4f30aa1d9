// Pairs of situations that look alike to the forwarder, and need different results.
#include <gtest/gtest.h>

#include "dns/forward/special_names.h"
#include "dns/testing/forwarder_simulation.h"

namespace pharos::dns {
namespace {

// The result and its delay, such as "stale 1 100ms". A number is the upstream that gave the
// address.
std::string Timed(Simulation& simulation, const std::string& qname, RrType type = RrType::kA) {
  const MonotonicTime asked = simulation.now();
  const Simulation::Result result = simulation.AskAndRun(Ask(qname, type));
  const UpstreamAnswer& answer = *result.answer;
  std::string what = answer.rcode == Rcode::kNoError ? "NODATA" : "SERVFAIL";
  if (answer.rcode == Rcode::kNxDomain) what = "NXDOMAIN";
  if (!answer.answer.empty()) what = std::to_string(answer.answer.back().rdata.back());
  return (answer.stale ? "stale " : "") + what + " " + absl::FormatDuration(result.when - asked);
}

// Answers the names that end with one of the suffixes.
Simulated Serving(const std::vector<std::string>& suffixes, Does otherwise) {
  return {.zone = [=](const std::string& qname, Transport, uint32_t&) {
    const auto matches = [&qname](const std::string& suffix) { return qname.ends_with(suffix); };
    return std::ranges::any_of(suffixes, matches) ? Does::kAnswer : otherwise;
  }};
}

ResolverOptions WithLoopDetection(const char* zone = nullptr) {
  ResolverOptions options;
  options.loop_token = "0123456789abcdef";
  if (zone != nullptr)
    options.forward_zones = {{*Name::FromText(zone), {{Simulation::AddressOf(1)}}}};
  return options;
}

void KeepOnlyFirstRecursor(Simulation& simulation) {
  simulation.options().upstreams.resize(1);
  simulation.forwarder().Configure(simulation.options());
}

TEST(ForwarderOutage, AStoppedRecursorIsWaitedForAsLongAsAClientTries) {
  Simulation simulation({{Does::kRefuseConnection}});
  for (int i = 0; i < 2; ++i) EXPECT_EQ(Timed(simulation, "a.example."), "SERVFAIL 4.5s");
  simulation.Wait(absl::Seconds(1));
  for (int i = 0; i < 2; ++i) EXPECT_EQ(Timed(simulation, "b.example."), "SERVFAIL 10ms");
  simulation.upstream(0).udp = Does::kNothing;
  EXPECT_EQ(Timed(simulation, "b.example."), "SERVFAIL 2s") << "its host limits ICMP errors";
  simulation.upstream(0) = {.delay = absl::Milliseconds(300)};
  EXPECT_EQ(Timed(simulation, "b.example."), "1 300ms");
  simulation.upstream(0).udp = Does::kRefuseConnection;
  EXPECT_EQ(Timed(simulation, "c.example."), "SERVFAIL 4.5s") << "the next restart is bridged";
}

TEST(ForwarderOutage, ASilentRecursorThatIsLongGoneGetsOneTimeoutForAName) {
  Simulation simulation({{Does::kNothing}});
  EXPECT_EQ(Timed(simulation, "a.example."), "SERVFAIL 4.5s");
  simulation.Wait(absl::Minutes(1));
  EXPECT_EQ(Timed(simulation, "web.corp.example."), "SERVFAIL 2s");
  EXPECT_EQ(Timed(simulation, "web.corp.example."), "SERVFAIL 400ms");
}

TEST(ForwarderOutage, ADeadDomainGetsTheTimeoutAndASlowOneTheDeadline) {
  Simulation simulation({{.silent_about = "dead"}});
  EXPECT_EQ(Timed(simulation, "a.dead.example."), "SERVFAIL 4.5s");
  simulation.Wait(absl::Minutes(1));
  EXPECT_EQ(Timed(simulation, "a.dead.example."), "SERVFAIL 2s");
  EXPECT_EQ(Timed(simulation, "b.dead.example."), "SERVFAIL 4.5s") << "one name is not a domain";
  EXPECT_EQ(Timed(simulation, "c.dead.example."), "SERVFAIL 2s");
  simulation.upstream(0).delay = absl::Seconds(3);
  for (int i = 0; i < 10; ++i)
    EXPECT_EQ(Timed(simulation, absl::StrFormat("n%d.slow.example.", i)), "1 3s");
}

TEST(ForwarderOutage, ADeadNameThatIsAskedAgainAndAgainSoonFailsQuickly) {
  Simulation simulation({{.silent_about = "dead"}});
  for (int i = 0; i < 30; ++i) {
    const MonotonicTime asked = simulation.now();
    EXPECT_LE(simulation.AskAndRun(Ask("dead.example.")).when - asked,
              i < 2 ? ResolverOptions().deadline : kRepeatPatience)
        << i;
    simulation.Wait(absl::Seconds(1));
  }
}

TEST(ForwarderOutage, ARecursorWithoutUplinkIsWaitedForAndADeadOneIsNot) {
  for (const bool is_running : {true, false}) {
    Simulation simulation({is_running ? Serving({"id.server.", "corp.example.com."}, Does::kNothing)
                                      : Simulated{Does::kNothing},
                           Serving({"org."}, Does::kNxDomain)});
    EXPECT_EQ(Timed(simulation, "a.example.com."), "NXDOMAIN 2s");
    simulation.Wait(absl::Minutes(1));
    for (int i = 0; i < 10; ++i) {
      EXPECT_EQ(Timed(simulation, absl::StrFormat("a.domain%d.org.", i)),
                is_running ? "2 2s" : "2 400ms");
      EXPECT_EQ(Timed(simulation, absl::StrFormat("n%d.example.com.", i)),
                is_running ? "NXDOMAIN 2s" : "NXDOMAIN 400ms");
    }
    simulation.upstream(0).delay = absl::Milliseconds(1500);
    EXPECT_EQ(Timed(simulation, "db.corp.example.com."), is_running ? "1 1.5s" : "NXDOMAIN 400ms");
  }
}

TEST(ForwarderOutage, ARecursorHasItsTimeoutForNineSecondsOfAnyFailure) {
  for (const Does failure : {Does::kNothing, Does::kRefuseConnection}) {
    for (const bool is_long : {false, true}) {
      Simulation simulation({Simulated{}, Simulated{}});
      Timed(simulation, "a.example.");
      simulation.upstream(0).udp = failure;
      simulation.Ask(Ask("b.example."), [](const UpstreamAnswer&) {});
      simulation.Wait(absl::Milliseconds(is_long ? 9300 : 7900));
      EXPECT_EQ(simulation.forwarder().upstreams()[0]->down(), is_long);
      simulation.upstream(0) = {.delay = absl::Seconds(1)};
      EXPECT_EQ(Timed(simulation, "c.example."), is_long ? "2 400ms" : "1 1s");
      simulation.Wait(absl::Seconds(1));
      EXPECT_EQ(Timed(simulation, "d.example."), "1 1s");
    }
  }
}

TEST(ForwarderOutage, AClosedPortThatHasNeverAnsweredIsReportedAtOnce) {
  Simulation simulation({{Does::kRefuseConnection}, {}});
  EXPECT_EQ(Timed(simulation, "a.example."), "2 20ms");
  simulation.Wait(absl::Milliseconds(10));
  EXPECT_TRUE(simulation.forwarder().upstreams()[0]->down());
}

TEST(ForwarderOutage, ARouterThatIgnoresQueriesForTheRootBeatsAnOldAddress) {
  Simulation simulation({Serving({"db.example.", "id.server."}, Does::kNothing)});
  Timed(simulation, "db.example.");
  Timed(simulation, "ignored.example.");
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).delay = absl::Seconds(1);
  EXPECT_EQ(Timed(simulation, "db.example."), "1 1s");
}

TEST(ForwarderOutage, ARouterThatIgnoresAllProbesBeatsServFail) {
  Simulation simulation({Serving({"db.example."}, Does::kNothing)});
  Timed(simulation, "ignored.example.");
  simulation.Wait(absl::Seconds(100));
  ASSERT_TRUE(simulation.forwarder().upstreams()[0]->down());
  simulation.upstream(0).delay = absl::Seconds(1);
  EXPECT_EQ(Timed(simulation, "db.example."), "1 1s");
}

TEST(ForwarderOutage, OnlyAnExpiredDenialWaitsForALongerTimeout) {
  ResolverOptions options;
  options.upstream_timeout = absl::Seconds(5);
  for (const bool existed : {false, true}) {
    Simulation simulation({{existed ? Does::kAnswer : Does::kNxDomain}}, options);
    Timed(simulation, "db.example.");
    simulation.Wait(absl::Seconds(100));
    simulation.upstream(0) = {.delay = absl::Milliseconds(2500)};
    EXPECT_EQ(Timed(simulation, "db.example."), existed ? "stale 1 1.8s" : "1 2.5s");
  }
  options.upstream_timeout = absl::Seconds(4);
  Simulation simulation({{Does::kNxDomain}}, options);
  Timed(simulation, "db.example.");
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).udp = Does::kNothing;
  EXPECT_EQ(Timed(simulation, "db.example."), "stale NXDOMAIN 3.6s");
}

TEST(ForwarderOutage, AnEmptyAaaaAnswerDoesNotHoldUpStaleAddresses) {
  ResolverOptions options;
  options.upstream_timeout = absl::Seconds(5);
  Simulation simulation({Simulated{}}, options);
  simulation.upstream(0).serve = [](const UpstreamQuestion&, const auto& respond) {
    const UpstreamAnswer empty = MakeDenial(Name(), true, 60);
    respond(&empty);
  };
  for (const RrType type : {RrType::kA, RrType::kAaaa}) Timed(simulation, "db.example.", type);
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0) = {.silent_about = "db"};
  EXPECT_EQ(Timed(simulation, "db.example.", RrType::kAaaa), "stale NODATA 1.8s");
  EXPECT_EQ(Timed(simulation, "db.example."), "stale NODATA 4.5s");
}

TEST(ForwarderOutage, AReferralIsNotAnAnswerButAnEmptyAnswerIs) {
  const Record ns = MakeRecord("example. 60 IN NS ns.example.");
  const Record soa = MakeRecord("example. 60 IN SOA ns.example. root.example. 1 2 3 4 60");
  const struct {
    std::string_view shows;
    std::vector<Record> authority;
    bool authoritative, recursion_desired, is_answer;
  } kRows[] = {
      {"a referral", {ns}, false, true, false},
      {"the client wants no recursion", {ns}, false, false, true},
      {"NODATA with NS records", {soa, ns}, false, true, true},
      {"the zone's own server omits its SOA record", {ns}, true, true, true},
      {"NODATA without records", {}, false, true, true},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    Simulation simulation({Simulated{}, Simulated{}});
    simulation.upstream(0).serve = [&row](const UpstreamQuestion&, const auto& respond) {
      UpstreamAnswer answer;
      answer.rcode = Rcode::kNoError;
      answer.authoritative = row.authoritative;
      answer.authority = row.authority;
      respond(&answer);
    };
    UpstreamQuestion question = kWwwHost;
    question.recursion_desired = row.recursion_desired;
    EXPECT_EQ(simulation.AskAndRun(question).answer->answer.empty(), row.is_answer);
    KeepOnlyFirstRecursor(simulation);
    EXPECT_EQ(simulation.AskAndRun(question).answer->rcode,
              row.is_answer ? Rcode::kNoError : Rcode::kServFail);
  }
}

TEST(ForwarderOutage, AnOldDenialOfTheFallbackIsNotServedWhenBothFail) {
  Simulation simulation({{Does::kRefuseConnection}, {Does::kNxDomain}});
  Timed(simulation, "db.corp.example.");
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(absl::Seconds(100));
  Timed(simulation, "web.corp.example.");
  simulation.upstream(0).udp = simulation.upstream(1).udp = Does::kServFail;
  EXPECT_TRUE(Timed(simulation, "db.corp.example.").starts_with("SERVFAIL"));
}

TEST(ForwarderOutage, DeadNamesDoNotHideTheirDomainAtARecursorWithoutUplink) {
  Simulation simulation(
      {Serving({"id.server.", "db.corp.example."}, Does::kNothing), {Does::kNxDomain}});
  for (int i = 0; i < 4; ++i) Timed(simulation, absl::StrFormat("dead%d.corp.example.", i));
  simulation.Wait(absl::Seconds(3));
  simulation.upstream(0).delay = absl::Milliseconds(150);
  EXPECT_EQ(Timed(simulation, "db.corp.example."), "1 150ms");
}

TEST(ForwarderOutage, ARestartIsBridgedInADomainWithDeadNames) {
  Simulation simulation({{.silent_about = "dead"}});
  for (int i = 0; i < 3; ++i) Timed(simulation, absl::StrFormat("dead%d.corp.example.", i));
  simulation.Wait(absl::Seconds(10));
  simulation.upstream(0).udp = Does::kRefuseConnection;
  simulation.After(absl::Seconds(3), [&] { simulation.upstream(0).udp = Does::kAnswer; });
  EXPECT_EQ(simulation.AskAndRun(Ask("db.corp.example.")).answer->rcode, Rcode::kNoError);
}

TEST(ForwarderOutage, ALaterRecursorsErrorWaitsForOneWithoutUplink) {
  Simulation simulation(
      {Serving({"id.server.", "corp.example."}, Does::kNothing), {Does::kServFail}});
  Timed(simulation, "example.org.");
  simulation.Wait(absl::Minutes(1));
  simulation.upstream(0).delay = absl::Milliseconds(1500);
  EXPECT_EQ(Timed(simulation, "db.corp.example."), "1 1.5s");
}

TEST(ForwarderOutage, AStaleAnswerIsQuickAndEndsWithTheFailure) {
  Simulation simulation({Simulated{}});
  Timed(simulation, "api.example.");
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).silent_about = "api";
  EXPECT_EQ(Timed(simulation, "api.example."), "stale 1 1.8s");
  for (int i = 0; i < 10; ++i) {
    simulation.Wait(absl::Seconds(20));
    const MonotonicTime asked = simulation.now();
    EXPECT_LE(simulation.AskAndRun(Ask("api.example.")).when - asked, kRepeatPatience);
  }
  simulation.upstream(0) = {.delay = absl::Seconds(1)};
  simulation.Wait(absl::Seconds(5));
  EXPECT_EQ(Timed(simulation, "api.example."), "1 0");
}

TEST(ForwarderOutage, QueriesInTheBackgroundAreLimitedAndEnd) {
  Simulation simulation({Simulated{}});
  for (const char* const silent_about : {"", "example", "example"}) {
    simulation.upstream(0).silent_about = silent_about;
    for (size_t i = 0; i < kRechecksMax + 10; ++i)
      simulation.Ask(Ask(absl::StrFormat("n%d.example.", i)), [](const UpstreamAnswer&) {});
    simulation.Wait(absl::Seconds(20));
    EXPECT_EQ(simulation.forwarder().in_flight(), *silent_about == 0 ? 0 : kRechecksMax);
    simulation.Wait(absl::Seconds(50));
    EXPECT_EQ(simulation.forwarder().in_flight(), 0u);
  }
}

TEST(ForwarderOutage, AStaleAnswerWaitsForALaterRecursorsNewAddress) {
  for (const Does second : {Does::kAnswer, Does::kNxDomain}) {
    Simulation simulation({{}, {second}});
    Timed(simulation, "api.example.");
    simulation.Wait(absl::Seconds(100));
    simulation.upstream(0).udp = Does::kNothing;
    EXPECT_EQ(Timed(simulation, "api.example."), second == Does::kAnswer ? "2 2s" : "stale 1 1.8s");
  }
}

TEST(ForwarderOutage, ALaterRecursorsDenialIsServedStaleOnlyInTheSameFailure) {
  for (const bool recovers : {false, true}) {
    Simulation simulation({{Does::kServFail}, {Does::kNxDomain}});
    Timed(simulation, "web.corp.example.");
    simulation.Wait(absl::Seconds(100));
    if (recovers) {
      simulation.upstream(0).udp = Does::kAnswer;
      Timed(simulation, "other.example.");
      simulation.upstream(0).udp = Does::kNothing;
    }
    simulation.upstream(1).udp = Does::kNothing;
    EXPECT_EQ(Timed(simulation, "web.corp.example."),
              recovers ? "SERVFAIL 4.5s" : "stale NXDOMAIN 1.8s");
  }
}

TEST(ForwarderOutage, ANameThatKeepsItsAddressIsNotDeniedForAnotherType) {
  Simulation simulation({{}, {Does::kNxDomain}});
  Timed(simulation, "db.corp.example.");
  simulation.Wait(absl::Seconds(100));
  simulation.upstream(0).udp = Does::kRefuseConnection;
  EXPECT_EQ(Timed(simulation, "db.corp.example.", RrType::kAaaa), "NODATA 30ms");
  EXPECT_EQ(Timed(simulation, "db.corp.example."), "stale 1 30ms");
  EXPECT_EQ(simulation.AskAndRun(Ask("no.corp.example.", RrType::kAaaa)).answer->rcode,
            Rcode::kNxDomain);
}

TEST(ForwarderOutage, ADeletedNameStaysDeniedDespiteItsOldAddress) {
  Simulation simulation({{}, {Does::kNxDomain}});
  Timed(simulation, "db.corp.example.");
  for (const Does first : {Does::kNxDomain, Does::kRefuseConnection, Does::kRefuseConnection}) {
    simulation.Wait(absl::Seconds(100));
    simulation.upstream(0).udp = first;
    EXPECT_EQ(simulation.AskAndRun(Ask("db.corp.example.", RrType::kAaaa)).answer->rcode,
              Rcode::kNxDomain);
  }
}

TEST(ForwarderOutage, AZoneIsReportedUntilItsServerIsBack) {
  Simulation simulation({{}, {Does::kRefuseConnection}}, WithLoopDetection("lan."));
  for (const char* const name : {"a.lan.", "b.lan."}) Timed(simulation, name);
  EXPECT_EQ(simulation.forwarder().ListZones(simulation.now()).at(0).problem,
            "none of its servers is responding");
  simulation.upstream(1).udp = Does::kAnswer;
  simulation.Wait(absl::Seconds(1));
  EXPECT_EQ(simulation.forwarder().ListZones(simulation.now()).at(0).problem, "");
}

TEST(ForwarderOutage, AZonesServerMayForwardOtherNamesToUs) {
  Simulation simulation({{}, Serving({"cluster.local."}, Does::kForwardToUs)},
                        WithLoopDetection("cluster.local."));
  KeepOnlyFirstRecursor(simulation);
  simulation.upstream(1).silent_about = "lost";
  Timed(simulation, "lost.cluster.local.");
  simulation.upstream(1).delay = absl::Seconds(1);
  EXPECT_EQ(Timed(simulation, "web.cluster.local."), "2 1s");
  EXPECT_EQ(simulation.forwarder().upstreams()[1]->counters().looping.value(), 0u);
  EXPECT_EQ(simulation.forwarder().ListZones(simulation.now()).at(0).problem, "");
}

TEST(ForwarderOutage, ALoopWithinAZoneEndsAndSparesTheNamesThatItsServerKnows) {
  Simulation simulation({{}, Serving({"known.lan."}, Does::kForwardToUs)},
                        WithLoopDetection("lan."));
  KeepOnlyFirstRecursor(simulation);
  Timed(simulation, "a.lan.");
  EXPECT_LT(simulation.now() - kStartTime, absl::Seconds(1));
  EXPECT_EQ(Timed(simulation, "b.lan."), "SERVFAIL 100ms");
  EXPECT_TRUE(simulation.forwarder()
                  .ListZones(simulation.now())
                  .at(0)
                  .problem.ends_with("back to this agent"));
  EXPECT_EQ(simulation.forwarder().upstreams()[1]->counters().looping.value(), 1u);
  EXPECT_EQ(Timed(simulation, "known.lan."), "2 10ms");
}

TEST(ForwarderOutage, ARecursorThatLoopsAnswersItsOwnNames) {
  Simulation simulation({Serving({"lan.", "cached.example."}, Does::kForwardToUs),
                         Serving({"example."}, Does::kNxDomain)},
                        WithLoopDetection());
  Timed(simulation, "a.example.");
  ASSERT_TRUE(simulation.forwarder().upstreams()[0]->looping());
  EXPECT_EQ(Timed(simulation, "db.lan."), "1 20ms");
  EXPECT_EQ(Timed(simulation, "cached.example."), "2 10ms") << "the first may have it from us";
  EXPECT_EQ(Timed(simulation, "b.example."), "2 100ms");
  simulation.Wait(absl::Seconds(10));
  EXPECT_EQ(Timed(simulation, "b.example."), "2 10ms") << "it is known to loop";
}

TEST(ForwarderOutage, ARecursorThatLoopsDoesNotBeatASlowOneWithACopyOrADenial) {
  Simulation simulation({Serving({"cached.example."}, Does::kForwardToUs), {}},
                        WithLoopDetection());
  Timed(simulation, "a.example.");
  ASSERT_TRUE(simulation.forwarder().upstreams()[0]->looping());
  simulation.upstream(1).delay = absl::Milliseconds(500);
  EXPECT_EQ(Timed(simulation, "cached.example."), "2 500ms");

  simulation.upstream(0).serve = [](const UpstreamQuestion&, const auto& respond) {
    UpstreamAnswer answer;
    answer.rcode = Rcode::kNxDomain;
    answer.authoritative = true;
    respond(&answer);
  };
  EXPECT_EQ(Timed(simulation, "nas.corp.example."), "2 500ms");
  simulation.upstream(1).udp = Does::kRefuseConnection;
  simulation.After(absl::Seconds(1), [&] { simulation.upstream(1).udp = Does::kAnswer; });
  EXPECT_TRUE(Timed(simulation, "db.corp.example.").starts_with("2 ")) << "also during a restart";
}

TEST(ForwarderOutage, ADeletedNameEndsWithItsCopyAtARecursorThatLoops) {
  Simulation simulation({Serving({"deleted.example."}, Does::kForwardToUs), {Does::kNxDomain}},
                        WithLoopDetection());
  Timed(simulation, "a.example.");
  ASSERT_TRUE(simulation.forwarder().upstreams()[0]->looping());
  EXPECT_TRUE(Timed(simulation, "deleted.example.").starts_with("1 "));
  simulation.upstream(0) = {Does::kForwardToUs};
  simulation.Wait(absl::Seconds(100));
  EXPECT_TRUE(Timed(simulation, "deleted.example.").starts_with("NXDOMAIN"));
}

TEST(ForwarderOutage, OurOwnReverseNameDoesNotReturnFromTheCacheOfARecursorThatLoops) {
  Simulation simulation({{.loops_below = "10.in-addr.arpa."}}, WithLoopDetection());
  Timed(simulation, "www.example.");
  ASSERT_TRUE(Timed(simulation, "1.0.0.10.in-addr.arpa.", RrType::kPtr).starts_with("NXDOMAIN"));
  for (const bool is_authoritative : {false, true}) {
    simulation.upstream(0).serve = [=](const UpstreamQuestion& question, const auto& respond) {
      if (question.qtype != RrType::kPtr) return;
      UpstreamAnswer answer;
      answer.rcode = Rcode::kNoError;
      answer.answer = {MakeRecord(question.qname.ToText() + " 10 IN PTR db.service.consul.")};
      answer.authoritative = is_authoritative;
      respond(&answer);
    };
    const auto result = simulation.AskAndRun(
        Ask(is_authoritative ? "2.0.0.10.in-addr.arpa." : "3.0.0.10.in-addr.arpa.", RrType::kPtr));
    EXPECT_EQ(result.answer->rcode, is_authoritative ? Rcode::kNoError : Rcode::kNxDomain);
  }
}

TEST(ForwarderOutage, ARestartIsBridgedBesideARecursorThatLoops) {
  Simulation simulation({{Does::kForwardToUs}, {}}, WithLoopDetection());
  Timed(simulation, "a.example.");
  simulation.upstream(1).udp = Does::kRefuseConnection;
  simulation.After(absl::Seconds(2), [&] { simulation.upstream(1).udp = Does::kAnswer; });
  EXPECT_EQ(simulation.AskAndRun(kWwwHost).answer->rcode, Rcode::kNoError);
}

TEST(ForwarderOutage, ADenialFromAnEarlierOutageDoesNotBeatASlowRecursor) {
  Simulation simulation({{Does::kRefuseConnection}, {Does::kNxDomain}});
  Timed(simulation, "db.corp.example.");
  simulation.upstream(0).udp = Does::kAnswer;
  simulation.Wait(absl::Seconds(100));
  Timed(simulation, "web.corp.example.");
  simulation.upstream(0).delay = absl::Milliseconds(1900);
  EXPECT_EQ(Timed(simulation, "db.corp.example."), "1 1.9s");
}

TEST(ForwarderOutage, AQueryThatReturnsInItsOwnSpellingEndsAtOnce) {
  Simulation simulation({{Does::kForwardToUs}}, WithLoopDetection());
  Timed(simulation, "a.example.");
  Simulation::Result client, other, returned;
  simulation.Ask(kWwwHost, client);
  const UpstreamQuestion sent{simulation.last_sent_qname()};
  simulation.Ask(kWwwHost, other);
  EXPECT_EQ(client.calls + other.calls, 0);
  simulation.Ask(sent, returned);
  EXPECT_EQ(client.calls + other.calls + returned.calls, 3);
}

}  // namespace
}  // namespace pharos::dns
