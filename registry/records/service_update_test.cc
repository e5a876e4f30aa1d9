// Services that are updated change by change, against what a plain scan of their instances gives.
#include "registry/records/service_update.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <numeric>
#include <set>
#include <vector>

#include "registry/catalog.h"
#include "registry/records/record_trees.h"
#include "registry/records/records.h"
#include "registry/testing/random_change.h"

namespace pharos::registry {
namespace {

// Each instance of a selection with its weight, which is 0 where all are equal.
using Weights = std::map<const Instance*, uint64_t>;

Weights WeightsOf(const Selection& selection, const InstanceList& instances) {
  Weights weights;
  for (size_t i = 0; i < selection.size(); ++i) {
    const Instance& instance = selection.Nth(instances, i);
    EXPECT_EQ(instance.health, i < selection.passing_count()   ? Health::kPassing
                               : i < selection.healthy_count() ? Health::kWarning
                                                               : Health::kCritical);
    const auto sum_before = [&selection](size_t count) -> uint64_t {
      if (!selection.weighted() || count == 0) return 0;
      return selection.tree() != nullptr ? selection.tree()->entries.WeightBefore(count)
                                         : selection.WeightSums(Include::kAll)[count - 1];
    };
    weights[&instance] = sum_before(i + 1) - sum_before(i);
  }
  EXPECT_EQ(weights.size(), selection.size());
  return weights;
}

void ExpectRecordsOf(const std::vector<const Instance*>& instances, const RecordSet& records,
                     const ServiceEntry& entry) {
  std::vector<uint32_t> positions(instances.size());
  std::iota(positions.begin(), positions.end(), 0);
  SelectionPool pool;
  const RecordSet expected = MakeRecordSet(InstanceList(instances), positions, pool);
  const RecordSet rebuilt = MakeRecordTrees(instances);
  for (const auto member : {&RecordSet::everyone, &RecordSet::a, &RecordSet::aaaa, &RecordSet::any,
                            &RecordSet::srv, &RecordSet::names}) {
    const Selection& selection = records.*member;
    const InstanceList list(entry.instances);
    ASSERT_EQ(WeightsOf(selection, list), WeightsOf(expected.*member, InstanceList(instances)));
    ASSERT_EQ(selection.merged(), (expected.*member).merged());
    for (size_t i = 0; entry.is_large() && i < selection.size(); ++i) {
      ASSERT_EQ(&selection.Nth(list, i), &(rebuilt.*member).Nth(list, i)) << "the order differs";
    }
  }
}

void ExpectConsistent(const Snapshot& snapshot) {
  std::vector<const Instance*> all;
  std::map<std::string, std::vector<const Instance*>> tagged;
  std::map<std::pair<std::string, std::optional<std::string>>, uint32_t> spellings;
  std::array<uint64_t, 3> instance_counts{}, check_counts{};
  std::set<const NodeEntry*> failing;
  size_t registered = 0;
  snapshot.ForEachNode([&](const NodeEntry& node) {
    registered += node.services.size();
    for (const auto& check : node.checks) {
      ++check_counts[static_cast<size_t>(check->status)];
      if (check->status != Health::kPassing) failing.insert(&node);
    }
  });
  snapshot.ForEachFailingNode([&](const NodeEntry& node) { EXPECT_EQ(failing.erase(&node), 1U); });
  EXPECT_TRUE(failing.empty());
  EXPECT_EQ(snapshot.check_counts(), check_counts);
  const ServiceEntry* const entry = snapshot.FindService("web");
  ASSERT_EQ(entry == nullptr ? 0 : entry->instances.size(), registered);
  if (entry == nullptr) return;
  for (const auto& instance : entry->instances) {
    const NodeEntry& node = *snapshot.FindNode(instance->node->name);
    ASSERT_EQ(instance->node, node.node);
    Health worst = Health::kPassing;
    for (const HealthCheck* check : node.ChecksOf(instance->service->id)) {
      worst = std::max(worst, check->status);
    }
    ASSERT_EQ(instance->health, worst);
    ASSERT_EQ(entry->FindInstance(KeyOf(*instance)), instance.get());
    all.push_back(instance.get());
    ++instance_counts[static_cast<size_t>(instance->health)];
    ++spellings[{"web", std::nullopt}];
    for (const std::string& tag : instance->service->tags) {
      tagged[LowerCase(tag)].push_back(instance.get());
      ++spellings[{"web", tag}];
    }
  }
  EXPECT_EQ(snapshot.instance_counts(), instance_counts);
  ASSERT_EQ(entry->is_large(), all.size() > kSmallServiceMax);
  ASSERT_NO_FATAL_FAILURE(ExpectRecordsOf(all, entry->all, *entry));
  ASSERT_EQ(entry->by_tag.size(), tagged.size());
  for (const auto& [tag, instances] : tagged) {
    ASSERT_TRUE(snapshot.HasTag(tag));
    ASSERT_NE(entry->FindTag(tag), nullptr);
    ASSERT_NO_FATAL_FAILURE(ExpectRecordsOf(instances, *entry->FindTag(tag), *entry)) << tag;
  }
  EXPECT_TRUE(entry->HasTagBelow("own"));
  EXPECT_FALSE(entry->HasTagBelow("wn"));
  if (!entry->is_large()) return;
  EXPECT_EQ(entry->reversed_tags.size(), all.size());
  ASSERT_EQ(entry->spellings.size(), spellings.size());
  for (const Spelling& each : entry->spellings) {
    EXPECT_EQ(each.count, (spellings[{each.name, each.tag}]));
  }
  EXPECT_LE(entry->steps.size(), all.size() / 8);
}

TEST(UpdateService, GivesWhatAScanGivesWhileAServiceGrowsAndShrinks) {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    Random random(seed);
    Catalog catalog("dc1");
    uint64_t index = 0;
    for (int round = 0; round < 1200; ++round) {
      SCOPED_TRACE(testing::Message() << "seed " << seed << ", round " << round);
      for (uint32_t i = random.Below(round % 100 == 99 ? 100 : 4); i-- > 0;) {
        catalog::v1::Command command =
            RandomChange("web", 400, round < 500 ? 10 : 95, random, true);
        if (i % 2 == 0) {
          catalog::v1::Command batch;
          *batch.mutable_batch()->add_commands() = std::move(command);
          command = std::move(batch);
        }
        ASSERT_TRUE(catalog.Apply(++index, command).ok());
      }
      const std::unique_ptr<const Snapshot> snapshot = catalog.MakeSnapshot();
      if (round % 60 == 0) {
        ASSERT_NO_FATAL_FAILURE(ExpectConsistent(*snapshot));
      }
    }
  }
}

TEST(UpdateService, StepsLeadOnlyFromEarlierVersionsOfTheSameHistory) {
  Catalog catalog("dc1");
  uint64_t index = 0;
  const auto add = [&](Catalog& to, int count) {
    for (int i = 0; i < count; ++i) {
      catalog::v1::Command command;
      command.mutable_register_()->mutable_node()->set_name(absl::StrFormat("n%d", ++index));
      command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
      command.mutable_register_()->add_services()->set_name("web");
      EXPECT_TRUE(to.Apply(index, command).ok());
    }
    return to.MakeSnapshot();
  };
  const auto identity_of = [](const auto& of) { return of->FindService("web")->identity.value(); };
  const uint64_t first = identity_of(add(catalog, 200));
  const uint64_t second = identity_of(add(catalog, 20));
  Catalog fork = catalog;
  const uint64_t forked = identity_of(add(fork, 1));
  const auto third = add(catalog, 2);
  const ServiceEntry& entry = *third->FindService("web");
  EXPECT_EQ(std::ranges::distance(entry.StepsSince(first).value()), 22);
  EXPECT_EQ(std::ranges::distance(entry.StepsSince(second).value()), 2);
  EXPECT_FALSE(entry.StepsSince(forked));
  const auto fourth = add(catalog, 10);
  EXPECT_FALSE(fourth->FindService("web")->StepsSince(first)) << "too many have changed since";
  EXPECT_TRUE(fourth->FindService("web")->StepsSince(second));
}

TEST(SnapshotEpoch, ChangesWhenDataChangesWithoutANewIndex) {
  Random random(1);
  Catalog catalog("dc1");
  const auto epoch_after = [&random](Catalog& of, uint64_t index) {
    EXPECT_TRUE(of.Apply(index, RandomChange("web", 1000, 0, random)).ok());
    return of.MakeSnapshot()->epoch();
  };
  const uint64_t epoch = epoch_after(catalog, 1);
  EXPECT_EQ(epoch_after(catalog, 2), epoch);
  Catalog local = catalog;
  const uint64_t first = epoch_after(local, 2);
  EXPECT_NE(first, epoch);
  EXPECT_NE(epoch_after(local, 2), first);
}

}  // namespace
}  // namespace pharos::registry
