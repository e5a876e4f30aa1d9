#include "dns/answer/needed_parts.h"

#include <gmock/gmock.h>
#include <vector>

#include "dns/testing/answer_test_world.h"

namespace pharos::dns {
namespace {

class NeededPartsTest : public AnswerTest {
 protected:
  registry::PartUses present_;
  std::vector<NeededPart> unavailable_;
  const AnswerContext context_{.config = config_,
                               .snapshot = *snapshots_.back(),
                               .transport = Transport::kUdp,
                               .random = random_,
                               .scratch = scratch_,
                               .external = external_,
                               .parts = &present_,
                               .unavailable = &unavailable_};
  NeededParts parts_{context_};
};

TEST_F(NeededPartsTest, AMissingPartIsRequestedUnlessThatHasFailedBefore) {
  const registry::Topic web = registry::Topic::Service("web");
  EXPECT_FALSE(parts_.Has(web));
  EXPECT_FALSE(parts_.is_missing());
  ASSERT_TRUE(parts_.Lacks(web));
  ASSERT_TRUE(parts_.should_wait());
  const Handled handled = parts_.Request();
  EXPECT_EQ(handled.outcome, Outcome::kNeedsPart);

  unavailable_.push_back(*handled.part);
  ASSERT_TRUE(parts_.Lacks(web));
  EXPECT_FALSE(parts_.should_wait());
}

TEST_F(NeededPartsTest, NothingIsDeniedWhileTheCatalogCatchesUp) {
  EXPECT_EQ(parts_.DoubtAboutDenial(), std::nullopt);
  AnswerContext behind = context_;
  behind.freshness = registry::Freshness::kCatchingUp;
  EXPECT_EQ(NeededParts(behind).DoubtAboutDenial()->code, InfoCode::kNotReady);
}

}  // namespace
}  // namespace pharos::dns
