#include "http/ui/rows.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "http/testing/test_catalog.h"

namespace pharos::http {
namespace {

using nlohmann::json;

class RowsTest : public testing::Test {
 protected:
  void Register(const std::string& node, const std::string& service, const std::string& status,
                const std::string& output = "", const std::string& more = "") {
    catalog_.Apply(absl::StrFormat(
        R"(register { node { name: "%s" address: "10.0.0.1" meta { key: "zone" value: "%s" } }
             services { id: "%s-%s" name: "%s" port: 80 %s }
             checks { id: "of-%s" service_id: "%s-%s" status: HEALTH_STATUS_%s output: "%s" } })",
        node, node.substr(0, 1), service, node, service, more, service, service, node, status,
        output));
  }
  void Fail(const std::string& node) {
    catalog_.Apply(absl::StrFormat(R"(register { node { name: "%s" address: "10.0.0.1" }
        checks { id: "serfHealth" status: HEALTH_STATUS_CRITICAL output: "Agent not live or unreachable" } })",
                                   node));
  }
  RowSource source() const { return {catalog_.now(), config_, history_}; }
  template <typename Write>
  json Read(Write write) const {
    JsonWriter writer;
    write(writer);
    return json::parse(writer.Take());
  }
  json Services(const ListQuery& query = {}) const {
    return Read([&](JsonWriter& writer) { WriteServices(source(), query, writer); });
  }
  json Problems(const std::vector<BadRecursor>& recursors = {}) const {
    return Read([&](JsonWriter& writer) { WriteProblems(source(), recursors, 20, writer); });
  }
  // `not resolving | at risk`.
  std::string Lost(const std::string& node, const std::string& id = "") const {
    const json loss = Read([&](JsonWriter& writer) { WriteLoss(source(), node, id, writer); });
    return absl::StrCat(absl::StrJoin(loss["NotResolving"].get<std::vector<std::string>>(), " "),
                        "|", absl::StrJoin(loss["AtRisk"].get<std::vector<std::string>>(), " "));
  }
  void NoteChanges() {
    history_.Compare(catalog_.before(), catalog_.now(), absl::FromUnixSeconds(1'700'000'000));
  }
  // `name change state` of each, the newest first.
  std::string Changes(const std::string& filter, const std::string& status = "") const {
    const ListQuery query{.words = ParseWords(filter), .status = status};
    const json page = Read([&](JsonWriter& writer) { WriteChanges(source(), query, writer); });
    std::vector<std::string> rows;
    for (const json& row : page["Rows"]) {
      rows.push_back(absl::StrCat(row.value("Name", ""), " ", row.value("Change", ""), " ",
                                  row.value("State", "")));
    }
    return absl::StrJoin(rows, "; ");
  }
  static std::string Names(const json& list, const char* member = "Name") {
    std::string names;
    for (const json& row : list["Rows"]) {
      absl::StrAppend(&names, names.empty() ? "" : " ", row[member].get<std::string>());
    }
    return names;
  }

  TestCatalog catalog_;
  dns::AnswerConfig config_;
  History history_{absl::UnixEpoch()};
};

TEST_F(RowsTest, ServicesThatDoNotResolveComeFirst) {
  Register("a-1", "calm", "PASSING");
  Register("a-1", "gone", "CRITICAL", "refused");
  Register("a-1", "half", "PASSING");
  Register("b-1", "half", "CRITICAL", "timeout");
  Register("a-1", "warm", "WARNING", "disk 91 % full");
  const json all = Services();
  EXPECT_EQ(Names(all), "gone half warm calm");
  EXPECT_EQ(all["States"], json::parse(R"({"All": 4, "NotInDns": 1, "Partly": 1, "Warning": 1,
                                           "Maintenance": 0})"));
  EXPECT_EQ(all["Rows"][0]["InDns"], 0);
  EXPECT_EQ(all["Rows"][0]["Failing"]["Output"], "refused");
  EXPECT_EQ(all["Rows"][1]["Registered"], 2);
  EXPECT_EQ(Names(Services({.status = "partly"})), "half");
  EXPECT_EQ(Names(Services({.sort = "name"})), "calm gone half warm");
  config_.only_passing = true;
  EXPECT_EQ(Names(Services({.status = "not-in-dns"})), "gone warm") << "as DNS has it, too";
}

TEST_F(RowsTest, APageBeginsBehindTheOneBeforeWhateverComesAbove) {
  for (const char* name : {"b", "c", "d", "e"}) Register("a-1", name, "PASSING");
  const json first = Services({.page = {.limit = 2}});
  EXPECT_EQ(Names(first), "b c");
  Register("a-1", "a", "PASSING");
  const json second = Services({.page = {.limit = 2, .after = first["Next"]}});
  EXPECT_EQ(Names(second), "d e");
  EXPECT_EQ(second["Before"], 3);
  EXPECT_EQ(second["Next"], "");
}

// A search that everything fits makes a row for each node and service.
TEST_F(RowsTest, PagesFromTheIndexEqualThoseFromAScan) {
  for (int i = 0; i < 30; ++i) {
    const std::string node = absl::StrCat(i % 4 == 0 ? "Nx-" : "nx-", i);
    const char* const status = i % 5 == 0 ? "CRITICAL" : i % 7 == 0 ? "WARNING" : "PASSING";
    Register(node, absl::StrCat(i % 9 == 1 ? "a.x" : i % 2 == 0 ? "Sx" : "sx", i % 23), status);
    if (i % 11 == 3) Fail(node);
  }
  const auto nodes = [this](const ListQuery& query) {
    return Read([&](JsonWriter& json) { WriteNodes(source(), query, {"", nullptr}, json); });
  };
  const auto compare = [](ListQuery query, const auto& list) {
    size_t rows = 0;
    json page;
    std::string previous;
    do {
      ListQuery scan = query;
      scan.words = ParseWords("x");
      page = list(query);
      EXPECT_EQ(page, list(scan)) << query.sort << " " << query.status << " " << query.page.after;
      EXPECT_EQ(page["Before"], rows);
      EXPECT_EQ(page["Previous"], std::exchange(previous, query.page.after));
      rows += page["Rows"].size();
      query.page.after = page["Next"];
    } while (!query.page.after.empty());
    EXPECT_EQ(page["Total"], rows);
    EXPECT_GT(rows, 0U);
  };
  for (const char* sort : {"", "name"}) {
    for (const char* status : {"", "warning"}) {
      for (const size_t limit : {1U, 4U, 50U}) {
        const ListQuery query{.status = status, .sort = sort, .page = {.limit = limit}};
        compare(query, nodes);
        compare(query, [this](const ListQuery& each) { return Services(each); });
      }
    }
  }
}

TEST_F(RowsTest, UnfilteredPagesOfChangesEqualFilteredOnes) {
  Register("nx-1", "first", "PASSING");
  for (const char* status : {"PASSING", "CRITICAL", "PASSING"}) {
    for (int i = 0; i < 5; ++i) {
      Register("nx-1", absl::StrCat("s", i), status);
      history_.Compare(catalog_.before(), catalog_.now(), absl::FromUnixSeconds(1'700'000'000));
    }
  }
  const auto changes = [this](const ListQuery& query) {
    return Read([&](JsonWriter& json) { WriteChanges(source(), query, json); });
  };
  size_t rows = 0;
  PageOptions options{.limit = 4};
  std::string previous;
  do {
    const json page = changes({.page = options});
    EXPECT_EQ(page, changes({.words = ParseWords("x"), .page = options}));
    EXPECT_EQ(page["States"]["Failed"], 5);
    EXPECT_EQ(page["Previous"], std::exchange(previous, options.after));
    rows += page["Rows"].size();
    options.after = page["Next"];
  } while (!options.after.empty());
  EXPECT_EQ(rows, history_.changes().size());
}

TEST_F(RowsTest, AWarningThatOnlyPassingExcludesIsNotCritical) {
  Register("a-1", "web", "PASSING");
  Register("b-1", "web", "WARNING");
  config_.only_passing = true;
  const json row = Problems()["Rows"][0];
  EXPECT_EQ(row["InDns"], 1);
  EXPECT_EQ(row["Warning"], 1);
  EXPECT_EQ(row["Critical"], 0);
}

TEST_F(RowsTest, AFailedNodeIsOneProblemWithWhatItTakesAlong) {
  Register("a-1", "ledger", "PASSING");
  Register("a-1", "redis", "PASSING");
  Register("b-1", "redis", "PASSING");
  Register("b-1", "web", "CRITICAL", "refused");
  Fail("a-1");
  const json problems = Problems({{"10.0.0.53:53", "down", absl::InfinitePast()}});
  EXPECT_EQ(Names(problems), "a-1 web 10.0.0.53:53");
  EXPECT_EQ(problems["Services"], json::parse(R"({"Total": 3, "NotInDns": 2})"));
  EXPECT_EQ(problems["Rows"][0]["Services"], json::parse(R"(["ledger", "redis"])"));
  EXPECT_EQ(problems["Rows"][0]["NotResolving"], json::parse(R"(["ledger"])"));
  EXPECT_EQ(problems["Rows"][1]["Cause"], nullptr);
  EXPECT_EQ(problems["Rows"][2]["State"], "warning");
  EXPECT_EQ(Problems({{"10.0.0.53:53", "down", absl::InfinitePast(), true}})["Critical"], 3);
}

TEST_F(RowsTest, ANodeCheckOrADrainIsOneProblemAndHidesNoCriticalCheck) {
  for (int i = 0; i < 25; ++i) {
    for (const char* node : {"a-1", "b-1", "c-1"}) {
      Register(node, absl::StrCat("s", i), i == 7 && node[0] != 'c' ? "CRITICAL" : "PASSING");
    }
  }
  catalog_.Apply(R"(register { node { name: "a-1" address: "10.0.0.1" }
      checks { id: "disk" status: HEALTH_STATUS_CRITICAL output: "full" } })");
  catalog_.Apply(R"(register { node { name: "b-1" address: "10.0.0.1" }
      checks { id: "_node_maintenance" status: HEALTH_STATUS_CRITICAL notes: "kernel" } })");
  const json problems = Problems();
  EXPECT_EQ(Names(problems), "a-1 s7 b-1");
  EXPECT_EQ(problems["Rows"][0]["ServicesTotal"], 25);
  EXPECT_EQ(problems["Rows"][0]["Output"], "full");
  EXPECT_EQ(problems["Rows"][2]["Cause"]["Kind"], "maintenance");
  EXPECT_EQ(problems["Rows"][2]["CriticalChecksTotal"], 1);
}

TEST_F(RowsTest, ATagThatDoesNotResolveIsCritical) {
  Register("a-1", "db", "CRITICAL", "refused", R"(tags: "Primary" tags: "sql" tags: "a.b=c")");
  Register("b-1", "db", "PASSING", "", R"(tags: "sql")");
  const json row = Problems()["Rows"][0];
  EXPECT_EQ(row["State"], "critical");
  EXPECT_EQ(row["NotResolving"], json::parse(R"(["primary.db"])"));
}

TEST_F(RowsTest, ANodeHasTheSameLostNamesOnTheOverviewAndOnItsPage) {
  for (int i = 10; i < 40; ++i) Register("a-1", absl::StrCat("s", i), "PASSING");
  Register("a-1", "db", "PASSING", "", R"(tags: "Primary" tags: "sql" tags: "a.b=c")");
  Register("b-1", "db", "PASSING", "", R"(tags: "sql")");
  const auto loss = [&] {
    return Read([&](JsonWriter& writer) { WriteLoss(source(), "a-1", "", writer); });
  };
  const json at_risk = loss()["AtRisk"];
  ASSERT_EQ(at_risk.size(), 31);
  EXPECT_EQ(at_risk[0], "primary.db");
  EXPECT_EQ(loss()["Instances"], 31);
  Fail("a-1");
  EXPECT_EQ(loss()["NotResolving"], at_risk);
  EXPECT_TRUE(loss()["AtRisk"].empty());
  EXPECT_EQ(Names(Problems()), "a-1");
  EXPECT_EQ(Problems()["Rows"][0]["NotResolving"], at_risk);
  const json db =
      Read([&](JsonWriter& writer) { WriteInstanceRows(source(), {.service = "db"}, {}, writer); });
  EXPECT_EQ(db["NotResolving"], json::parse(R"(["primary.db"])"));
}

TEST_F(RowsTest, AnInstanceTakesOnlyTheNamesThatNoOtherHas) {
  Register("a-1", "Db", "PASSING", "", R"(tags: "replica")");
  catalog_.Apply(R"(register { node { name: "a-1" address: "10.0.0.1" }
                               services { id: "second" name: "Db" port: 81 } })");
  EXPECT_EQ(Lost("a-1", "db-a-1"), "|replica.Db");
  EXPECT_EQ(Lost("a-1", "second"), "|");
  EXPECT_EQ(Lost("a-1"), "|Db") << "the service stands for its tags";
  EXPECT_EQ(Lost("unknown"), "|");
}

