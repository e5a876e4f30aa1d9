#include "cluster/raft/engine/send_window.h"

#include <gtest/gtest.h>

namespace pharos::cluster {
namespace {

constexpr uint64_t kWindowBytes = uint64_t{1} << 20;

RaftLog EntriesOf(uint64_t bytes) {
  RaftLog log;
  for (uint64_t index = 1; index <= 300; ++index)
    log.Append({index, 1, EntryType::kCommand, bytes, nullptr});
  return log;
}

TEST(SendWindow, LetsSmallEntriesPass) {
  const RaftLog log = EntriesOf(100);
  SendWindow window(log, kWindowBytes);
  const SendWindow::Append append = {.to = 2, .previous_index = 9, .count = 256, .match_index = 9};
  EXPECT_EQ(window.Admit(append, 0), 256);
  EXPECT_FALSE(window.TakeHeartbeat(append, 1000, 50));
}

TEST(SendWindow, CountsWhatIsInFlight) {
  const RaftLog log = EntriesOf(kWindowBytes / 4);
  SendWindow window(log, kWindowBytes);
  EXPECT_EQ(window.Admit({.to = 2, .previous_index = 9, .count = 99, .match_index = 9}, 0), 4);
  EXPECT_EQ(window.Admit({.to = 2, .previous_index = 13, .count = 99, .match_index = 9}, 0), 0);
  EXPECT_EQ(window.Admit({.to = 2, .previous_index = 13, .count = 99, .match_index = 10}, 0), 1);
}

TEST(SendWindow, SendsAnOversizedEntryAloneWithHeartbeatsBesideIt) {
  const RaftLog log = EntriesOf(10 * kWindowBytes);
  SendWindow window(log, kWindowBytes);
  EXPECT_EQ(window.Admit({.to = 2, .previous_index = 9, .count = 99, .match_index = 9}, 0), 1);
  const SendWindow::Append heartbeat = {.to = 2, .previous_index = 10, .match_index = 9};
  EXPECT_TRUE(window.TakeHeartbeat(heartbeat, 1000, 50));
  EXPECT_FALSE(window.TakeHeartbeat(heartbeat, 1049, 50));
  EXPECT_TRUE(window.TakeHeartbeat(heartbeat, 1050, 50));
}

TEST(SendWindow, RepeatsALargeProbeOnlyWhenItCouldHaveArrived) {
  const RaftLog log = EntriesOf(2'000'000);
  SendWindow window(log, kWindowBytes);
  SendWindow::Append probe = {
      .to = 2, .previous_index = 9, .count = 99, .match_index = 9, .probes = true};
  EXPECT_EQ(window.Admit(probe, 1000), 1);
  EXPECT_TRUE(window.TakeHeartbeat(probe, 1000, 50));
  EXPECT_EQ(window.Admit(probe, 2999), 0);
  EXPECT_EQ(window.Admit(probe, 3000), 1);
  probe.previous_index = 5;
  EXPECT_EQ(window.Admit(probe, 3001), 1);
}

TEST(SendWindow, DoesNotProbeWithALargeEntryThatIsInFlight) {
  const RaftLog log = EntriesOf(2'000'000);
  SendWindow window(log, kWindowBytes);
  SendWindow::Append append = {.to = 2, .previous_index = 9, .count = 1, .match_index = 9};
  EXPECT_EQ(window.Admit(append, 1000), 1);
  append.probes = true;
  EXPECT_EQ(window.Admit(append, 1200), 0);
  EXPECT_EQ(window.Admit(append, 3000), 1);
  // The first copy is acknowledged while the second is on its way.
  const SendWindow::Append heartbeat = {.to = 2, .previous_index = 10, .match_index = 10};
  EXPECT_TRUE(window.TakeHeartbeat(heartbeat, 4999, 50));
  EXPECT_FALSE(window.TakeHeartbeat(heartbeat, 5100, 50));
}

}  // namespace
}  // namespace pharos::cluster
