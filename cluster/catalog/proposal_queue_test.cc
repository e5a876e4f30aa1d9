#include "cluster/catalog/proposal_queue.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/testing/manual_clock.h"
#include "base/threads/loop.h"

namespace pharos::cluster {
namespace {

catalog::v1::Command Deregister(const std::string& node) {
  catalog::v1::Command command;
  command.mutable_deregister()->set_node(node);
  return command;
}

struct ProposalQueueTest : testing::Test {
  ~ProposalQueueTest() override { loop.Stop(); }

  void Drain() {
    ++drains;
    for (ProposalQueue::Proposal& proposal : queue.TakeAll()) taken.push_back(std::move(proposal));
  }
  // Adds so many while the loop is busy, and lets it take them.
  void AddTogether(size_t count) {
    loop.PostAndWait([&] {
      for (size_t i = 0; i < count; ++i) {
        queue.Add(Deregister(absl::StrCat("node-", i)), std::nullopt,
                  [this](const absl::StatusOr<uint64_t>& outcome) { outcomes.push_back(outcome); });
      }
    });
    loop.PostAndWait([] {});
  }

  const ManualClock clock{absl::FromUnixSeconds(1'700'000'000)};
  ConsensusCounters counters;
  Loop loop{"catalog"};
  int drains = 0;
  std::vector<ProposalQueue::Proposal> taken;
  std::vector<absl::StatusOr<uint64_t>> outcomes;
  ProposalQueue queue{loop, clock, counters, [this] { Drain(); }};
};

TEST_F(ProposalQueueTest, WhatCameTogetherIsTakenAtOnceAndInOrder) {
  AddTogether(3);
  EXPECT_EQ(drains, 1);
  ASSERT_EQ(taken.size(), 3u);
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(taken[i].command.deregister().node(), absl::StrCat("node-", i));
    EXPECT_EQ(taken[i].command.time_unix_ms(), 1'700'000'000'000);
  }
  AddTogether(1);
  EXPECT_EQ(drains, 2);
  EXPECT_EQ(taken.size(), 4u);
}

// The bound is of what has no outcome, so that what was taken and hangs counts, too.
TEST_F(ProposalQueueTest, OneTooManyIsRefusedUntilAnotherHasItsOutcome) {
  AddTogether(ProposalQueue::kProposalsMax + 1);
  ASSERT_EQ(outcomes.size(), 1u);
  EXPECT_TRUE(absl::IsResourceExhausted(outcomes[0].status())) << outcomes[0].status();
  EXPECT_EQ(counters.refused, 1u);
  taken[0].done(7);
  ASSERT_EQ(outcomes.size(), 2u);
  EXPECT_EQ(*outcomes[1], 7u);
  AddTogether(1);
  EXPECT_EQ(outcomes.size(), 2u);
  EXPECT_EQ(taken.size(), ProposalQueue::kProposalsMax + 1);
}

TEST_F(ProposalQueueTest, LargeWritesLeaveRoomForSmallOnes) {
  ProposalQueue small(
      loop, clock, counters, [] {}, 400'100);
  for (const size_t bytes : {200'000, 200'000, 70'000, 60'000, 60'000}) {
    const auto call = std::make_shared<KeyCall>();
    call->request.mutable_transaction()->add_operations()->set_value(std::string(bytes, 'v'));
    small.Add(call, [](const absl::StatusOr<uint64_t>&) {});
  }
  loop.PostAndWait([] {});
  const std::vector<ProposalQueue::Proposal> accepted = small.TakeAll();
  ASSERT_EQ(accepted.size(), 3U);
  EXPECT_EQ(accepted[2].keys->request.transaction().operations(0).value().size(), 60'000U);
}

TEST_F(ProposalQueueTest, PassesOnNothingThatCouldNotBeParsed) {
  const auto done = [this](const absl::StatusOr<uint64_t>& outcome) {
    outcomes.push_back(outcome);
  };
  acl::v1::Author author;
  author.add_secrets("f\xFCr");
  queue.Add(Deregister("f\xFCr"), std::nullopt, done);
  queue.Add(Deregister("alpha"), author, done);
  loop.PostAndWait([] {});
  ASSERT_EQ(outcomes.size(), 1u);
  EXPECT_EQ(outcomes[0].status(),
            absl::InvalidArgumentError("deregister.node is \"f\\xfcr\"; expected valid UTF-8"));
  ASSERT_EQ(taken.size(), 1u);
  EXPECT_EQ(taken[0].author.value_or(acl::v1::Author()).secrets(0), "f\uFFFDr");
}

TEST_F(ProposalQueueTest, ClosedItTakesNoMoreAndKeepsWhatItHas) {
  loop.PostAndWait([this] {
    queue.Add(Deregister("before"), std::nullopt, [](const absl::StatusOr<uint64_t>&) {});
    queue.Close();
  });
  AddTogether(1);
  ASSERT_EQ(outcomes.size(), 1u);
  EXPECT_TRUE(absl::IsUnavailable(outcomes[0].status())) << outcomes[0].status();
  ASSERT_EQ(taken.size(), 1u);
  EXPECT_EQ(taken[0].command.deregister().node(), "before");
}

}  // namespace
}  // namespace pharos::cluster
