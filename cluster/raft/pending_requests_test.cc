#include "cluster/raft/pending_requests.h"

#include <gmock/gmock.h>
#include <string>

namespace pharos::cluster {
namespace {

class PendingRequestsTest : public testing::Test {
 protected:
  static MonotonicTime At(uint64_t millis) { return MonotonicTime::FromMillis(millis); }
  PendingRequests::Done Record(const std::string& name) {
    return [this, name](const absl::StatusOr<uint64_t>& index) {
      answers_.push_back(
          name + " " +
          (index.ok() ? std::to_string(*index) : std::string(index.status().message())));
    };
  }

  PendingRequests pending_{100};
  std::vector<std::string> answers_;
};

TEST_F(PendingRequestsTest, RequestsEndWhenTheirIndexIsApplied) {
  pending_.AddRead({.deadline = At(1000)}, Record("read"));
  pending_.AddWrite(7, 7, At(1000), Record("write"));
  pending_.MarkAsked(100);
  pending_.OnApplied(6);
  pending_.SetIndex(100, 8);
  EXPECT_TRUE(answers_.empty());
  pending_.OnApplied(8);
  EXPECT_THAT(answers_, testing::ElementsAre("write 7", "read 8"));
}

TEST_F(PendingRequestsTest, AtTheDeadlineAWriteSucceedsAndAReadFails) {
  pending_.AddRead({.deadline = At(1000)}, Record("unasked"));
  pending_.AddRead({.deadline = At(1000)}, Record("unapplied"));
  pending_.AddWrite(7, 7, At(1000), Record("write"));
  pending_.SetIndex(101, 7);
  pending_.Expire(At(1000));
  pending_.SetIndex(100, 7);
  pending_.OnApplied(7);
  EXPECT_THAT(answers_, testing::ElementsAre("unasked No cluster leader",
                                             "unapplied No cluster leader", "write 7"));
  EXPECT_TRUE(pending_.unasked().empty());
}

TEST_F(PendingRequestsTest, AReadThatIsAskedTwiceIsAnsweredOnce) {
  pending_.AddRead({.deadline = At(1000), .from_peer = true}, Record("peer"));
  pending_.MarkAsked(100);
  EXPECT_TRUE(pending_.unasked().empty());
  pending_.AskAllAgain();
  EXPECT_TRUE(pending_.unasked().contains(100));
  pending_.SetIndex(100, 5);
  pending_.SetIndex(100, 6);
  pending_.Close();
  EXPECT_THAT(answers_, testing::ElementsAre("peer 5"));
}

TEST_F(PendingRequestsTest, ReadsAreLimited) {
  for (size_t i = 0; i <= PendingRequests::kReadsMax; ++i) pending_.AddRead({}, Record("read"));
  EXPECT_THAT(answers_, testing::ElementsAre("read too many pending reads; try again"));
  pending_.Fail(100, absl::InternalError("failed"));
  pending_.AddRead({}, Record("read"));
  EXPECT_EQ(answers_.size(), 2);
}

}  // namespace
}  // namespace pharos::cluster
