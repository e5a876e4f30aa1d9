// Programs' whole lookups while recursors have faults. LookupJudge has the rules, which are the
// same for every test. PHAROS_FORWARDER_SEEDS sets the number of random sites.
#include <gtest/gtest.h>

#include "base/log/log.h"
#include "dns/testing/lookup_judge.h"

namespace pharos::dns {
namespace {

class Lookups : public testing::Test {
 protected:
  using Fault = Site::Fault;

  void SetUp() override { SetLogLevel(LogLevel::kError); }
  void TearDown() override { SetLogLevel(LogLevel::kInfo); }

  void Add(Site::Server server, Fault::Kind kind, int from_s = 1, int until_s = 3600) {
    site_.faults.push_back({server, kind, absl::Seconds(from_s), absl::Seconds(until_s)});
  }

  // Runs the programs with each library, and returns how many lookups failed.
  int Judge(std::vector<SimulatedProgram> programs) {
    int failed = 0;
    for (const Stub::Library library : {Stub::kGlibc, Stub::kMusl, Stub::kGo}) {
      SCOPED_TRACE(kLibraries[library]);
      for (SimulatedProgram& program : programs) program.stub.library = library;
      failed += LookupJudge(site_).Run(programs, absl::Seconds(45));
    }
    return failed;
  }