TEST_F(RowsTest, LostNamesFollowTheSettingsOfDns) {
  Register("a-1", "web", "PASSING");
  Register("b-1", "web", "WARNING");
  Register("c-1", "web", "PASSING", "", R"(address: "10.0.0.9:83")");
  EXPECT_EQ(Lost("a-1"), "|");
  config_.only_passing = true;
  EXPECT_EQ(Lost("a-1"), "|web") << "the third has no usable address";
  config_.panic_percent = 50;
  EXPECT_EQ(Lost("a-1"), "|");

  Register("d-1", "solo", "PASSING");
  Fail("d-1");
  EXPECT_EQ(Lost("d-1"), "|solo") << "panic keeps it in DNS until it is removed";
}

TEST_F(RowsTest, ANodeWarningIsOneProblemAndHidesNoOtherCheck) {
  for (int i = 0; i < 30; ++i)
    Register("a-1", absl::StrCat("s", i), i == 7 ? "WARNING" : i == 8 ? "CRITICAL" : "PASSING");
  catalog_.Apply(R"(register { node { name: "a-1" address: "10.0.0.1" }
      checks { id: "disk" status: HEALTH_STATUS_WARNING output: "91 % full" } })");
  json problems = Problems();
  EXPECT_EQ(Names(problems), "s8 a-1 s7");
  EXPECT_EQ(problems["Rows"][1]["Cause"], json::parse(R"({"Kind": "check", "Name": "disk"})"));
  EXPECT_EQ(problems["Rows"][1]["State"], "warning");
  EXPECT_EQ(problems["Rows"][1]["NotResolvingTotal"], 0);
  config_.only_passing = true;
  problems = Problems();
  EXPECT_EQ(Names(problems), "a-1 s7 s8");
  EXPECT_EQ(problems["Rows"][0]["NotResolvingTotal"], 30);
}

