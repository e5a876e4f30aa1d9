#include "cluster/raft/log_sizes.h"

#include <gtest/gtest.h>

namespace pharos::cluster {
namespace {

// Entries 11 to 14, of 100, 200, 300 and 400 bytes.
LogSizes FourEntries() {
  LogSizes sizes;
  sizes.Reset(11);
  for (uint64_t term = 1; term <= 4; ++term) sizes.Append(term, 100 * term);
  return sizes;
}

TEST(LogSizes, SumsTheEntriesOfARangeThatItHas) {
  const LogSizes sizes = FourEntries();
  EXPECT_EQ(sizes.bytes(), 1000);
  EXPECT_EQ(sizes.Bytes(11, 13), 500);
  EXPECT_EQ(sizes.Bytes(0, 11), 100);
  EXPECT_EQ(sizes.Bytes(13, 99), 400);
  EXPECT_EQ(sizes.Bytes(13, 12), 0);
  EXPECT_EQ(sizes.TermAt(12), 2);
  EXPECT_EQ(sizes.TermAt(10), 0);
  EXPECT_EQ(sizes.TermAt(15), 0);
}

TEST(LogSizes, CountsBackwardsWhatFits) {
  const LogSizes sizes = FourEntries();
  EXPECT_EQ(sizes.CountFitting(14, 399), 0);
  EXPECT_EQ(sizes.CountFitting(14, 700), 2);
  EXPECT_EQ(sizes.CountFitting(12, 9999), 2);
}

TEST(LogSizes, FollowsTheLogAtBothEnds) {
  LogSizes sizes = FourEntries();
  sizes.DropThrough(11);
  sizes.Truncate(14);
  sizes.Append(5, 8);
  EXPECT_EQ(sizes.bytes(), 508);
  EXPECT_EQ(sizes.TermAt(14), 5);
  sizes.DropThrough(14);
  sizes.Append(6, 16);
  EXPECT_EQ(sizes.Bytes(0, 15), 16);
  sizes.Truncate(15);
  EXPECT_EQ(sizes.bytes(), 0);
}

}  // namespace
}  // namespace pharos::cluster
