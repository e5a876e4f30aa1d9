#include "cluster/raft/confirm_rounds.h"

#include <gmock/gmock.h>

namespace pharos::cluster {
namespace {

constexpr MonotonicTime kRoundStart = MonotonicTime::FromNanos(1'000'000'000);

TEST(ConfirmRounds, NeedsAMajorityOfTheVoters) {
  const std::set<uint64_t> voters = {1, 2, 3, 4, 5};
  ConfirmRounds rounds;
  rounds.Start(1, kRoundStart, {{100, 7}});
  EXPECT_TRUE(rounds.OnFollower(1, 2, absl::Milliseconds(30), 1, voters).empty());
  EXPECT_TRUE(rounds.OnFollower(1, 2, absl::Milliseconds(30), 1, voters).empty()) << "a duplicate";
  EXPECT_TRUE(rounds.OnFollower(1, 9, absl::Milliseconds(90), 1, voters).empty()) << "no voter";
  EXPECT_EQ(rounds.confirmed_at(), MonotonicTime::InfinitePast());
  EXPECT_EQ(rounds.OnFollower(1, 3, absl::Milliseconds(10), 1, voters),
            (ConfirmRounds::Reads{{100, 7}}));
  EXPECT_EQ(rounds.confirmed_at(), kRoundStart - absl::Milliseconds(30));
}

TEST(ConfirmRounds, AnEarlierRoundConfirmsNoLaterRead) {
  const std::set<uint64_t> voters = {1, 2, 3};
  ConfirmRounds rounds;
  rounds.Start(1, kRoundStart, {{100, 7}});
  rounds.Start(2, kRoundStart, {{101, 8}});
  EXPECT_EQ(rounds.OnFollower(1, 2, {}, 1, voters), (ConfirmRounds::Reads{{100, 7}}));
  EXPECT_TRUE(rounds.has_reads());
  EXPECT_EQ(rounds.OnFollower(2, 2, {}, 1, voters), (ConfirmRounds::Reads{{101, 8}}));
  EXPECT_FALSE(rounds.has_reads());
}

TEST(ConfirmRounds, ALaterRoundConfirmsTheReadsOfUnansweredOnes) {
  constexpr uint64_t kLast = ConfirmRounds::kRoundsMax * 2;
  ConfirmRounds rounds;
  ConfirmRounds::Reads all;
  for (uint64_t number = 1; number < kLast; ++number) {
    rounds.Start(number, kRoundStart, {{100 + number, number}});
    all[100 + number] = number;
  }
  rounds.Start(kLast, kRoundStart, {});
  EXPECT_TRUE(rounds.has_reads());
  EXPECT_EQ(rounds.OnFollower(kLast, 2, {}, 1, {1, 2, 3}), all);
  EXPECT_FALSE(rounds.has_reads());
}

TEST(ConfirmRounds, ALeaderThatIsBeingRemovedDoesNotCountItself) {
  ConfirmRounds rounds;
  rounds.Start(1, kRoundStart, {{100, 7}});
  EXPECT_TRUE(rounds.OnFollower(1, 2, {}, 1, {2, 3}).empty());
  EXPECT_EQ(rounds.OnFollower(1, 3, {}, 1, {2, 3}).size(), 1);
}

}  // namespace
}  // namespace pharos::cluster