TEST_F(RowsTest, AChangeOfANodeIsFoundByItsInstances) {
  Register("db-1", "other", "PASSING");
  Register("db-1", "ledger", "PASSING", "", R"(tags: "two words" meta { key: "Tier" value: "1" })");
  catalog_.Apply(R"(deregister { node: "db-1" })");
  NoteChanges();
  for (const char* filter : {"service:ledger", "ledger", "service:led*", "node:db*", "meta.tier:1",
                             "meta.zone:d", R"(tag:"two words")", "10.0.0.1:80"}) {
    EXPECT_EQ(Changes(filter), "db-1 deregistered left") << filter;
  }
  for (const char* filter : {"service:web", "service:other meta.tier:1", "-node:db*"})
    EXPECT_EQ(Changes(filter), "") << filter;

  const acl::Authorizer rules(
      std::vector<acl::Rule>{{acl::Resource::kNode, false, "db-1", acl::Level::kRead}},
      acl::Authorizer::Otherwise::kDeny, "id");
  const Access reader(rules, "secret");
  EXPECT_TRUE(Fits(ParseWords("db-1"), history_.changes().back(), &reader));
  EXPECT_FALSE(Fits(ParseWords("ledger"), history_.changes().back(), &reader));
}

TEST_F(RowsTest, AChangeHasTheStateThatItLeaves) {
  Register("a-1", "other", "PASSING");
  Register("a-1", "web", "CRITICAL", "refused");
  NoteChanges();
  for (const char* command : {
           R"(register { node { name: "a-1" address: "10.0.0.1" } checks { id: "of-web"
              service_id: "web-a-1" status: HEALTH_STATUS_PASSING } })",
           R"(register { node { name: "a-1" address: "10.0.0.1" } checks { id: "added"
              service_id: "web-a-1" status: HEALTH_STATUS_WARNING } })",
           R"(register { node { name: "a-1" address: "10.0.0.1" } checks { service_id: "web-a-1"
              id: "_service_maintenance:web-a-1" status: HEALTH_STATUS_CRITICAL } })",
           R"(deregister { node: "a-1" service_id: "web-a-1" })"}) {
    catalog_.Apply(command);
    NoteChanges();
  }
  EXPECT_EQ(Changes(""),
            "web-a-1 deregistered left; web-a-1 maintenance maintenance; web-a-1 warning warning; "
            "web-a-1 passing passing; web-a-1 registered critical");
  EXPECT_EQ(Changes("", "failed"), "web-a-1 warning warning");
  Register("b-1", "web", "CRITICAL");
  NoteChanges();
  EXPECT_EQ(Changes("node:b-1"), "web-b-1 registered critical; b-1 registered passing");
}

