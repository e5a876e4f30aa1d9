#include "cluster/raft/replacement.h"

#include <gtest/gtest.h>

#include "cluster/raft/cluster_id.h"

namespace pharos::cluster {
namespace {

TEST(Replacement, ComesFromTheSameClusterAndIsNotOlderOrIsConfirmed) {
  EXPECT_EQ(JudgeReplacement({"a", 5}, {"a", 5}), Replacement::kAccepted);
  EXPECT_EQ(JudgeReplacement({"a", 5}, {"a", 4}), Replacement::kOlder);
  EXPECT_EQ(JudgeReplacement({"a", 5}, {"b", 6}), Replacement::kForeign);
  EXPECT_EQ(JudgeReplacement({"a", 5}, {"b", 1}, true), Replacement::kAccepted);
  EXPECT_EQ(JudgeReplacement({"a", 5}, {"a.7", 1}), Replacement::kAccepted);
  EXPECT_EQ(JudgeReplacement({"a.7", 5}, {"a", 9}), Replacement::kOlder);
  EXPECT_EQ(JudgeReplacement({"", 5}, {"b", 6}), Replacement::kAccepted);
}

TEST(Replacement, AnIdTellsWhenItsClusterWasFoundedOrRecovered) {
  // RFC 9562, appendix A.6.
  const absl::Time founded = absl::FromUnixMillis(1'645'557'742'000);
  const std::string id = NewTimedId(founded);
  EXPECT_EQ(id.substr(0, 15), "017f22e2-79b0-7");
  EXPECT_EQ(id.size(), 36u);
  const absl::Time now = founded + absl::Hours(3);
  EXPECT_EQ(AgeOfId(id, now), absl::Hours(3));
  EXPECT_EQ(AgeOfId(RecoveredClusterId(id, founded + absl::Hours(1)), now), absl::Hours(2));
  EXPECT_EQ(AgeOfId("017f22e2-79b0-4cc3-98c4-dc0c0c07398f", now), absl::InfiniteDuration());
  EXPECT_EQ(AgeOfId("", now), absl::InfiniteDuration());
}

}  // namespace
}  // namespace pharos::cluster
