#include "registry/steering/steering.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "registry/catalog.h"
#include "registry/copies/filtered_catalog.h"
#include "registry/copies/image.h"
#include "registry/copies/image_records.h"
#include "registry/copies/partial_catalog.h"
#include "registry/steering/steered_instances.h"

namespace pharos::registry {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr char kVersions[] =
    "subsets { key: 'v1' value { filter: 'Service.Meta.version == 1' } } "
    "subsets { key: 'v2' value { filter: 'Service.Meta.version == 2' } } ";

class SteeringWorld {
 public:
  explicit SteeringWorld(const std::string& datacenter) : catalog_(datacenter) { Publish(); }

  absl::Status Try(const std::string& text) {
    catalog::v1::Command command;
    CHECK(google::protobuf::TextFormat::ParseFromString(text, &command));
    absl::Status applied = catalog_.Apply(++index_, command);
    Publish();
    return applied;
  }
  void Do(const std::string& text) {
    const absl::Status applied = Try(text);
    EXPECT_TRUE(applied.ok()) << applied;
  }
  static std::string Entry(const std::string& kind, const std::string& name,
                           const std::string& fields) {
    return absl::StrFormat("set_entry { %s { name: '%s' %s } }", kind, name, fields);
  }
  void Resolver(const std::string& name, const std::string& fields) {
    Do(Entry("resolver", name, fields));
  }
  void Splitter(const std::string& name, const std::string& fields) {
    Do(Entry("splitter", name, fields));
  }
  void Add(const std::string& node, const std::string& service, int version,
           const std::string& status = "PASSING", int weight = 1) {
    Do(absl::StrFormat(
        "register { node { name: '%s' address: '10.0.0.1' } services { name: '%s' meta { key: "
        "'version' value: '%d' } weights { passing: %d warning: 1 } } checks { id: 'c' "
        "service_id: '%s' status: HEALTH_STATUS_%s } }",
        node, service, version, weight, service, status));
  }

  std::shared_ptr<const Snapshot> snapshot;
  const Changes& changes() const { return catalog_.changes(); }
  uint64_t index() const { return index_; }

 private:
  void Publish() { snapshot = catalog_.MakeSnapshot(); }
  Catalog catalog_;
  uint64_t index_ = 0;
};

class SteeringTest : public ::testing::Test {
 protected:
  SteeringTest() {
    here_.Add("a", "web", 1);
    here_.Add("b", "web", 1);
    here_.Add("c", "web", 2);
    here_.Add("s", "standby", 1);
  }