TEST_F(RowsTest, AServiceThatDnsCannotQueryIsJudgedByItsHealth) {
  Register("a-1", "go.micro", "PASSING");
  json row = Services()["Rows"][0];
  EXPECT_EQ(row["State"], "passing");
  EXPECT_EQ(row["InDns"], 0);
  EXPECT_EQ(row["ApiOnly"], 1);
  EXPECT_EQ(Problems()["Services"], json::parse(R"({"Total": 1, "NotInDns": 0, "ApiOnly": 1})"));
  EXPECT_EQ(Problems()["Total"], 0);

  Register("b-1", "go.micro", "CRITICAL", "refused", R"(tags: "v2")");
  row = Problems()["Rows"][0];
  EXPECT_EQ(row["State"], "warning");
  EXPECT_EQ(row["Output"], "refused");
  Register("a-1", "go.micro", "CRITICAL", "refused");
  EXPECT_EQ(Problems()["Rows"][0]["State"], "critical");
  EXPECT_EQ(Services()["Rows"][0]["State"], "critical");
}

TEST_F(RowsTest, FindsByAddress) {
  Register("a-1", "web", "PASSING", "", R"(address: "2001:db8::7")");
  Register("a-1", "db", "PASSING");
  const auto find = [&](const std::string& text) {
    return Read([&](JsonWriter& writer) { WriteFound(source(), text, 5, writer); });
  };
  EXPECT_EQ(find("[2001:DB8:0::7]:80")["Instances"][0]["ID"], "web-a-1");
  EXPECT_EQ(find("10.0.0.1")["Nodes"][0]["Name"], "a-1");
  EXPECT_EQ(find("10.0.0.1:80")["Instances"][0]["ID"], "db-a-1");
  EXPECT_TRUE(find("10.0.0.1:81")["Instances"].empty());
}

