#include "agent/checks/runner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "agent/checks/testing/test_runner.h"
#include "agent/checks/testing/test_server.h"
#include "base/mutex.h"

namespace pharos::agent {
namespace {

using registry::Health;

CheckDefinition Ttl(const std::string& id, absl::Duration ttl) {
  CheckDefinition check;
  check.id = id;
  check.ttl = ttl;
  return check;
}

TEST(CheckRunner, RefusesWhatIsNoCheck) {
  TestRunner test;
  CheckDefinition timed;
  timed.tcp = "127.0.0.1:1";
  test.Do([&](CheckRunner& runner) {
    EXPECT_EQ(runner.Set({}, Health::kCritical),
              absl::InvalidArgumentError("Invalid check: TTL must be > 0 for TTL checks"));
    EXPECT_EQ(runner.Set(timed, Health::kCritical),
              absl::InvalidArgumentError(
                  "Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks"));
  });
}

TEST(CheckRunner, TakesWhatATtlCheckIsToldUntilItsTtlPasses) {
  TestRunner test;
  test.Set(Ttl("short", absl::Milliseconds(50)));
  EXPECT_EQ(test.Next("short").output, "TTL expired");
  test.Do([&](CheckRunner& runner) {
    const MonotonicTime told = MonotonicTime::Now();
    EXPECT_TRUE(runner.UpdateTtl("short", Health::kPassing, "fine").ok());
    EXPECT_GE(*runner.TtlDeadline("short"), told + absl::Milliseconds(50));
  });
  CheckReport report = test.Next("short");
  EXPECT_EQ(report.status, Health::kPassing);
  EXPECT_EQ(report.output, "fine");
  report = test.Next("short");
  EXPECT_EQ(report.status, Health::kCritical);
  EXPECT_EQ(report.output, "TTL expired (last output before timeout follows): fine");
}

TEST(CheckRunner, ARenewalThatComesBeforeTheEndOfTheDrainPreventsTheExpiry) {
  TestRunner test;
  test.Do([](CheckRunner& runner) {
    runner.SetDrain([&runner, is_first = true](const std::function<void()>& done) mutable {
      if (!std::exchange(is_first, false)) return done();
      EXPECT_TRUE(runner.UpdateTtl("short", Health::kPassing, "queued").ok());
      done();
      EXPECT_TRUE(runner.UpdateTtl("short", Health::kPassing, "next").ok());
    });
  });
  test.Set(Ttl("short", absl::Milliseconds(5)));
  EXPECT_EQ(test.Next("short").output, "queued");
  EXPECT_EQ(test.Next("short").output, "next");
  EXPECT_EQ(test.Next("short").status, Health::kCritical);
}

TEST(CheckRunner, AnAgentThatIsAlwaysLateExtendsATtlOnlyOnce) {
  int drains = 0;
  TestRunner test;
  test.Do([&drains](CheckRunner& runner) {
    runner.SetDrain([&drains](const std::function<void()>& done) {
      ++drains;
      absl::SleepFor(absl::Milliseconds(120));
      done();
    });
  });
  test.Set(Ttl("short", absl::Milliseconds(5)));
  EXPECT_EQ(test.Next("short").output, "TTL expired");
  EXPECT_EQ(drains, 2);
}

TEST(CheckRunner, EarlyRunsThatHangLeaveRoomForChecksThatAreDue) {
  TestRunner test;
  CheckDefinition check;
  check.interval = check.timeout = absl::Hours(1'000'000);
  test.Do([&check](CheckRunner& runner) {
    for (int i = 0; i <= 70; ++i) {
      check.id = std::to_string(i);
      check.args = {"sleep", i == 70 ? "0" : "600"};
      EXPECT_TRUE(runner.Set(check, Health::kCritical).ok());
      runner.RunEarly(check.id, /*goes_first=*/i == 70);
    }
  });
  EXPECT_EQ(test.Next("70").status, Health::kPassing);
  EXPECT_EQ(test.RunOnce(check).status, Health::kPassing);
  EXPECT_EQ(test.Counts().running, 8U);
}

TEST(CheckRunner, AnEarlyRunThatFailsDoesNotRaiseTheCheckToAWarning) {
  TestRunner test;
  CheckDefinition check;
  check.interval = check.timeout = absl::Hours(1'000'000);
  check.failures_before_warning = 1;
  check.failures_before_critical = 3;
  for (const char* script : {"exit 1", "exit 2"}) {
    check.id = script;
    check.args = {"sh", "-c", script};
    test.Do([&check](CheckRunner& runner) {
      EXPECT_TRUE(runner.Set(check, Health::kCritical).ok());
      runner.RunEarly(check.id, /*goes_first=*/true);
    });
    EXPECT_EQ(test.Next(check.id).status, Health::kCritical);
    test.Do([&check](CheckRunner& runner) { runner.RunAfter(check.id, absl::ZeroDuration()); });
    EXPECT_EQ(test.Next(check.id).status, Health::kWarning) << "a scheduled run counts";
  }
}

TEST(CheckRunner, ScriptsThatStartTogetherGetMoreTime) {
  TestRunner test;
  CheckDefinition check;
  check.args = {"sleep", "0.3"};
  check.interval = absl::Hours(1000);
  check.timeout = absl::Milliseconds(10);
  test.Do([&](CheckRunner& runner) {
    for (int i = 0; i < 51; ++i) {
      check.id = std::to_string(i);
      EXPECT_TRUE(runner.Set(check, Health::kCritical).ok());
      runner.RunAfter(check.id, i == 0 ? absl::ZeroDuration() : absl::Hours(1));
    }
  });
  EXPECT_EQ(test.Next("0").status, Health::kPassing);
}

TEST(CheckRunner, KeepsATtlDeadlineOfBefore) {
  TestRunner test;
  const MonotonicTime deadline = MonotonicTime::Now() + absl::Hours(1);
  test.Do([&](CheckRunner& runner) {
    EXPECT_TRUE(runner.Set(Ttl("kept", absl::Hours(2)), Health::kPassing, deadline).ok());
    EXPECT_EQ(runner.TtlDeadline("kept"), deadline);
    EXPECT_TRUE(runner
                    .Set(Ttl("past", absl::Hours(2)), Health::kPassing,
                         MonotonicTime::Now() - absl::Hours(1))
                    .ok());
    EXPECT_GT(*runner.TtlDeadline("past"), deadline);
    EXPECT_EQ(runner.TtlDeadline("unknown"), std::nullopt);
  });
}

TEST(CheckRunner, UpdatesTtlChecksOnly) {
  TestRunner test;
  CheckDefinition tcp;
  tcp.id = "tcp";
  tcp.tcp = "127.0.0.1:1";
  tcp.interval = absl::Hours(1);
  test.Set(tcp);
  test.Do([](CheckRunner& runner) {
    EXPECT_EQ(runner.UpdateTtl("x", Health::kPassing, "").code(), absl::StatusCode::kNotFound);
    EXPECT_EQ(runner.UpdateTtl("tcp", Health::kPassing, ""),
              absl::FailedPreconditionError("CheckID \"tcp\" does not have associated TTL"));
  });
}

TEST(CheckRunner, CutsWhatATtlCheckIsTold) {
  TestRunner test;
  CheckDefinition check = Ttl("long", absl::Hours(1));
  check.output_octets_max = 3;
  test.Set(check);
  test.Do([](CheckRunner& runner) {
    EXPECT_TRUE(runner.UpdateTtl("long", Health::kWarning, "abcdef").ok());
  });
  EXPECT_EQ(test.Next("long").output, "abc ... (captured 3 of 6 bytes)");
}

TEST(CheckRunner, DiscardsOutputWhenTold) {
  RunnerOptions options;
  options.discard_output = true;
  TestRunner test(options);
  test.Set(Ttl("mute", absl::Hours(1)));
  test.Do([](CheckRunner& runner) {
    EXPECT_TRUE(runner.UpdateTtl("mute", Health::kPassing, "text").ok());
  });
  EXPECT_EQ(test.Next("mute").output, "");
}

TEST(CheckRunner, LetsAnIdenticalCheckGoOnAndReplacesAnother) {
  TestRunner test;
  test.Set(Ttl("same", absl::Hours(1)));
  test.Do([](CheckRunner& runner) {
    const auto deadline = runner.TtlDeadline("same");
    EXPECT_TRUE(runner.Set(Ttl("same", absl::Hours(1)), Health::kPassing).ok());
    EXPECT_EQ(runner.TtlDeadline("same"), deadline);
    EXPECT_TRUE(runner.Set(Ttl("same", absl::Hours(9)), Health::kPassing).ok());
    EXPECT_GT(*runner.TtlDeadline("same"), *deadline + absl::Hours(7));
  });
}

TEST(CheckRunner, HoldsAStatusUntilItsThresholdIsReached) {
  ClosedPort port;
  TestRunner test;
  CheckDefinition check;
  check.id = "held";
  check.tcp = port.address();
  check.interval = absl::Milliseconds(1);
  check.failures_before_critical = 3;
  test.Do([&](CheckRunner& runner) { EXPECT_TRUE(runner.Set(check, Health::kPassing).ok()); });
  EXPECT_EQ(test.Next("held").status, Health::kPassing);
  EXPECT_EQ(test.Next("held").output, "");
  const CheckReport report = test.Next("held");
  EXPECT_EQ(report.status, Health::kCritical);
  EXPECT_THAT(report.output, testing::HasSubstr("refused"));
}

TEST(CheckRunner, ReportsAnAliasWhenItsStateChanges) {
  AliasResult state;  // Of the loop's thread.
  size_t asked = 0;
  TestRunner test({}, [&](const CheckDefinition& check) {
    EXPECT_EQ(check.alias_service, "web");
    ++asked;
    return state;
  });
  CheckDefinition alias;
  alias.id = "alias";
  alias.alias_service = "web";
  test.Set(alias);
  CheckReport report = test.Next("alias");
  EXPECT_EQ(report.status, Health::kPassing);
  EXPECT_EQ(report.output, "No checks found.");
  test.Do([&](CheckRunner& runner) {
    runner.AliasesChanged();  // To the same.
    state = {.status = Health::kCritical, .output = "Aliased check \"web\" failing: bad"};
    runner.AliasesChanged();
  });
  report = test.Next("alias");
  EXPECT_EQ(report.status, Health::kCritical);
  EXPECT_EQ(report.output, "Aliased check \"web\" failing: bad");
  test.Do([&](CheckRunner&) { EXPECT_EQ(asked, 2u); });
}

TEST(CheckRunner, RunsAThousandChecksWithinItsBounds) {
  TestServer server([](TestPeer& peer) {
    peer.Read();
    peer.Write("HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
  });
  RunnerOptions options;
  options.network_runs_max = 16;
  options.process_runs_max = 2;
  TestRunner test(options);
  constexpr int kChecks = 1000;
  test.Do([&](CheckRunner& runner) {
    for (int i = 0; i < kChecks; ++i) {
      CheckDefinition check;
      check.id = absl::StrCat(i);
      check.interval = absl::Milliseconds(500);
      check.timeout = absl::Seconds(60);
      if (i % 20 == 0) {
        check.args = {"true"};
      } else if (i % 2 == 0) {
        check.http = "http://" + server.address() + "/";
      } else {
        check.tcp = server.address();
      }
      ASSERT_TRUE(runner.Set(check, Health::kCritical).ok());
    }
  });
  for (int i = 0; i < kChecks; ++i) {
    EXPECT_EQ(test.Next(absl::StrCat(i)).status, Health::kPassing) << i;
    if (i % 100 != 0) continue;
    const RunnerCounts counts = test.Counts();
    EXPECT_LE(counts.running, 18u);
    // Beside the two that run there may be some that have ended and not been reaped.
    EXPECT_LE(counts.children, 10u);
  }
  EXPECT_GE(test.Counts().runs, 1000u);
}

TEST(CheckRunner, LeavesHalfOfTheRunsToChecksThatDidNotTimeOut) {
  RunnerOptions options;
  options.process_runs_max = 4;
  TestRunner test(options);
  constexpr int kHanging = 8;
  for (int i = 0; i < kHanging; ++i) {
    CheckDefinition check;
    check.id = absl::StrCat(i);
    check.args = {"sleep", "60"};
    check.interval = absl::Milliseconds(1);
    check.timeout = absl::Milliseconds(50);
    test.Set(check);
  }
  for (int i = 0; i < kHanging; ++i) {
    EXPECT_EQ(test.Next(absl::StrCat(i)).status, Health::kCritical);
  }
  const uint64_t runs = test.Counts().runs;
  for (RunnerCounts counts; counts.runs < runs + kHanging;) {
    counts = test.Counts();
    ASSERT_LE(counts.running, 2u);
  }
}

TEST(CheckRunner, LetsReportsChangeTheChecks) {
  ClosedPort port;
  Loop loop("checks");
  const RealClock clock;
  std::unique_ptr<CheckRunner> runner;
  Mutex mutex;
  std::condition_variable_any changed;
  int reports = 0;
  RunnerOptions options;
  options.interval_min = absl::Milliseconds(1);
  loop.PostAndWait([&] {
    runner = std::make_unique<CheckRunner>(loop, clock, options, [&](const CheckReport& report) {
      runner->Remove(report.id);
      const MutexLock lock(mutex);
      ++reports;
      changed.notify_all();
    });
    for (int i = 0; i < 50; ++i) {
      CheckDefinition check;
      check.id = absl::StrCat(i);
      check.tcp = i % 2 == 0 ? port.address() : "no address";
      check.interval = absl::Milliseconds(1);
      EXPECT_TRUE(runner->Set(check, Health::kPassing).ok());
    }
  });
  {
    const MutexLock lock(mutex);
    EXPECT_TRUE(
        changed.wait_for(mutex, std::chrono::seconds(60),
                         [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) { return reports == 50; }));
  }
  loop.PostAndWait([&] {
    EXPECT_EQ(runner->Counts().running, 0u);
    runner.reset();
  });
}

}  // namespace
}  // namespace pharos::agent
