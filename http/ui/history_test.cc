#include "http/ui/history.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "http/testing/test_catalog.h"

namespace pharos::http {
namespace {

constexpr int64_t kStart = 1'700'000'000;

class HistoryTest : public testing::Test {
 protected:
  HistoryTest() {
    catalog_.Apply(R"(register { node { name: "app-1" address: "10.0.0.1" }
                                 checks { id: "serfHealth" status: HEALTH_STATUS_PASSING } })");
  }
  // What the command adds to the history: `name change detail`, joined by `; `.
  std::string After(const std::string& command, int64_t second = kStart) {
    const uint64_t known = history_.changes().empty() ? 0 : history_.changes().back().sequence;
    catalog_.Apply(command);
    history_.Compare(catalog_.before(), catalog_.now(), absl::FromUnixSeconds(second));
    std::string text;
    for (const Change& change : history_.changes()) {
      if (change.sequence <= known) continue;
      absl::StrAppend(&text, text.empty() ? "" : "; ", change.name, " ");
      text += WordOf(change.what);
      if (!change.to.empty()) absl::StrAppend(&text, " (", change.from, " > ", change.to, ")");
      if (!change.detail.empty()) absl::StrAppend(&text, " ", change.detail);
    }
    return text;
  }
  static std::string Web(const std::string& version, const std::string& status,
                         const std::string& output) {
    return absl::StrFormat(
        R"(register { node { name: "app-1" address: "10.0.0.1" }
             services { id: "web-1" name: "web" port: 80 meta { key: "version" value: "%s" } }
             checks { id: "alive" service_id: "web-1" status: HEALTH_STATUS_%s output: "%s" } })",
        version, status, output);
  }

  TestCatalog catalog_;
  History history_{absl::FromUnixSeconds(kStart)};
};

TEST_F(HistoryTest, TellsWhatBecameOfAnInstance) {
  EXPECT_EQ(After(Web("1", "PASSING", "")), "web-1 registered");
  EXPECT_EQ(After(Web("1", "PASSING", "another output")), "") << "that is no news";
  EXPECT_EQ(After(Web("1", "CRITICAL", "refused"), kStart + 5),
            "web-1 critical (passing > critical) refused");
  EXPECT_EQ(history_.ServiceSince("web"), absl::FromUnixSeconds(kStart + 5));
  EXPECT_EQ(history_.InstanceSince("APP-1", "web-1"), absl::FromUnixSeconds(kStart + 5));
  EXPECT_EQ(history_.CheckSince("app-1", "alive"), absl::FromUnixSeconds(kStart + 5));
  EXPECT_EQ(After(Web("2", "CRITICAL", "refused"), kStart + 9),
            "web-1 changed (version 1 > version 2)");
  EXPECT_EQ(history_.InstanceSince("app-1", "web-1"), absl::FromUnixSeconds(kStart + 5));
  EXPECT_EQ(After(R"(deregister { node: "app-1" service_id: "web-1" })"), "web-1 deregistered");
}

TEST_F(HistoryTest, TellsAFailedNodeOnce) {
  After(Web("1", "PASSING", ""));
  const std::string failed = R"(register { node { name: "app-1" address: "10.0.0.1" }
      checks { id: "serfHealth" status: HEALTH_STATUS_CRITICAL output: "Agent not live or unreachable" } })";
  EXPECT_EQ(After(failed, kStart + 60),
            "app-1 critical (passing > critical) Agent not live or unreachable");
  EXPECT_EQ(history_.ServiceSince("web"), absl::FromUnixSeconds(kStart + 60))
      << "what is on it is left out since then";
  EXPECT_EQ(After(R"(deregister { node: "app-1" })"), "app-1 deregistered with 1 instance");
}

TEST_F(HistoryTest, TellsTheReasonOfAMaintenance) {
  After(Web("1", "PASSING", ""));
  EXPECT_EQ(After(R"(register { node { name: "app-1" address: "10.0.0.1" }
      checks { id: "_service_maintenance:web-1" service_id: "web-1" status: HEALTH_STATUS_CRITICAL
               notes: "new disk" } })"),
            "web-1 maintenance new disk");
  EXPECT_EQ(After(R"(deregister { node: "app-1" check_id: "_service_maintenance:web-1" })"),
            "web-1 maintenance-ended new disk");
}

