#include "registry/snapshot/name_list.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/random.h"
#include "registry/catalog.h"
#include "registry/command.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

std::vector<std::string> Listed(const NameList& list, Positions positions) {
  std::vector<std::string> names;
  for (const std::string_view name : list.In(positions)) names.emplace_back(name);
  return names;
}

void ExpectHolds(const NameList& list, const std::set<std::string>& names) {
  EXPECT_EQ(Listed(list, {0, list.size()}), std::vector(names.begin(), names.end()));
}

TEST(NameList, FindsNamesByPrefix) {
  NameList list;
  for (const char* name : {"web", "we", "Web", "web-1", "wec", "web", "web\xFF"}) list.Add(name);
  list.Remove("w");
  ExpectHolds(list, {"Web", "we", "web", "web-1", "web\xFF", "wec"});
  EXPECT_EQ(Listed(list, list.WithPrefix("web")),
            (std::vector<std::string>{"web", "web-1", "web\xFF"}));
  EXPECT_EQ(list.WithPrefix("").size(), 6U);
  EXPECT_EQ(list.WithPrefix("x").size(), 0U);
  EXPECT_EQ(list[list.UpperBound("web")], "web-1");
}

// `large` has too many instances for a flat list.
catalog::v1::Command RandomSpelledChange(Random& random) {
  const std::string node = absl::StrCat(random.Below(2) == 0 ? "node-" : "Node-", random.Below(60));
  const std::string id = absl::StrCat("id-", random.Below(6));
  if (random.Below(30) == 0) return DeregisterOf(node, "", "");
  if (random.Below(5) == 0) return DeregisterOf(node, id, "");
  catalog::v1::Command command;
  catalog::v1::Register& added = *command.mutable_register_();
  added.mutable_node()->set_name(node);
  added.mutable_node()->set_address("10.0.0.1");
  catalog::v1::Service& service = *added.add_services();
  service.set_id(id);
  service.set_port(80 + random.Below(6));
  std::string name = random.Below(2) == 0 ? "large" : absl::StrCat("small-", random.Below(80));
  if (random.Below(name == "large" ? 80 : 3) == 0) name[0] -= 'a' - 'A';
  service.set_name(random.Below(50) == 0 ? name + ".dotted" : name);
  catalog::v1::HealthCheck& check = *added.add_checks();
  check.set_id(id);
  check.set_service_id(id);
  check.set_status(random.Below(5) == 0 ? catalog::v1::HEALTH_STATUS_WARNING
                                        : catalog::v1::HEALTH_STATUS_PASSING);
  return command;
}

void ExpectListsMatchAScan(const Snapshot& snapshot) {
  std::set<std::string> nodes, names, spellings, irregular, listed_irregular;
  snapshot.ForEachNode([&](const NodeEntry& entry) {
    nodes.emplace(entry.node->name);
    for (const auto& service : entry.services) {
      spellings.emplace(service->name);
      names.insert(LowerCase(service->name));
    }
  });
  snapshot.ForEachService([&](const ServiceEntry& entry) {
    if (!entry.IsRegular()) irregular.insert(entry.name);
  });
  snapshot.ForEachIrregularService(
      [&](const ServiceEntry& entry) { listed_irregular.insert(entry.name); });
  ExpectHolds(snapshot.node_names(), nodes);
  ExpectHolds(snapshot.service_names(), names);
  ExpectHolds(snapshot.service_spellings(), spellings);
  EXPECT_EQ(listed_irregular, irregular);
}

TEST(NameList, ThoseOfACatalogFollowItsChangesAndLeaveEarlierSnapshotsAlone) {
  Random random(1);
  Catalog catalog("dc1");
  std::unique_ptr<const Snapshot> earlier = catalog.MakeSnapshot();
  for (uint64_t index = 1; index <= 4000; ++index) {
    ASSERT_TRUE(catalog.Apply(index, RandomSpelledChange(random)).ok());
    if (random.Below(10) != 0) continue;
    ExpectListsMatchAScan(*earlier);
    earlier = catalog.MakeSnapshot();
  }
  EXPECT_TRUE(earlier->FindService("large")->is_large());
  EXPECT_GT(earlier->service_spellings().size(), earlier->service_names().size());
}

}  // namespace
}  // namespace pharos::registry