  void SplitCanary(int hundredths) {
    here_.Splitter("web", absl::StrFormat("splits { weight: %d subset: 'v1' } "
                                          "splits { weight: %d subset: 'v2' }",
                                          10'000 - hundredths, hundredths));
  }
  void Know(const SteeringWorld& world, const std::vector<std::string>& services,
            Freshness freshness = Freshness::kFresh) {
    auto uses = std::make_shared<PartUses>();
    for (const std::string& name : services)
      uses->Set(Topic::Service(name), std::make_shared<PartUse>());
    remote_.datacenters[world.snapshot->datacenter()] = {world.snapshot, uses, freshness};
  }
  SteeredInstances List(std::string_view name, bool has_tag = false) {
    return ListSteered({"dc1", name, has_tag}, {.own = *here_.snapshot, .remote = &remote_});
  }
  static std::vector<std::string> SharesOf(const Steering& steering) {
    std::vector<std::string> shares;
    for (const TargetShare& each : steering.shares) {
      shares.push_back(absl::StrFormat("%.4g%% %s", 100 * each.share,
                                       DescribeTarget(steering.targets[each.target], "dc1")));
    }
    return shares;
  }
  std::vector<std::string> Shares(std::string_view name, bool has_tag = false) {
    return SharesOf(List(name, has_tag).steering);
  }
  std::vector<std::string> Weights(std::string_view name) {
    std::vector<std::string> weights;
    for (const WeightedInstance& each : List(name).Weigh())
      weights.push_back(absl::StrFormat("%s %d", each.instance->node->name, each.weight));
    return weights;
  }

  SteeringWorld here_{"dc1"};
  RemoteCatalogs remote_;
};

TEST_F(SteeringTest, SubsetsAloneSteerNothing) {
  here_.Resolver("web", kVersions);
  EXPECT_FALSE(here_.snapshot->FindSlot("web")->is_steered);
  here_.Resolver("Web", std::string(kVersions) + "default_subset: 'v2'");
  EXPECT_TRUE(here_.snapshot->FindSlot("web")->is_steered);
  EXPECT_THAT(here_.changes().steered_names, ElementsAre("web"));
  EXPECT_THAT(Shares("web"), ElementsAre("100% web, subset v2"));
  here_.Do("delete_entry { kind: 'service-resolver' name: 'WEB' }");
  EXPECT_FALSE(here_.snapshot->FindSlot("web")->is_steered);
}

TEST_F(SteeringTest, AnAliasIsNoService) {
  const auto before = here_.snapshot;
  here_.Resolver("shop", "redirect { service: 'Web' }");
  EXPECT_TRUE(here_.snapshot->FindSlot("shop")->is_steered);
  EXPECT_EQ(here_.snapshot->service_count(), 2U);
  here_.snapshot->ForEachService([](const ServiceEntry& each) { EXPECT_NE(each.name, "shop"); });
  before->ForEachChangedService(*here_.snapshot, [](auto&, auto*, auto*) { ADD_FAILURE(); });
  here_.Add("d", "shop", 1);
  EXPECT_EQ(here_.snapshot->service_count(), 3U);
  here_.Do("deregister { node: 'd' }");
  EXPECT_TRUE(here_.snapshot->FindSlot("shop")->is_steered);
  EXPECT_EQ(here_.snapshot->ServiceIndex("shop"), here_.index());
  here_.Do("delete_entry { kind: 'service-resolver' name: 'shop' }");
  EXPECT_EQ(here_.snapshot->FindSlot("shop"), nullptr);
}

TEST_F(SteeringTest, AnAliasKeepsItsTargetsSplit) {
  here_.Resolver("web", kVersions);
  SplitCanary(100);
  here_.Resolver("shop", "redirect { service: 'web' }");
  EXPECT_THAT(Shares("shop"), ElementsAre("99% web, subset v1", "1% web, subset v2"));
  here_.Resolver("beta", "redirect { service: 'web' subset: 'v2' }");
  EXPECT_THAT(Shares("beta"), ElementsAre("100% web, subset v2"));
  EXPECT_THAT(Shares("shop", true), ElementsAre("100% web"));
  EXPECT_THAT(Shares("beta", true), ElementsAre("100% web, subset v2"));
}

TEST_F(SteeringTest, AnEmptyTargetGoesToItsFailoverAndThenToTheOtherShares) {
  here_.Resolver("web",
                 std::string(kVersions) + "failover { key: 'v2' value { service: 'standby' } }");
  SplitCanary(1000);
  here_.Add("c", "web", 2, "CRITICAL");
  EXPECT_THAT(Shares("web"), ElementsAre("90% web, subset v1", "10% standby"));
  here_.Add("s", "standby", 1, "CRITICAL");
  EXPECT_THAT(Shares("web"), ElementsAre("100% web, subset v1"));
  EXPECT_THAT(Shares("web", true), ElementsAre("100% web"));
}

TEST_F(SteeringTest, WeightZeroNeverAnswers) {
  here_.Resolver("web", kVersions);
  SplitCanary(10'000);
  here_.Add("c", "web", 2, "CRITICAL");
  const Steering all = ListSteered({"dc1", "web", false, true}, {*here_.snapshot}).steering;
  EXPECT_THAT(all.shares, IsEmpty());
  EXPECT_EQ(all.targets[0].healthy, 2U);
  EXPECT_EQ(all.FindHeaviestWithInstances(), 1U);
}

TEST_F(SteeringTest, ANestedSplitKeepsItsWholeShare) {
  here_.Resolver("web", kVersions);
  SplitCanary(1000);
  here_.Splitter(
      "front", "splits { weight: 5000 service: 'web' } splits { weight: 5000 service: 'standby' }");
  EXPECT_THAT(Shares("front"),
              ElementsAre("50% standby", "45% web, subset v1", "5% web, subset v2"));
  here_.Add("c", "web", 2, "CRITICAL");
  EXPECT_THAT(Shares("front"), ElementsAre("50% web, subset v1", "50% standby"));
}

TEST_F(SteeringTest, AFailoverMeansItsNameButDoesNotFailOver) {
  here_.Resolver("web",
                 std::string(kVersions) + "failover { key: '*' value { service: 'standby' } }");
  SplitCanary(1000);
  here_.Resolver("gone", "failover { key: '*' value { service: 'web' } }");
  EXPECT_THAT(Shares("gone"), ElementsAre("90% web, subset v1", "10% web, subset v2"));
  here_.Add("c", "web", 2, "CRITICAL");
  EXPECT_THAT(Shares("gone"), ElementsAre("100% web, subset v1"));
}

TEST_F(SteeringTest, OnlyPassingLeavesOutWarnings) {
  here_.Add("c", "web", 2, "WARNING");
  here_.Resolver("web",
                 "subsets { key: 'all' value { only_passing: true } } default_subset: 'all'");
  EXPECT_THAT(Weights("web"), ElementsAre("a 1", "b 1"));
}

TEST_F(SteeringTest, WeightsDivideEachShare) {
  here_.Add("b", "web", 1, "PASSING", 2);
  here_.Resolver("web", std::string(kVersions) + "subsets { key: 'all' value {} }");
  SplitCanary(1000);
  EXPECT_THAT(Weights("web"), ElementsAre("a 32768", "b 65535", "c 10923"));
  here_.Splitter("web",
                 "splits { weight: 6000 subset: 'all' } splits { weight: 4000 subset: 'v2' }");
  EXPECT_THAT(Weights("web"), ElementsAre("a 17873", "b 35746", "c 65535"));
  const std::vector<TargetShare> shares = {{0, 1 - 1e-9}, {1, 1e-9}};
  const std::vector<TargetMember> members = {{0, 0, 1}, {0, 1, 0}, {1, 2, 0}};
  EXPECT_THAT(DivideShares(shares, members, 3), ElementsAre(65535, 0, 1));
}

TEST_F(SteeringTest, ARemoteTargetFollowsItsOwnEntriesButNotIntoAThirdDatacenter) {
  SteeringWorld second("dc2"), third("dc3");
  second.Add("x", "web", 2);
  third.Add("y", "web", 1);
  Know(second, {});
  Know(third, {"web"});
  here_.Resolver("shop", "redirect { service: 'web' datacenter: 'DC2' }");
  EXPECT_EQ(List("shop").steering.targets[0].fault, TargetFault::kPending);
  EXPECT_TRUE(List("shop").inputs.contains({"dc2", "web"}));
  second.Resolver("web", std::string(kVersions) + "default_subset: 'v2'");
  Know(second, {"web"});
  EXPECT_THAT(Shares("shop"), ElementsAre("100% web, subset v2, in dc2"));
  second.Resolver("web", "redirect { datacenter: 'dc3' }");
  Know(second, {"web"});
  EXPECT_EQ(List("shop").steering.targets[0].fault, TargetFault::kThirdDatacenter);
  EXPECT_FALSE(List("shop").steering.IsUncertain("dc1"));
  second.Resolver("web", "redirect { service: 'shop' datacenter: 'dc1' }");
  Know(second, {"web"});
  EXPECT_EQ(List("shop").steering.targets[0].fault, TargetFault::kLoop);
}

TEST_F(SteeringTest, AFailoverSkipsADatacenterThatIsUnreachable) {
  SteeringWorld second("dc2"), third("dc3");
  third.Add("y", "db", 1);
  Know(second, {"db"}, Freshness::kExpired);
  Know(third, {"db"});
  here_.Resolver("db", "failover { key: '*' value { datacenters: ['dc9', 'dc2', 'dc3'] } }");
  EXPECT_THAT(Shares("db"), ElementsAre("100% db, in dc3"));
  third.Do("deregister { node: 'y' }");
  Know(third, {"db"});
  EXPECT_TRUE(List("db").steering.IsUncertain("dc1"));
  Know(second, {"db"});
  EXPECT_FALSE(List("db").steering.IsUncertain("dc1"));
}

TEST_F(SteeringTest, ABadEntryNamesItsFieldAndChangesNothing) {
  here_.Resolver("web", kVersions);
  SplitCanary(1000);
  here_.Resolver("shop", "redirect { service: 'store' }");
  here_.Splitter("front", "splits { weight: 10000 service: 'back' }");
  const auto resolver = [](const std::string& name, const std::string& fields) {
    return SteeringWorld::Entry("resolver", name, fields);
  };
  const auto splitter = [](const std::string& name, const std::string& fields) {
    return SteeringWorld::Entry("splitter", name, fields);
  };
  const std::pair<std::string, std::string> kRows[] = {
      {resolver("", ""), "Name"},
      {resolver("Consul", ""), "Name is \"Consul\""},
      {resolver("x", "subsets { key: 'Blue' value {} }"), "a key of Subsets is \"Blue\""},
      {resolver("x", "subsets { key: 'a' value { filter: 'Checks.Status == x' } }"), "Checks"},
      {resolver("x", "subsets { key: 'a' value { filter: '= =' } }"), "Subsets[\"a\"].Filter"},
      {resolver("x", "default_subset: 'v3'"), "DefaultSubset is \"v3\""},
      {resolver("x", "redirect {}"), "Redirect is empty"},
      {resolver("x", "redirect { subset: 'a' }"), "Redirect.ServiceSubset is \"a\""},
      {resolver("x", "redirect { service: 'web' subset: 'v3' }"), "subset named \"v3\""},
      {resolver("x", "failover { key: 'v9' value { service: 'y' } }"), "Failover is \"v9\""},
      {resolver("x", "failover { key: '*' value {} }"), "Failover[\"*\"] is empty"},
      {resolver("x", "failover { key: '*' value { service: 'y' targets { service: 'z' } } }"),
       "Targets beside"},
      {resolver("x", "failover { key: '*' value { service: 'web' subset: 'v3' } }"), "\"v3\""},
      {resolver("x", "connect_timeout: '-1s'"), "ConnectTimeout"},
      {resolver("store", "redirect { service: 'shop' }"), "loop: \"store\" leads back to \"shop\""},
      {resolver("web", "subsets { key: 'v1' value {} }"), "subset named \"v2\""},
      {"delete_entry { kind: 'service-resolver' name: 'web' }", "subset named \"v1\""},
      {"delete_entry { kind: 'service-router' name: 'web' }", "kind"},
      {splitter("x", ""), "Splits is empty"},
      {splitter("x", "splits { weight: 9900 }"), "is 99; expected 100"},
      {splitter("x", "splits { weight: 5000 } splits { weight: 5000 service: 'X' }"), "twice"},
      {splitter("x", "splits { weight: 10000 } splits { subset: 'v2' }"), "\"v2\""},
      {splitter("back", "splits { weight: 10000 service: 'front' }"), "loop"},
  };
  const auto before = here_.snapshot;
  for (const auto& [command, words] : kRows) {
    const absl::Status refusal = here_.Try(command);
    EXPECT_TRUE(absl::IsInvalidArgument(refusal)) << command;
    EXPECT_THAT(std::string(refusal.message()), HasSubstr(words)) << command;
    here_.snapshot->entries().ForEachChanged(
        before->entries(), [](auto& name, auto*, auto*) { ADD_FAILURE() << name; });
  }
}

TEST_F(SteeringTest, SplitsThatMultiplyAreRefused) {
  absl::Status applied;
  int level = 0;
  for (; applied.ok() && level < 20; ++level) {
    here_.Resolver(absl::StrFormat("b%d", level),
                   absl::StrFormat("redirect { service: 'a%d' }", level));
    applied = here_.Try(SteeringWorld::Entry(
        "splitter", absl::StrFormat("a%d", level + 1),
        absl::StrFormat(
            "splits { weight: 5000 service: 'a%d' } splits { weight: 5000 service: 'b%d' }", level,
            level)));
  }
  EXPECT_THAT(std::string(applied.message()), HasSubstr("more than 256"));
  EXPECT_EQ(level, 7);
}

TEST_F(SteeringTest, CasComparesTheModifyIndex) {
  const std::string entry = SteeringWorld::Entry("resolver", "web", "");
  here_.Do(entry + " cas: 0");
  const uint64_t written = here_.index();
  EXPECT_TRUE(absl::IsAlreadyExists(here_.Try(entry + " cas: 0")));
  here_.Do(absl::StrFormat("%s cas: %d", entry, written));
  EXPECT_TRUE(absl::IsAlreadyExists(here_.Try(absl::StrFormat("%s cas: %d", entry, written))));
  here_.Do("set_ingress_gateway { name: 'web' } cas: 0");
  EXPECT_TRUE(absl::IsAlreadyExists(here_.Try("delete_ingress_gateway { name: 'web' } cas: 1")));
}

TEST_F(SteeringTest, AnImageReplacesTheEntries) {
  here_.Resolver("web", kVersions);
  SplitCanary(1000);
  SteeringWorld former("dc1");
  former.Resolver("old", "redirect { service: 'web' }");
  ImageReader reader(UINT64_MAX, *former.snapshot);
  WriteImage(*here_.snapshot,
             [&](const std::string& chunk) { ASSERT_TRUE(reader.Add(chunk).ok()); });
  const std::unique_ptr<const Snapshot> read = reader.Finish().value()->MakeSnapshot();
  EXPECT_EQ(read->FindSlot("old"), nullptr);
  EXPECT_TRUE(read->FindSlot("web")->is_steered);
  EXPECT_EQ(read->entries().Find(EntryKind::kSplitter, "web")->modify_index, here_.index());
  EXPECT_THAT(SharesOf(ListSteered({"dc1", "web"}, {*read}).steering),
              ElementsAre("90% web, subset v1", "10% web, subset v2"));
}

TEST_F(SteeringTest, AStoredImageWithItsEntriesInTheSkippableFieldOpensWhole) {
  here_.Resolver("web", kVersions);
  SplitCanary(1000);
  ImageReader reader(UINT64_MAX, Snapshot());
  int skippable = 0;
  WriteImage(*here_.snapshot, [&](const std::string& bytes) {
    catalog::v1::ImageChunk written, stored;
    ASSERT_TRUE(written.ParseFromString(bytes));
    auto* const unknown = catalog::v1::ImageChunk::GetReflection()->MutableUnknownFields(&stored);
    for (const catalog::v1::ImageRecord& record : written.records()) {
      if (record.has_entry()) {
        unknown->AddLengthDelimited(kSkippableRecordsField, record.SerializeAsString());
      } else {
        *stored.add_records() = record;
      }
    }
    skippable += unknown->field_count();
    ASSERT_TRUE(reader.Add(stored.SerializeAsString()).ok());
  });
  EXPECT_EQ(skippable, 2);
  const std::unique_ptr<const Snapshot> read = reader.Finish().value()->MakeSnapshot();
  EXPECT_THAT(SharesOf(ListSteered({"dc1", "web"}, {*read}).steering),
              ElementsAre("90% web, subset v1", "10% web, subset v2"));
}

TEST_F(SteeringTest, EntriesTravelWithTheirService) {
  here_.Resolver("web", kVersions);
  SplitCanary(1000);
  PartialCatalog partial("dc1", false);
  const auto tell = [&] {
    peer::v1::PartUpdate update;
    update.set_first(true);
    *update.mutable_records() = WholePart(*here_.snapshot, Topic::Service("web"));
    EXPECT_EQ(partial.Update(Topic::Service("web"), update), 0U);
    const auto copy = partial.MakeSnapshot();
    return SharesOf(ListSteered({"dc1", "web"}, {*copy}).steering);
  };
  EXPECT_THAT(tell(), ElementsAre("90% web, subset v1", "10% web, subset v2"));
  here_.Do("delete_entry { kind: 'service-splitter' name: 'web' }");
  EXPECT_THAT(tell(), ElementsAre("100% web"));
  partial.Remove(Topic::Service("web"));
  EXPECT_EQ(partial.MakeSnapshot()->entries().steering_count(), 0U);
  EXPECT_EQ(partial.bytes(), 0U);
}

TEST_F(SteeringTest, AFilteredCopyHasOnlyTheEntriesOfItsNames) {
  here_.Resolver("shop", "redirect { service: 'web' }");
  here_.Resolver("secret", "redirect { service: 'web' }");
  FilteredCatalog filtered("dc1", {.node = [](auto&) { return true; },
                                   .service = [](auto&) { return true; },
                                   .steered_name = [](auto name) { return name != "secret"; }});
  ASSERT_TRUE(filtered.Update({}, *here_.snapshot).ok());
  EXPECT_TRUE(filtered.MakeSnapshot()->FindSlot("shop")->is_steered);
  EXPECT_EQ(filtered.MakeSnapshot()->FindSlot("secret"), nullptr);
  const auto before = here_.snapshot;
  here_.Do("delete_entry { kind: 'service-resolver' name: 'shop' }");
  ASSERT_TRUE(filtered.Update(*before, *here_.snapshot).ok());
  EXPECT_EQ(filtered.MakeSnapshot()->FindSlot("shop"), nullptr);
}

}  // namespace
}  // namespace pharos::registry