TEST_F(HistoryTest, KnowsNothingOfBeforeItsStart) {
  History later(absl::FromUnixSeconds(kStart + 1000));
  catalog_.Apply(Web("1", "PASSING", ""));
  later.Compare(catalog_.before(), catalog_.now(), absl::FromUnixSeconds(kStart + 1000));
  EXPECT_TRUE(later.changes().empty());
  EXPECT_EQ(later.ServiceSince("web"), std::nullopt);
}

TEST_F(HistoryTest, IsBounded) {
  constexpr size_t kAtOnce = 2000;
  for (size_t i = 0; i <= History::kChangesMax; i += kAtOnce) {
    std::string services;
    for (size_t j = 0; j < kAtOnce; ++j)
      absl::StrAppend(&services, " services { name: \"s", i + j, "\" }");
    After(absl::StrCat(R"(register { node { name: "app-1" address: "10.0.0.1" })", services, " }"));
  }
  EXPECT_EQ(history_.changes().size(), History::kChangesMax);

  constexpr size_t kTagBytes = 1 << 15;
  for (int64_t i = 1; i <= 360; ++i) {
    After(absl::StrCat(R"(register { node { name: "app-1" address: "10.0.0.1" }
                          services { name: "web" tags: ")",
                       std::string(kTagBytes, 't'), i, "\" } }"),
          kStart + i);
  }
  ASSERT_LT(history_.changes().size(), History::kBytesMax / (3 * kTagBytes));
  EXPECT_EQ(history_.kept_since(), history_.changes().front().time - absl::Seconds(1));
}

TEST_F(HistoryTest, AFlappingNodeDoesNotEvictOtherChanges) {
  const std::string node = R"(register { node { name: "app-1" address: "10.0.0.1" } )";
  std::string services;
  for (int i = 0; i < 40; ++i)
    absl::StrAppend(&services, " services { name: \"s", i, "\" tags: \"", std::string(20'000, 't'),
                    i, "\" }");
  After(node + services + "}");
  for (int i = 0; i < 50; ++i) {
    After(absl::StrCat(node, R"(checks { id: "serfHealth" status: HEALTH_STATUS_)",
                       i % 2 == 0 ? "CRITICAL" : "PASSING", "} }"));
  }
  EXPECT_EQ(history_.changes().size(), 40 + 50);
}

TEST_F(HistoryTest, EvictsTheOldestChangesWhenMemoryIsShort) {
  MemoryBudget budget({.left_bytes = [] { return 0; }, .bytes_min = 12 << 20});  // 1 MiB per cache.
  History small(absl::FromUnixSeconds(kStart), budget);
  constexpr size_t kChanges = 100, kTagBytes = 20'000;
  for (size_t i = 0; i < kChanges; ++i) {
    After(absl::StrCat(R"(register { node { name: "app-1" address: "10.0.0.1" }
                          services { name: "web" tags: ")",
                       std::string(kTagBytes, 't'), i, "\" } }"));
    small.Compare(catalog_.before(), catalog_.now(), absl::FromUnixSeconds(kStart));
  }
  EXPECT_EQ(history_.changes().size(), kChanges) << "with plenty of memory";
  // A change has the old tag and the new one as text, and the new one for filters.
  EXPECT_LE(small.changes().size(), (size_t{2} << 20) / (3 * kTagBytes));
  ASSERT_GT(small.changes().size(), History::kBytesMin / (3 * kTagBytes));
  EXPECT_EQ(small.changes().back().to, history_.changes().back().to);
}

TEST_F(HistoryTest, AnOutageKeepsItsStartUntilAnInstanceIsHealthy) {
  After(Web("1", "PASSING", ""));
  After(Web("1", "CRITICAL", "refused"), kStart + 5);
  After(R"(deregister { node: "app-1" service_id: "web-1" })", kStart + 6);
  After(Web("2", "CRITICAL", "refused"), kStart + 7);
  EXPECT_EQ(history_.OutageSince("web", "", false), absl::FromUnixSeconds(kStart + 5));
  After(Web("2", "WARNING", "slow"), kStart + 8);
  EXPECT_EQ(history_.OutageSince("web", "", false), std::nullopt);
  EXPECT_EQ(history_.OutageSince("web", "", true), absl::FromUnixSeconds(kStart + 5));
  EXPECT_EQ(history_.DegradedSince("web"), absl::FromUnixSeconds(kStart + 5));
}

}  // namespace
}  // namespace pharos::http
