#include "cluster/raft/waiting_proposals.h"

#include <gmock/gmock.h>
#include <string>

namespace pharos::cluster {
namespace {

class WaitingProposalsTest : public testing::Test {
 protected:
  Proposal Make() {
    Proposal proposal;
    proposal.done = [this](const absl::StatusOr<uint64_t>& outcome) {
      codes_.push_back(outcome.status().code());
    };
    return proposal;
  }
  Proposal MakeRenewal() {
    Proposal proposal = Make();
    proposal.keys = std::make_shared<KeyCall>();
    proposal.keys->request.set_renew_session("id");
    return proposal;
  }

  WaitingProposals waiting_;
  std::vector<absl::StatusCode> codes_;
};

TEST_F(WaitingProposalsTest, ABatchHasOneKindOfProposal) {
  Proposal entry = Make();
  entry.entry.emplace();
  for (const Proposal& each : {Make(), Make(), entry, Make(), MakeRenewal()}) waiting_.Add(each);
  std::vector<size_t> sizes;
  while (!waiting_.empty()) sizes.push_back(waiting_.TakeBatch().size());
  EXPECT_THAT(sizes, testing::ElementsAre(2, 1, 1, 1));
}

TEST_F(WaitingProposalsTest, ABatchIsLimitedInBytes) {
  Proposal large = Make();
  large.command.mutable_deregister()->set_node(std::string(WaitingProposals::kBatchBytesMax, 'n'));
  waiting_.Add(large);
  waiting_.Add(Make());
  EXPECT_EQ(waiting_.TakeBatch().size(), 1);
}

TEST_F(WaitingProposalsTest, OnlyARenewalIsRepeatedWhenItsOutcomeIsUnknown) {
  waiting_.OnLost({Make(), MakeRenewal()});
  EXPECT_THAT(codes_, testing::ElementsAre(absl::StatusCode::kUnknown));
  EXPECT_TRUE(waiting_.TakeBatch().at(0).is_renewal());
}

TEST_F(WaitingProposalsTest, ProposalsOfPeersGoBackAndOwnOnesWaitUntilTheirDeadline) {
  Proposal own = Make(), forwarded = Make();
  own.deadline = MonotonicTime::FromMillis(10);
  forwarded.from_peer = true;
  waiting_.Add(forwarded);
  waiting_.Add(own);
  waiting_.ReturnToPeers();
  waiting_.Expire(MonotonicTime::FromMillis(9));
  EXPECT_THAT(codes_, testing::ElementsAre(absl::StatusCode::kUnavailable));
  waiting_.Expire(MonotonicTime::FromMillis(10));
  EXPECT_TRUE(waiting_.empty());
  EXPECT_EQ(codes_.size(), 2);
}

}  // namespace
}  // namespace pharos::cluster