TEST_F(RowsTest, AServiceInMaintenanceDoesNotDrainItsNode) {
  Register("a-1", "web", "PASSING");
  catalog_.Apply(R"(register { node { name: "a-1" address: "10.0.0.1" }
      checks { id: "_service_maintenance:web-a-1" service_id: "web-a-1" status: HEALTH_STATUS_CRITICAL } })");
  const auto state = [&] {
    const json nodes =
        Read([&](JsonWriter& writer) { WriteNodes(source(), {}, Distances("", nullptr), writer); });
    return nodes["Rows"][0]["State"].get<std::string>();
  };
  EXPECT_EQ(state(), "passing");
  Register("a-1", "db", "CRITICAL");
  EXPECT_EQ(state(), "critical");
}

TEST_F(RowsTest, InstancesThatAreLeftOutComeFirstWithTheirReason) {
  Register("a-1", "web", "PASSING");
  Register("b-1", "web", "CRITICAL", "refused");
  catalog_.Apply(R"(register { node { name: "a-1" address: "10.0.0.1" }
      checks { id: "_service_maintenance:web-a-1" service_id: "web-a-1" status: HEALTH_STATUS_CRITICAL
               notes: "new disk" } })");
  const json rows = Read(
      [&](JsonWriter& writer) { WriteInstanceRows(source(), {.service = "web"}, {}, writer); });
  EXPECT_EQ(Names(rows, "ID"), "web-b-1 web-a-1");
  EXPECT_EQ(rows["Rows"][1]["State"], "maintenance");
  EXPECT_EQ(rows["Rows"][1]["Failing"]["Output"], "new disk");
  EXPECT_EQ(rows["InDns"], 0);
  const json on_node =
      Read([&](JsonWriter& writer) { WriteInstanceRows(source(), {.node = "b-1"}, {}, writer); });
  EXPECT_EQ(Names(on_node, "ID"), "web-b-1");
}

TEST_F(RowsTest, SaysWhatFailingInstancesShare) {
  for (int i = 0; i < 10; ++i) {
    Register(absl::StrCat("a-", i), "web", "PASSING", "", "tags: \"http\"");
    Register(absl::StrCat("c-", i), "web", "CRITICAL", absl::StrCat("no reply in ", i, " s"),
             "tags: \"http\"");
  }
  const json groups = Read([&](JsonWriter& writer) { WriteOutputGroups(source(), "web", writer); });
  ASSERT_EQ(groups.size(), 1);
  EXPECT_EQ(groups[0]["Output"], "no reply in … s");
  EXPECT_EQ(groups[0]["Count"], 10);
  EXPECT_EQ(groups[0]["Shared"], json::parse(R"([{"Key": "zone", "Value": "c", "Count": 10}])"));
}

