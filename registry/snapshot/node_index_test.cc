#include "registry/snapshot/node_index.h"

#include <gtest/gtest.h>

#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "base/random.h"
#include "registry/catalog.h"
#include "registry/command.h"

namespace pharos::registry {
namespace {

catalog::v1::Command RandomNodeChange(Random& random) {
  const std::string name = absl::StrCat("node-", random.Below(300));
  if (random.Below(5) == 0) return DeregisterOf(name, "", "");
  catalog::v1::Command command;
  catalog::v1::Node& node = *command.mutable_register_()->mutable_node();
  node.set_name(name);
  node.set_address("10.0.0.1");
  if (random.Below(3) > 0) node.set_id(absl::StrCat("ID-", name, "-", random.Below(2)));
  for (const char* key : {"rack", "zone"}) {
    if (random.Below(4) > 0) (*node.mutable_meta())[key] = absl::StrCat(random.Below(3));
  }
  return command;
}

void ExpectIndexMatchesAScan(const Snapshot& snapshot) {
  for (const auto& pair : StringPairs{{"rack", "0"}, {"rack", "2"}, {"zone", "0"}, {"os", "0"}}) {
    std::multiset<const Node*> scanned, indexed;
    snapshot.ForEachNode([&](const NodeEntry& entry) {
      if (std::ranges::count(entry.node->meta, pair) > 0) scanned.insert(entry.node.get());
    });
    const auto candidates = snapshot.node_index().WithMeta(pair.first, pair.second);
    for (const NodeIndex::Entry& each : candidates.entries) indexed.insert(each.node);
    EXPECT_EQ(indexed, scanned) << pair.first << ":" << pair.second;
    EXPECT_EQ(candidates.size, scanned.size());
  }
  for (int number = 0; number < 300; ++number) {
    const std::string name = absl::StrCat("node-", number);
    const NodeEntry* const entry = snapshot.FindNode(name);
    const bool has_id = entry != nullptr && entry->node->id == absl::StrCat("ID-", name, "-0");
    EXPECT_EQ(snapshot.node_index().FindId(absl::StrCat("id-", name, "-0")),
              has_id ? entry->node.get() : nullptr);
  }
}

TEST(NodeIndex, FollowsChangesAndLeavesEarlierSnapshotsAlone) {
  Random random(1);
  Catalog catalog("dc1");
  std::unique_ptr<const Snapshot> earlier = catalog.MakeSnapshot();
  for (uint64_t index = 1; index <= 2000; ++index) {
    ASSERT_TRUE(catalog.Apply(index, RandomNodeChange(random)).ok());
    if (index % 200 != 0) continue;
    ExpectIndexMatchesAScan(*earlier);
    earlier = catalog.MakeSnapshot();
  }
  EXPECT_GT(earlier->node_index().WithMeta("rack", "0").size, 20u);
}

}  // namespace
}  // namespace pharos::registry