  static constexpr std::array kLibraries = {"glibc", "musl", "Go"};
  const Stub searching_{.search = {"corp.example.", "service.consul."}};
  Site site_;
};

TEST_F(Lookups, FindEveryKindOfName) {
  EXPECT_EQ(Judge({{.name = "web", .stub = searching_},
                   {.name = "db", .stub = searching_},
                   {"www.public.example"},
                   {"host.lan"}}),
            0);
}

TEST_F(Lookups, OutlastARecursorsRestart) {
  Add(Site::kFirst, Fault::kStopped, 5, 8);
  EXPECT_EQ(Judge({{"www*.public.example", absl::Seconds(1)}}), 0);
}

TEST_F(Lookups, OutlastALostPacketToAZoneServerThatForwardsBack) {
  Add(Site::kZoneServer, Fault::kForwardsBack, 0);
  Add(Site::kZoneServer, Fault::kLosesPacket);
  Judge({{"host*.lan"}});
}

TEST_F(Lookups, FindInternalNamesAtARecursorThatForwardsBack) {
  site_ = {.has_second = true, .internal_delay = absl::Milliseconds(250)};
  Add(Site::kFirst, Fault::kForwardsBack, 0);
  Judge({{"db*.corp.example"}, {"www*.public.example"}});
}

TEST_F(Lookups, FindInternalNamesAtARecursorWithoutUplink) {
  for (const Fault::Kind kind : {Fault::kNoUplink, Fault::kNoUplinkNoChaos}) {
    site_ = {.has_second = true, .internal_delay = absl::Milliseconds(250)};
    Add(Site::kFirst, kind, 15);
    Judge({{"db*.corp.example", absl::Seconds(21)},
           {"www*.public.example", absl::Milliseconds(500)}});
  }
}

TEST_F(Lookups, FindInternalNamesAtTheEndOfAStall) {
  for (const int length_s : {1, 4, 8}) {
    SCOPED_TRACE(length_s);
    site_ = {.has_second = true};
    Add(Site::kFirst, Fault::kStalled, 1, 1 + length_s);
    const int failed = LookupJudge(site_).Run(
        {{.name = "db*.corp.example.", .pause = absl::Milliseconds(250), .overlaps = true},
         {"www*.public.example.", absl::Milliseconds(500)}},
        absl::Seconds(10));
    EXPECT_EQ(failed, std::max(0, (length_s - 2) * 4 + 1))
        << "those that wait for the whole timeout";
  }
}

TEST_F(Lookups, CacheAnAliasIntoAForwardZone) {
  Add(Site::kFirst, Fault::kSilent, 20);
  Judge({{"files.cloud.example"}, {"files.service.consul"}});
}

TEST_F(Lookups, AreHardlyDelayedByADeadFirstRecursor) {
  site_.has_second = true;
  Add(Site::kFirst, Fault::kSilent, 0);
  Judge({{.name = "web",
          .stub = {.search = {"site.corp.example.", "corp.example.", "service.consul."}}}});
}

TEST_F(Lookups, GetAStaleAnswerBeforeTheyGiveUp) {
  site_ = {.has_second = true, .ttl_s = 1};
  Add(Site::kFirst, Fault::kDeadDomain);
  Add(Site::kSecond, Fault::kDeadDomain);
  Judge({{.name = "www.partner.example.", .stub = {.timeout_s = 2, .attempts = 1}}});
}

TEST_F(Lookups, AreNotDelayedByARecursorThatStoppedLongAgo) {
  Add(Site::kFirst, Fault::kStopped);
  Judge({{"www*.public.example", absl::Seconds(1)},
         {.name = "web", .stub = searching_, .from = absl::Seconds(16)}});
}

TEST_F(Lookups, DoNotWaitForADeadNameEveryTime) {
  Add(Site::kFirst, Fault::kDeadDomain, 0);
  Judge({{"www.partner.example.", absl::Seconds(1), {.attempts = 1}}});
}

TEST_F(Lookups, GetAStaleDenialOfTheSecondRecursorIfTheFirstRefuses) {
  site_.has_second = true;
  Add(Site::kFirst, Fault::kRefusesNames, 0);
  Add(Site::kSecond, Fault::kSilent);
  Judge({{.name = "web", .stub = {.search = {"public.example.", "service.consul."}}}});
}

TEST_F(Lookups, KeepAnInternalNameThatTheSecondRecursorDenies) {
  site_ = {.has_second = true, .ttl_s = 1};
  Add(Site::kFirst, Fault::kStopped);
  Judge({{"db.corp.example"}});
}

TEST_F(Lookups, DoNotKeepDnsmasqFull) {
  for (const Fault::Kind kind : {Fault::kStopped, Fault::kDeadDomain}) {
    LookupJudge({.faults = {{Site::kFirst, kind}}})
        .Run({{.name = "www*.partner.example.",
               .pause = absl::Milliseconds(40),
               .stub = {.attempts = 1},
               .behind_dnsmasq = true,
               .overlaps = true},
              {.name = "web.service.consul",
               .pause = absl::Milliseconds(330),
               .behind_dnsmasq = true}},
             absl::Seconds(22));
  }
}

class LookupsSeed : public Lookups, public testing::WithParamInterface<int> {
 protected:
  template <typename T>
  T Pick(std::initializer_list<T> choices) {
    return choices.begin()[random_.Below(static_cast<uint32_t>(choices.size()))];
  }

  void AddFault(Site::Server server, Fault::Kind kind, int from_s, int until_s) {
    constexpr std::array kKinds = {
        "stopped",     "silent",        "refuses names",  "no uplink", "no uplink, no CHAOS",
        "dead domain", "forwards back", "loses a packet", "stalled"};
    if (server == Site::kSecond && !site_.has_second) return;
    Add(server, kind, from_s, until_s);
    absl::StrAppendFormat(&story_, "\nserver %d from %d s to %d s: %s", server, from_s, until_s,
                          kKinds[kind]);
  }

