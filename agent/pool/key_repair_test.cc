#include "agent/pool/key_repair.h"

#include <gmock/gmock.h>

namespace pharos::agent {
namespace {

using gossip::FormatKey;

TEST(PlanKeyRepairs, InstallsWhatIsMissingAndRemovesOnlyWhatWasRemoved) {
  const std::string primary(16, 'p'), spare(16, 's'), removed(16, 'r'), unknown(16, 'u');
  gossip::Keyring own({primary, spare, removed});
  ASSERT_TRUE(own.Remove(removed).ok());
  const std::map<std::string, std::vector<std::string>> theirs = {
      {"away", {FormatKey(primary), FormatKey(removed), FormatKey(unknown)}},
      {"current", {FormatKey(primary), FormatKey(spare)}}};
  const auto is = [](gossip::KeyOperation operation, const std::string& key) {
    return testing::FieldsAre(operation, key, testing::ElementsAre("away"));
  };
  EXPECT_THAT(PlanKeyRepairs(own, true, theirs),
              testing::ElementsAre(is(gossip::KeyOperation::kRemove, removed),
                                   is(gossip::KeyOperation::kInstall, spare)));
  EXPECT_THAT(PlanKeyRepairs(own, false, theirs),
              testing::ElementsAre(is(gossip::KeyOperation::kRemove, removed)));
  ASSERT_TRUE(own.Install(removed).ok());
  EXPECT_THAT(PlanKeyRepairs(own, false, theirs), testing::IsEmpty());
}

TEST(PlanKeyRepairs, SplitsManyNodesOverSeveralQueries) {
  const std::string key(16, 'k');
  std::map<std::string, std::vector<std::string>> theirs;
  for (char name = 'a'; name < 'm'; ++name) theirs[std::string(1, name)] = {};
  std::vector<size_t> sizes;
  for (const KeyRepair& repair : PlanKeyRepairs(gossip::Keyring({key}), true, theirs))
    sizes.push_back(repair.nodes.size());
  EXPECT_THAT(sizes, testing::ElementsAre(5, 5, 2));
}

}  // namespace
}  // namespace pharos::agent