TEST_F(RowsTest, FindsTheExactNameFirst) {
  for (const char* name : {"my-pay", "pay", "payments"}) Register("pay-1", name, "PASSING");
  const json found = Read([&](JsonWriter& writer) { WriteFound(source(), "PAY", 2, writer); });
  ASSERT_EQ(found["Services"].size(), 2);
  EXPECT_EQ(found["Services"][0]["Name"], "pay");
  EXPECT_EQ(found["Services"][1]["Name"], "payments");
  EXPECT_EQ(found["Nodes"][0]["Name"], "pay-1");
  EXPECT_EQ(found["Total"], 7) << "three services, their instances and the node";
}

TEST_F(RowsTest, NodesSayWhatTheyHaveInDns) {
  Register("a-1", "web", "CRITICAL", "refused");
  Register("b-1", "web", "PASSING");
  Register("c-1", "web", "PASSING");
  Fail("c-1");
  const json nodes =
      Read([&](JsonWriter& writer) { WriteNodes(source(), {}, Distances("", nullptr), writer); });
  EXPECT_EQ(Names(nodes, "Node"), "c-1 a-1 b-1");
  EXPECT_EQ(nodes["Rows"][0]["Member"], "failed");
  EXPECT_EQ(nodes["Rows"][1]["InDns"], 0);
  EXPECT_EQ(nodes["States"]["Failed"], 1);
}

TEST_F(RowsTest, AReaderFindsAndCountsOnlyWhatItSees) {
  Register("a-1", "web", "PASSING");
  Register("b-1", "web", "CRITICAL", "refused", "tags: \"hidden\"");
  Register("a-1", "ledger", "CRITICAL", "secret");
  Fail("b-1");
  const acl::Authorizer rules(
      std::vector<acl::Rule>{{acl::Resource::kService, false, "web", acl::Level::kRead},
                             {acl::Resource::kNode, false, "a-1", acl::Level::kRead}},
      acl::Authorizer::Otherwise::kDeny, "id");
  const Access reader(rules, "secret");
  const RowSource seen{catalog_.now(), config_, history_, &reader};
  const auto read = [&](const auto& write) { return Read(write).dump(); };
  const std::string all = absl::StrCat(
      read([&](JsonWriter& json) { WriteServices(seen, {}, json); }),
      read([&](JsonWriter& json) { WriteInstanceRows(seen, {.service = "web"}, {}, json); }),
      read([&](JsonWriter& json) { WriteInstanceRows(seen, {.service = "ledger"}, {}, json); }),
      read([&](JsonWriter& json) { WriteInstanceRows(seen, {.node = "a-1"}, {}, json); }),
      read([&](JsonWriter& json) { WriteInstanceRows(seen, {.node = "b-1"}, {}, json); }),
      read([&](JsonWriter& json) { WriteOutputGroups(seen, "web", json); }),
      read([&](JsonWriter& json) { WriteNodes(seen, {}, Distances("", nullptr), json); }),
      read([&](JsonWriter& json) { WriteFound(seen, "e", 9, json); }),
      read([&](JsonWriter& json) { WriteLoss(seen, "a-1", "", json); }),
      read([&](JsonWriter& json) { WriteLoss(seen, "b-1", "", json); }),
      read([&](JsonWriter& json) { WriteProblems(seen, {}, 20, json); }));
  for (const char* hidden : {"b-1", "ledger", "hidden", "refused", "secret"}) {
    EXPECT_EQ(all.find(hidden), std::string::npos) << hidden << " in " << all;
  }
  const json services = Read([&](JsonWriter& json) { WriteServices(seen, {}, json); });
  EXPECT_EQ(services["Rows"][0]["Registered"], 1);
  EXPECT_EQ(services["Rows"][0]["State"], "passing");
  const ListQuery by_tag{.words = ParseWords("tag:hidden")};
  EXPECT_EQ(Read([&](JsonWriter& json) { WriteServices(seen, by_tag, json); })["Total"], 0);
  EXPECT_TRUE(reader.TakeHasCut());
}

}  // namespace
}  // namespace pharos::http