  void MakeSite() {
    site_ = {Pick({false, true, true}), Pick<uint32_t>({1, 10, 300}),
             absl::Milliseconds(Pick({10, 250}))};
    story_ = absl::StrFormat("%d recursors, TTL %d s, internal names take %s", 1 + site_.has_second,
                             site_.ttl_s, absl::FormatDuration(site_.internal_delay));
    for (int from_s = Pick({1, 10}); from_s < 100; from_s += Pick({15, 30, 60})) {
      const Fault::Kind kind =
          Pick({Fault::kStopped, Fault::kStopped, Fault::kSilent, Fault::kSilent, Fault::kNoUplink,
                Fault::kNoUplinkNoChaos, Fault::kDeadDomain, Fault::kLosesPacket, Fault::kStalled,
                Fault::kStalled, Fault::kStalled});
      const int until_s =
          from_s + (kind == Fault::kStalled ? Pick({1, 2, 3, 4, 5, 6, 7, 8}) : Pick({2, 25, 50}));
      const bool hits_both = kind == Fault::kDeadDomain || random_.Below(5) == 0;
      if (hits_both) AddFault(Site::kSecond, kind, from_s, until_s);
      AddFault(hits_both ? Site::kFirst
                         : Pick({Site::kFirst, Site::kFirst, Site::kSecond, Site::kZoneServer}),
               kind, from_s, until_s);
    }
    for (const Site::Server server : {Site::kFirst, Site::kZoneServer}) {
      if (random_.Below(3) != 0) continue;
      const Fault::Kind kind = Pick({Fault::kForwardsBack, Fault::kRefusesNames});
      // A documented limit: a recursor that loops gets less than its timeout for its own names, and
      // only 100 ms after a lost query.
      const bool stalls = std::ranges::any_of(site_.faults, [](const Fault& fault) {
        return fault.server == Site::kFirst && fault.kind == Fault::kStalled;
      });
      const bool is_slow =
          server == Site::kFirst && (stalls || site_.internal_delay > absl::Milliseconds(100));
      AddFault(server, is_slow ? Fault::kRefusesNames : kind, 0, 3600);
    }
    // A server needs no uplink to refuse a name or to forward it back.
    std::stable_partition(site_.faults.begin(), site_.faults.end(), [](const Fault& fault) {
      return fault.is_dead() || fault.kind == Fault::kStalled || fault.from == absl::ZeroDuration();
    });
  }

  SimulatedProgram MakeProgram() {
    const SimulatedProgram program{
        .name = Pick({"web", "web", "files", "db", "db*.corp.example", "www.public.example",
                      "www*.public.example", "www.partner.example.", "www*.partner.example",
                      "host.lan", "host*.lan", "files.cloud.example"}),
        .pause = absl::Seconds(Pick({1, 3, 6, 20})),
        .stub = {.library = Pick({Stub::kGlibc, Stub::kMusl, Stub::kGo}),
                 .search = {Pick({"site.corp.example.", "partner.example.", "lan."}),
                            "corp.example.", "service.consul."},
                 .timeout_s = Pick({2, 5}),
                 .attempts = Pick({1, 2}),
                 .ndots = Pick({1, 1, 5})},
        .from = absl::Milliseconds(random_.Below(Pick({1000u, 40'000u}))),
        .behind_dnsmasq = random_.Below(4) == 0};
    const Stub& stub = program.stub;
    absl::StrAppendFormat(&story_, "\n%s every %s: %s timeout:%d attempts:%d%s", program.name,
                          absl::FormatDuration(program.pause), kLibraries[stub.library],
                          stub.timeout_s, stub.attempts, program.behind_dnsmasq ? " dnsmasq" : "");
    return program;
  }

  Random random_{static_cast<uint64_t>(GetParam())};
  std::string story_;
};

TEST_P(LookupsSeed, DoNoWorseThanWithTheReference) {
  MakeSite();
  std::vector<SimulatedProgram> programs(Pick<size_t>({1, 3, 6}));
  for (SimulatedProgram& program : programs) program = MakeProgram();
  SCOPED_TRACE(story_);
  LookupJudge(site_, random_.Next()).Run(programs, absl::Seconds(120));
}

INSTANTIATE_TEST_SUITE_P(Random, LookupsSeed, testing::Range(0, ForwarderSeeds(16)));

}  // namespace
}  // namespace pharos::dns
